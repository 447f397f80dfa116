/**
 * Units that are run, and the tests in them that do not pass, with the reason. A difference by design stands in
 * docs/manual/reference/commands.md too.
 */

import { SCRIPT_DIFFERENCES, STEP_LIMIT } from './expected-scripts.ts';
import { STREAM_DIFFERENCES } from './expected-streams.ts';
import { type Difference, different, missing } from './reasons.ts';

const REPLICA = missing('Redis replication.');
const MEMORY_LIMIT = missing(
  'Some uses of `maxmemory`: it limits stored data and is checked when a write runs, and `RESTORE` ignores `IDLETIME` and `FREQ`.',
);
const DATABASES = missing('`SWAPDB`.');
const DEBUG = missing('`DEBUG`, `PFDEBUG`, and encoding settings.');
const FILES = missing('RDB and AOF files: `SAVE`, `BGSAVE`, `BGREWRITEAOF`.');
const MIGRATE = missing('`MIGRATE`.');
const SETTINGS = missing('Settings that kvd lacks, or reads only at startup.');
const FIGURES = missing('`INFO` fields that kvd does not measure.');
const SERVED_AFTER = different('Blocked clients are served just after a write, not within it.');
const HASH_ORDER = different('Hash fields are returned in name order.');
const SCORES = different('Scores are printed in their shortest form.');
const REFCOUNT = different('No value is shared between keys: `OBJECT REFCOUNT` is 1.');
const FAR_TIMES = different('Times beyond the year 287396 are rejected.');
const PLACES_ORDER = different('Unsorted geo results come in geohash order.');
const SKETCH = different('HyperLogLogs are always dense and cache no count.');
const CLIENT_FIELDS = different('`CLIENT LIST` and `CLIENT INFO` have the fields of Redis 7.4.');
const REFUSED_ANYWAY = different('Unsupported commands fail with another error inside `MULTI`.');
const INNER_COMMANDS = different('The command statistics count a script, but not the commands that it calls.');
const PFCOUNT_READS = different('`CLIENT PAUSE … WRITE` does not hold back `PFCOUNT`.');
const RECORDS_LIMIT = different('One script can write only as many records as one transaction.');
const HEAP = different('`used_memory` follows the garbage collector, not the size of the data.');

export const UNITS: readonly string[] = [
  'unit/type/string',
  'unit/type/incr',
  'unit/type/hash',
  'unit/type/set',
  'unit/type/zset',
  'unit/type/list',
  'unit/type/list-2',
  'unit/type/list-3',
  'unit/type/stream',
  'unit/type/stream-cgroups',
  'unit/functions',
  'unit/scripting',
  'unit/pubsub',
  'unit/pubsubshard',
  'unit/tracking',
  'unit/sort',
  'unit/expire',
  'unit/scan',
  'unit/keyspace',
  'unit/dump',
  'unit/hyperloglog',
  'unit/bitops',
  'unit/bitfield',
  'unit/geo',
  'unit/multi',
  'unit/other',
  'unit/protocol',
  'unit/quit',
  'unit/info-command',
  'unit/slowlog',
  'unit/latency-monitor',
  'unit/pause',
  'unit/lazyfree',
  'unit/introspection',
  'unit/introspection-2',
];

