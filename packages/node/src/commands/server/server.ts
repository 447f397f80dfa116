/** Small answers that clients and tools of Redis ask for: READONLY READWRITE ASKING ROLE LASTSAVE TIME OBJECT MEMORY ACL MODULE FUNCTION. */
import { OK } from '../../resp/value.ts';
import type { Call, CommandRow } from '../command-row.ts';
import { helpRow } from '../help.ts';
import { MEMORY_ROWS } from './memory.ts';
import { OBJECT_ROWS } from '../keys/object.ts';

const ok = (call: Call): void => call.reply(OK);
const CLUSTER_CLIENT = {
  arity: 1,
  flags: ['fast'],
  categories: ['connection'],
  group: 'cluster',
} as const;

const ACL: readonly CommandRow[] = [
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

const MODULE: readonly CommandRow[] = [
  {
    name: 'list',
    arity: 2,
    flags: ['admin', 'noscript'],
    group: 'server',
    handler: (call) => call.reply([]),
  },
];

/** kvd has no functions. These commands exist so that tools that empty a server before they load it do not fail. */
const FUNCTION: readonly CommandRow[] = [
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

function container(name: string, group: CommandRow['group'], rows: readonly CommandRow[]): CommandRow {
  return { name, arity: -2, flags: [], group, subcommands: [...rows, helpRow(name, rows)] };
}

export const SERVER_ROWS: readonly CommandRow[] = [
  container('object', 'generic', OBJECT_ROWS),
  container('memory', 'server', MEMORY_ROWS),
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
