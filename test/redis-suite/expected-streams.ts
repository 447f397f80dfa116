/** The tests of the stream units that do not pass. */
import { type Difference, different, missing } from './reasons.ts';

const BLOCKS = different('A trim with `~` removes blocks of 100 entries, whatever `stream-node-max-entries` says.');
const FILES = missing('RDB and AOF files: `SAVE`, `BGSAVE`, `BGREWRITEAOF`.');

export const STREAM_DIFFERENCES: readonly Difference[] = [
  {
    unit: 'unit/type/stream',
    reason: BLOCKS,
    tests: [
      'XADD with LIMIT consecutive calls',
      'XTRIM with LIMIT delete entries no more than limit',
      'XADD with ~ MAXLEN and LIMIT can propagate correctly',
      'XADD with ~ MINID and LIMIT can propagate correctly',
      'XTRIM with ~ MAXLEN can propagate correctly',
    ],
  },
  {
    unit: 'unit/type/stream',
    reason: FILES,
    tests: [
      'Empty stream can be rewrite into AOF correctly',
      'Stream can be rewrite into AOF correctly after XDEL lastid',
    ],
  },
  {
    unit: 'unit/type/stream-cgroups',
    reason: different('A blocked `XREADGROUP` whose stream is gone gets the errors of Redis 7.4.'),
    tests: ['key deleted', 'key type changed with SET', 'key type changed with transaction', 'flushed DB'].map(
      (event) => `Blocking XREADGROUP: ${event}`,
    ),
  },
  {
    unit: 'unit/type/stream-cgroups',
    reason: FILES,
    tests: [
      'Consumer without PEL is present in AOF after AOFRW',
      'Empty stream with no lastid can be rewrite into AOF correctly',
    ],
  },
];
