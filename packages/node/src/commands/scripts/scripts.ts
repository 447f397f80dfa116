/** EVAL EVALSHA EVAL_RO EVALSHA_RO FCALL FCALL_RO SCRIPT. */
import type { RespValue } from '@kvd/redis';
import { bytesIn, failure, notAvailable, NOTHING, OK, optionName, REPLY_BYTES_MAX, TooMuch } from '@kvd/redis';
import type { Call, CommandSpec, Handler } from '../../database/command-spec.ts';
import { replyOfError } from '../../database/reply-errors.ts';
import { runOneThere } from '../../always-writable/commands/at-coordinator.ts';
import { container, family } from '../spec-builders.ts';
import { publishAtEntry } from '../../database/messages/publish.ts';
import { checkedDigest } from '../../database/scripts/bodies.ts';
import { runScript } from '../../database/scripts/script-run.ts';
import { declaredKeys, digestOf, fetchScripts, scriptCallOf } from '../../database/scripts/shipping.ts';

/** Ends a script without keys at its first command that needs a slot. */
class NeedsSlot {
  readonly key: Buffer;

  constructor(key: Buffer) {
    this.key = key;
  }
}

const TOO_MUCH_PUBLISHED = `ERR kvd: a script may publish at most ${REPLY_BYTES_MAX / 2 ** 20} MB; nothing was done`;

function evaluating(isReadOnly: boolean): Handler {
  return (call) => {
    const commands = [call.args];
    const keys = declaredKeys(call.args);
    if (keys.length > 0) return runOneThere(call, { commands, keys, isReadOnly }, call.reply);
    fetchScripts(call.services, commands, () => {
      // With the same seed, the second run picks the same first key.
      const seed = call.services.runtime.random.uint32();
      const ran = runWithoutKeys(call, seed);
      if (ran instanceof NeedsSlot) runOneThere(call, { commands, keys: [ran.key], isReadOnly, seed }, call.reply);
      else call.reply(ran);
    });
  };
}

/** A script that declares no keys starts at the entry node. If it uses a key, it starts again at that key's coordinator. */
function runWithoutKeys(call: Call, seed: number): RespValue | NeedsSlot {
  const { services, protocol } = call;
  const runOnKeys = (_spec: unknown, _args: unknown, [key = NOTHING]: readonly Buffer[]): never => {
    throw new NeedsSlot(key);
  };
  const published: (readonly Buffer[])[] = [];
  let bytes = 0;
  const publishLater = (args: readonly Buffer[]): void => {
    bytes += bytesIn(args);
    if (bytes > REPLY_BYTES_MAX) throw new TooMuch(TOO_MUCH_PUBLISHED);
    published.push(args);
  };
  try {
    const fate = { isKept: false };
    const surroundings = { services, protocol, nowMs: services.nowMs(), fate: () => fate, runOnKeys, publishLater };
    const reply = runScript(scriptCallOf(call, call.args, seed), surroundings);
    fate.isKept = true;
    for (const args of published) publishAtEntry(call, args);
    return reply;
  } catch (error) {
    return error instanceof NeedsSlot ? error : replyOfError(error);
  }
}

function load({ services, session, args, reply }: Call): void {
  const body = args[2] as Buffer;
  const digest = checkedDigest({ services, session }, body);
  services.scripts.load(digest, body, () => reply(digest));
}

function exists({ services: { scripts }, args, reply }: Call): void {
  const digests = args.slice(2).map(digestOf);
  scripts.fetch(digests.filter(Boolean), () =>
    reply(digests.map((digest) => Number(scripts.get(digest) !== undefined))),
  );
}

function flush({ services, args, reply }: Call): void {
  if (args.length > 3 || (args.length === 3 && !['SYNC', 'ASYNC'].includes(optionName(args[2]))))
    return reply(failure('ERR SCRIPT FLUSH only support SYNC|ASYNC option'));
  services.lua.clear();
  services.scripts.flush(() => reply(OK));
}

/** A node reads no command while a script runs, and the limit on steps ends every script. */
export function kill({ reply }: Call): void {
  reply(failure('NOTBUSY No scripts in execution right now.'));
}

function debug({ args, reply }: Call): void {
  const mode = optionName(args[2]);
  if (mode === 'NO') return reply(OK);
  if (mode !== 'YES' && mode !== 'SYNC') return reply(failure('ERR Use SCRIPT DEBUG YES/SYNC/NO'));
  reply(notAvailable(`SCRIPT DEBUG ${mode}`, 'there is no debugger; use redis.log, or debug the script on Redis'));
}

const FLAGS = ['noscript', 'stale', 'skip_monitor', 'no_mandatory_keys', 'movablekeys'] as const;
const findKeys = (args: readonly Buffer[]): readonly Buffer[] => declaredKeys(args);
const writing = family({ group: 'scripting', flags: FLAGS, keyFlags: ['RW', 'access', 'update'], findKeys });
const reading = family({ group: 'scripting', flags: ['readonly', ...FLAGS], keyFlags: ['RO', 'access'], findKeys });
const script = family({ group: 'scripting', flags: ['noscript'] });

export const SCRIPT_COMMANDS: readonly CommandSpec[] = [
  writing('eval', -3, evaluating(false)),
  writing('evalsha', -3, evaluating(false)),
  reading('eval_ro', -3, evaluating(true)),
  reading('evalsha_ro', -3, evaluating(true)),
  writing('fcall', -3, evaluating(false)),
  reading('fcall_ro', -3, evaluating(true)),
  container('script', [
    script('load', 3, load, { flags: ['noscript', 'stale'] }),
    script('exists', -3, exists, { alone: true }),
    script('flush', -2, flush, { alone: true }),
    script('kill', 2, kill, { flags: ['noscript', 'allow_busy'] }),
    script('debug', 3, debug),
  ]),
];
