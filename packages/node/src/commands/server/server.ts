/** Small answers that clients and tools of Redis ask for: READONLY READWRITE ASKING ROLE LASTSAVE TIME OBJECT MEMORY ACL MODULE FUNCTION. */
import { OK } from '../../resp/value.ts';
import type { Call, CommandSpec } from '../command-spec.ts';
import { helpSpec } from '../help.ts';
import { MEMORY_COMMANDS } from './memory.ts';
import { OBJECT_COMMANDS } from '../keys/object.ts';

const ok = (call: Call): void => call.reply(OK);
const CLUSTER_CLIENT = {
  arity: 1,
  flags: ['fast'],
  categories: ['connection'],
  group: 'cluster',
} as const;

const ACL: readonly CommandSpec[] = [
  {
    name: 'list',
    arity: 2,
    flags: ['admin', 'noscript', 'loading', 'stale'],
    group: 'server',
    handler: (call) =>
      call.reply([`user default on ${call.services.access.needsPassword ? '' : 'nopass '}~* &* +@all`]),
  },
  {
    name: 'users',
    arity: 2,
    flags: ['admin', 'noscript', 'loading', 'stale'],
    group: 'server',
    handler: (call) => call.reply(['default']),
  },
  {
    name: 'whoami',
    arity: 2,
    flags: ['noscript', 'loading', 'stale'],
    group: 'server',
    handler: (call) => call.reply('default'),
  },
];

const MODULE: readonly CommandSpec[] = [
  {
    name: 'list',
    arity: 2,
    flags: ['admin', 'noscript'],
    group: 'server',
    handler: (call) => call.reply([]),
  },
];

/** kvd has no functions. These commands exist so that tools that empty a server before they load it do not fail. */
const FUNCTION: readonly CommandSpec[] = [
  {
    name: 'flush',
    arity: -2,
    flags: ['noscript'],
    group: 'server',
    handler: ok,
  },
  {
    name: 'list',
    arity: -2,
    flags: ['noscript'],
    group: 'server',
    handler: (call) => call.reply([]),
  },
];

function container(name: string, group: CommandSpec['group'], specs: readonly CommandSpec[]): CommandSpec {
  return { name, arity: -2, flags: [], group, subcommands: [...specs, helpSpec(name, specs)] };
}

export const SERVER_COMMANDS: readonly CommandSpec[] = [
  container('object', 'generic', OBJECT_COMMANDS),
  container('memory', 'server', MEMORY_COMMANDS),
  container('acl', 'server', ACL),
  container('module', 'server', MODULE),
  container('function', 'server', FUNCTION),
  {
    name: 'asking',
    ...CLUSTER_CLIENT,
    handler: ok,
  },
  {
    name: 'readonly',
    ...CLUSTER_CLIENT,
    flags: ['loading', 'stale', 'fast'],
    handler: ok,
  },
  {
    name: 'readwrite',
    ...CLUSTER_CLIENT,
    flags: ['loading', 'stale', 'fast'],
    handler: ok,
  },
  {
    name: 'role',
    arity: 1,
    flags: ['noscript', 'loading', 'stale', 'fast'],
    categories: ['admin', 'dangerous'],
    group: 'server',
    handler: (call) => call.reply(['master', 0, []]),
  },
  {
    name: 'lastsave',
    arity: 1,
    flags: ['loading', 'stale', 'fast'],
    categories: ['admin', 'dangerous'],
    group: 'server',
    handler: (call) => call.reply(Math.floor(call.services.nowMs() / 1000)),
  },
  {
    name: 'time',
    arity: 1,
    flags: ['loading', 'stale', 'fast'],
    group: 'server',
    // Uses the clock that decides expiry, which has millisecond resolution.
    handler: (call) => {
      const nowMs = call.services.nowMs();
      call.reply([`${Math.floor(nowMs / 1000)}`, `${(nowMs % 1000) * 1000}`]);
    },
  },
];
