/** Streams with consumer groups: the command table. */
import { type DataCommand, runFamily, type Steps, withSubcommands } from '../command.ts';
import { ranges, xadd, xdel, xlen, xsetid, xtrim } from './entries.ts';
import { xack, xautoclaim, xclaim, xpending } from './pending.ts';
import { keysOfStreamRead, xread } from './reads.ts';
import { xackdel, xdelex } from './references.ts';
import { create, createConsumer, deleteConsumer, destroy, setId } from './xgroup.ts';
import { consumers, groups, streamInfo } from './xinfo.ts';

const reads = runFamily({ group: 'stream', flags: ['readonly'], keyFlags: ['RO', 'access'] });
const writes = runFamily({ group: 'stream', flags: ['write', 'fast'], keyFlags: ['RW', 'update'] });
const ADDS = { flags: ['write', 'denyoom', 'fast'] } as const;
const AFTER_SUBCOMMAND = { firstKey: 2, lastKey: 2 } as const;
const CREATES = { ...AFTER_SUBCOMMAND, flags: ['write', 'denyoom'], keyFlags: ['RW', 'insert'] } as const;
const DELETES = { ...AFTER_SUBCOMMAND, flags: ['write'], keyFlags: ['RW', 'delete'] } as const;
const AFTER_STREAMS = { firstKey: undefined, lastKey: undefined, keyStep: undefined, findKeys: keysOfStreamRead };
const idsFrom = (from: number) => (): Steps => ({ from, width: 1, total: 'sum' });

export const STREAM_COMMANDS: readonly DataCommand[] = [
  writes('xadd', -5, xadd, ADDS),
  writes('xtrim', -4, xtrim, { flags: ['write'], keyFlags: ['RW', 'delete'] }),
  writes('xdel', -3, xdel, { keyFlags: ['RW', 'delete'], steps: idsFrom(2) }),
  writes('xdelex', -5, xdelex, { keyFlags: ['RW', 'delete'] }),
  writes('xackdel', -6, xackdel, { keyFlags: ['RW', 'update', 'delete'] }),
  writes('xsetid', -3, xsetid, ADDS),
  reads('xlen', 2, xlen, { flags: ['readonly', 'fast'], keyFlags: ['RO'] }),
  reads('xrange', -4, ranges(false)),
  reads('xrevrange', -4, ranges(true)),
  reads('xread', -4, xread, { ...AFTER_STREAMS, flags: ['readonly', 'blocking', 'movablekeys'] }),
  reads('xreadgroup', -7, xread, { ...AFTER_STREAMS, flags: ['write', 'blocking', 'movablekeys'] }),
  writes('xack', -4, xack, { steps: idsFrom(3) }),
  reads('xpending', -3, xpending),
  writes('xclaim', -6, xclaim),
  writes('xautoclaim', -6, xautoclaim, { keyFlags: ['RW', 'delete'] }),
  withSubcommands('xgroup', [
    writes('create', -5, create, CREATES),
    writes('createconsumer', 5, createConsumer, CREATES),
    writes('delconsumer', 5, deleteConsumer, DELETES),
    writes('destroy', 4, destroy, DELETES),
    writes('setid', -5, setId, { ...AFTER_SUBCOMMAND, flags: ['write'] }),
  ]),
  withSubcommands('xinfo', [
    reads('consumers', 4, consumers, AFTER_SUBCOMMAND),
    reads('groups', 3, groups, AFTER_SUBCOMMAND),
    reads('stream', -3, streamInfo, AFTER_SUBCOMMAND),
  ]),
];
