/** CLIENT TRACKING and related commands. A node never notifies clients of changes, so tracking is always off. */
import { failure, mapOf, OK, setOf } from '../../resp/value.ts';
import type { Call, CommandSpec } from '../command-spec.ts';
import { notAvailable, SYNTAX_ERROR } from '../common/reply-errors.ts';

const REFUSAL = notAvailable(
  'CLIENT TRACKING ON',
  'a node does not tell clients what has changed; keep values for a time instead',
);
const NOT_TRACKING = failure(
  'ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled',
);
const TRACKING_INFO = mapOf([
  ['flags', setOf(['off'])],
  ['redirect', -1],
  ['prefixes', []],
]);
const SWITCHES = new Set(['bcast', 'optin', 'optout', 'noloop']);
const WITH_VALUE = new Set(['redirect', 'prefix']);

/** OFF changes nothing. ON, with options that Redis knows, is refused. */
function tracking(call: Call): void {
  const words = call.args.slice(2).map((word) => word.toString('latin1', 0, 16).toLowerCase());
  for (let i = 1; i < words.length; i++) {
    const word = words[i] as string;
    if (WITH_VALUE.has(word) && i + 1 < words.length) i++;
    else if (!SWITCHES.has(word)) return call.reply(SYNTAX_ERROR);
  }
  if (words[0] === 'off') return call.reply(OK);
  call.reply(words[0] === 'on' ? REFUSAL : SYNTAX_ERROR);
}

const TRACKING = {
  flags: ['noscript', 'loading', 'stale'],
  group: 'connection',
} as const;

export const CLIENT_TRACKING_COMMANDS: readonly CommandSpec[] = [
  {
    name: 'tracking',
    arity: -3,
    ...TRACKING,
    handler: tracking,
  },
  {
    name: 'caching',
    arity: 3,
    ...TRACKING,
    handler: (call) => call.reply(NOT_TRACKING),
  },
  {
    name: 'getredir',
    arity: 2,
    ...TRACKING,
    handler: (call) => call.reply(-1),
  },
  {
    name: 'trackinginfo',
    arity: 2,
    ...TRACKING,
    handler: (call) => call.reply(TRACKING_INFO),
  },
];