export const EXPECTED: readonly Difference[] = [
  ...SCRIPT_DIFFERENCES,
  ...STREAM_DIFFERENCES,
  {
    unit: 'unit/tracking',
    reason: different(
      'Scripts and blocked commands cause [more or earlier invalidations](../manual/reference/notifications.md#client-side-caching).',
    ),
    isSkipped: true,
    tests: [
      'Invalid keys should not be tracked for scripts in NOLOOP mode',
      'Tracking only occurs for scripts when a command calls a read-only command',
      'Unblocked BLMOVE gets notification after response',
    ],
  },
  {
    unit: 'unit/tracking',
    reason: missing('`FLUSHDB` in a transaction, except in a consistent database.'),
    tests: ['flushdb tracking invalidation message is not interleaved with transaction response'],
  },
  {
    unit: 'unit/tracking',
    reason: DEBUG,
    isSkipped: true,
    tests: [
      'Tracking gets notification of lazy expired keys',
      'Tracking invalidation message is not interleaved with multiple keys response',
      'Regression test for #11715',
    ],
  },
  {
    unit: 'unit/tracking',
    reason: MEMORY_LIMIT,
    tests: ['Tracking invalidation message of eviction keys should be before response'],
  },
  {
    unit: 'unit/type/list',
    reason: SERVED_AFTER,
    tests: ['Circular BRPOPLPUSH'],
  },
  // It would leave a client blocked.
  { unit: 'unit/type/list', reason: DATABASES, tests: ['SWAPDB awakes blocked client'], isSkipped: true },
  {
    unit: 'unit/multi',
    reason: STEP_LIMIT,
    tests: [
      'MULTI and script timeout',
      'EXEC and script timeout',
      'MULTI-EXEC body and script timeout',
      'just EXEC and script timeout',
    ],
  },
  { unit: 'unit/latency-monitor', reason: RECORDS_LIMIT, tests: ['LATENCY of expire events are correctly collected'] },
  { unit: 'unit/pause', reason: PFCOUNT_READS, tests: ['Test special commands are paused by RO'] },
  { unit: 'unit/introspection-2', reason: INNER_COMMANDS, tests: ['command stats for scripts'] },
  { unit: 'unit/lazyfree', reason: HEAP, tests: ['UNLINK can reclaim memory in background'], isSkipped: true },
  {
    unit: 'unit/lazyfree',
    reason: FIGURES,
    tests: [
      'FLUSHDB ASYNC can reclaim memory in background',
      'lazy free a stream with all types of metadata',
      'lazy free a stream with deleted cgroup',
    ],
  },
  {
    unit: 'unit/type/string',
    reason: REPLICA,
    tests: ['GETDEL propagate as DEL command to replica', 'GETEX without argument does not propagate to replica'],
  },
  {
    unit: 'unit/type/zset',
    reason: REPLICA,
    tests: [
      'ZMPOP propagate as pop with count command to replica',
      'BZMPOP propagate as pop with count command to replica',
    ],
  },
  {
    unit: 'unit/type/list',
    reason: REPLICA,
    tests: [
      'SWAPDB wants to wake blocked client, but the key already expired',
      'MULTI + LPUSH + EXPIRE + DEBUG SLEEP on blocked client, key already expired',
      'BLMPOP propagate as pop with count command to replica',
      'LMPOP propagate as pop with count command to replica',
    ],
  },
  {
    unit: 'unit/expire',
    reason: REPLICA,
    tests: [
      'All TTL in commands are propagated as absolute timestamp in replication stream',
      'GETEX propagate as to replica as PERSIST, DEL, or nothing',
      'SCAN: Lazy-expire should not be wrapped in MULTI/EXEC',
      'RANDOMKEY: Lazy-expire should not be wrapped in MULTI/EXEC',
    ],
  },
  {
    unit: 'unit/multi',
    reason: REPLICA,
    tests: [
      'MULTI / EXEC is not propagated (single write command)',
      'MULTI / EXEC is propagated correctly (multiple commands)',
      'MULTI / EXEC is propagated correctly (multiple commands with SELECT)',
      'MULTI / EXEC is propagated correctly (empty transaction)',
      'MULTI / EXEC is propagated correctly (read-only commands)',
      'MULTI / EXEC is propagated correctly (write command, no effect)',
      'MULTI / EXEC with REPLICAOF',
      'exec with write commands and state change',
      'exec with read commands and stale replica state change',
      'MULTI propagation of PUBLISH',
      'MULTI propagation of SCRIPT LOAD',
      'MULTI propagation of SCRIPT FLUSH',
      'MULTI propagation of EVAL',
      'MULTI propagation of XREADGROUP',
    ],
  },
  { unit: 'unit/dump', reason: MEMORY_LIMIT, tests: ['RESTORE can set LRU', 'RESTORE can set LFU'] },
  {
    unit: 'unit/multi',
    reason: MEMORY_LIMIT,
    tests: [
      'EXEC fails if there are errors while queueing commands #2',
      'DISCARD should not fail during OOM',
      'EXEC with at least one use-memory command should fail',
    ],
  },
  {
    unit: 'unit/multi',
    reason: DATABASES,
    tests: [
      'SWAPDB is able to touch the watched keys that exist',
      'SWAPDB is able to touch the watched keys that do not exist',
      'SWAPDB does not touch watched stale keys',
      'SWAPDB does not touch non-existing key replaced with stale key',
      'SWAPDB does not touch stale key replaced with another stale key',
    ],
  },
  { unit: 'unit/type/incr', reason: DEBUG, tests: ['INCR can modify objects in-place'] },
  { unit: 'unit/type/hash', reason: DEBUG, tests: ['Is a ziplist encoded Hash promoted on big payload?'] },
  { unit: 'unit/type/set', reason: DEBUG, tests: ['SRANDMEMBER with a dict containing long chain'] },
  { unit: 'unit/expire', reason: DEBUG, tests: ['Redis should lazy expire keys'] },
  { unit: 'unit/dump', reason: DEBUG, tests: ['RESTORE with ABSTTL in the past'] },
  {
    unit: 'unit/hyperloglog',
    reason: DEBUG,
    tests: [
      'HyperLogLog self test passes',
      'HyperLogLog sparse encoding stress test',
      'PFDEBUG GETREG returns the HyperLogLog raw registers',
    ],
  },
  {
    unit: 'unit/protocol',
    reason: DEBUG,
    tests: [
      'RESP3 attributes',
      'RESP3 attributes readraw',
      'RESP3 attributes on RESP2',
      'test big number parsing',
      'test bool parsing',
      'test verbatim str parsing',
    ],
  },
  {
    unit: 'unit/slowlog',
    reason: DEBUG,
    tests: [
      'SLOWLOG - only logs commands taking more time than specified',
      'SLOWLOG - logged entry sanity check',
      'SLOWLOG - EXEC is not logged, just executed commands',
      'SLOWLOG - can clean older entries',
      'SLOWLOG - can be disabled',
    ],
  },
  {
    unit: 'unit/latency-monitor',
    reason: DEBUG,
    tests: ['Test latency events logging'],
  },
  {
    unit: 'unit/other',
    reason: FILES,
    tests: [
      'SAVE - make sure there are all the types as values',
      'BGSAVE',
      'EXPIRES after a reload (snapshot + append only file rewrite)',
      'EXPIRES after AOF reload (without rewrite)',
      'Perform a final SAVE to leave a clean DB on disk',
    ],
  },
  { unit: 'unit/introspection', reason: MIGRATE, tests: ['MONITOR supports redacting command arguments'] },
  { unit: 'unit/dump', reason: MIGRATE, tests: ['MIGRATE cached connections are released after some time'] },
  { unit: 'unit/slowlog', reason: MIGRATE, tests: ['SLOWLOG - Some commands can redact sensitive fields'] },
  { unit: 'unit/introspection-2', reason: MIGRATE, tests: ['MIGRATE command is marked with movablekeys'] },
  {
    unit: 'unit/slowlog',
    reason: SETTINGS,
    tests: ['SLOWLOG - Certain commands are omitted that contain sensitive information'],
  },
  {
    unit: 'unit/introspection',
    reason: SETTINGS,
    tests: [
      'CONFIG SET with multiple args',
      'CONFIG SET rollback on set error',
      'CONFIG SET rollback on apply error',
      'CONFIG SET set immutable',
      'CONFIG GET hidden configs',
      'CONFIG GET multiple args',
    ],
  },
  { unit: 'unit/bitops', reason: FIGURES, tests: ['SETBIT/BITFIELD only increase dirty when the value changed'] },
  { unit: 'unit/info-command', reason: FIGURES, tests: ['info command with multiple sub-sections'] },
  {
    unit: 'unit/pause',
    reason: FIGURES,
    tests: ['Test both active and passive expires are skipped during client pause'],
  },
  {
    unit: 'unit/type/hash',
    reason: HASH_ORDER,
    tests: ['Hash ziplist of various encodings', 'Hash ziplist of various encodings - sanitize dump'],
  },
  {
    unit: 'unit/type/zset',
    reason: SCORES,
    tests: [
      'ZSCORE - listpack',
      'ZMSCORE - listpack',
      'ZSCORE after a DEBUG RELOAD - listpack',
      'ZSCORE - skiplist',
      'ZMSCORE - skiplist',
      'ZSCORE after a DEBUG RELOAD - skiplist',
    ],
  },
  { unit: 'unit/type/incr', reason: REFCOUNT, tests: ['INCR uses shared objects in the 0-9999 range'] },
  { unit: 'unit/expire', reason: FAR_TIMES, tests: ['PEXPIREAT with big integer works'] },
  { unit: 'unit/geo', reason: PLACES_ORDER, tests: ['GEORADIUSBYMEMBER crossing pole search'] },
  {
    unit: 'unit/hyperloglog',
    reason: SKETCH,
    tests: [
      'HyperLogLogs are promote from sparse to dense',
      'Corrupted sparse HyperLogLogs are detected: Additional at tail',
      'Corrupted dense HyperLogLogs are detected: Wrong length',
      'PFADD / PFCOUNT cache invalidation works',
    ],
  },
  { unit: 'unit/introspection', reason: CLIENT_FIELDS, tests: ['CLIENT LIST', 'CLIENT INFO'] },
  { unit: 'unit/multi', reason: REFUSED_ANYWAY, tests: ['MULTI with SAVE', 'MULTI with SHUTDOWN'] },
];
