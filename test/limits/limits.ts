/** The documented limits of a request, each with a way to reach it. The sizes are those of the manual. */
import type { Words } from './exchange.ts';

export type Kind = 'default' | 'consistent';

export interface Limit {
  readonly name: string;
  /** Absent: both kinds of database. */
  readonly only?: Kind;
  readonly size: (memoryBytes: number, kind: Kind) => number;
  /** Runs before the measurement. `key` is the client's own hash tag. */
  readonly prepare?: (size: number, key: string) => Words[];
  /** A Buffer is sent as it is. */
  readonly request: (size: number, key: string, kind: Kind) => (Words | Buffer)[];
  /** The error above the limit. Absent: the node applies back-pressure instead. */
  readonly error?: RegExp;
  /** The error of the node's own limit, if several clients reach that first. */
  readonly sharedError?: RegExp;
  /** The manual gives a round figure, so a request above it may succeed too. */
  readonly isRound?: boolean;
  /** The bytes for which the node may use the machine's free memory, beyond its budget. */
  readonly unbudgetedBytes?: (size: number, kind: Kind) => number;
}

const [KIB, MIB] = [1024, 1024 ** 2];
const ARGUMENT_BYTES = 100;
const FILLER = Buffer.alloc(80 * MIB, 'a value that compresses well, ');
const VALUE = bytes(MIB - 200);
const LIBRARY = "#!lua name=large\nredis.register_function('one', function() return 1 end)";
const TOO_MANY_ARGUMENTS = /Protocol error: (invalid multibulk length|the request exceeds)|at most \d+ arguments/;
const TOO_MANY_WAITING = /^TRYAGAIN\w* kvd: waiting requests use a quarter of --max-memory-bytes/;
const TOO_MUCH_MEMORY = /^ERR kvd: a command or transaction can use at most \d+ MB/;

function bytes(length: number): Buffer {
  return FILLER.subarray(0, length);
}

function times<Item>(count: number, make: (i: number) => Item): Item[] {
  return Array.from({ length: count }, (_, i) => make(i));
}

function multi(commands: Words[]): Words[] {
  return [['MULTI'], ...commands, ['EXEC']];
}

function loop(count: number, key: string, body: string): Words[] {
  return [
    ['EVAL', `local v = string.rep('x', ARGV[2]) for i = 1, ARGV[1] do ${body} end`, 1, key, count, VALUE.length],
  ];
}

/** Fills a set, a thousand members at a time. */
function members(count: number, key: string): Words[] {
  return times(Math.ceil(count / 1000), (i) => [
    'SADD',
    key,
    ...times(Math.min(1000, count - 1000 * i), (j) => 1000 * i + j),
  ]);
}

const transactionBytes = (memoryBytes: number): number => (memoryBytes * 3) / 16;
const atomicRecords = (memoryBytes: number): number => Math.min(65_536, memoryBytes / (16 * KIB));
const requestArguments = (memoryBytes: number, kind: Kind): number =>
  Math.min(
    1_048_576,
    kind === 'consistent' ? memoryBytes / 1280 : Math.max(66 * MIB, memoryBytes / 2 - 128 * MIB) / (ARGUMENT_BYTES + 7),
  );
const queuedArguments = (): number => (65 * MIB) / (ARGUMENT_BYTES + 4);
/** What the budget provides for. The trial above this size is still within it. */
const assuredMebibytes = (memoryBytes: number): number => Math.floor(Math.min(64, memoryBytes / 16 / MIB) / 1.1);
const mebibytesIn =
  (only: Kind) =>
  (size: number, kind: Kind): number =>
    kind === only ? size * MIB : 0;

export const LIMITS: readonly Limit[] = [
  {
    name: 'bytes of a key',
    size: () => 64 * KIB,
    request: (size, key) => [['SET', key.padEnd(size, 'k'), 'v']],
    error: /^ERR kvd: key of \d+ bytes exceeds/,
  },
  {
    name: 'bytes of a value',
    size: () => 8 * MIB,
    request: (size, key) => [
      ['SET', key, bytes(size)],
      ['GET', key],
    ],
    error: /^ERR .*exceeds/,
  },
  {
    name: 'bytes of a field',
    only: 'default',
    size: () => 131 * KIB,
    request: (size, key) => [['HSET', key, bytes(size), 'v']],
    error: /too long/,
  },
  {
    name: 'bytes of an inline command',
    size: () => 64 * KIB,
    request: (size, key) => [Buffer.from(`SET ${key} ${'v'.repeat(size)}\r\n`)],
    error: /Protocol error: too big inline request/,
  },
  {
    name: 'arguments of RPUSH',
    size: requestArguments,
    request: (size, key) => [['RPUSH', key, ...times(size, String)]],
    error: TOO_MANY_ARGUMENTS,
  },
  {
    name: 'arguments of MGET',
    size: requestArguments,
    request: (size, key) => [['MGET', ...times(size, (i) => `${key.slice(1, -1)}:${i}`)]],
    error: TOO_MANY_ARGUMENTS,
  },
  {
    name: 'arguments of an atomic command',
    only: 'default',
    size: () => 262_144,
    request: (size, key) => [['EVAL', 'return #ARGV', 1, key, ...times(size, String)]],
    error: /can have at most 262144 arguments/,
  },
  {
    name: 'arguments of a command that combines keys',
    only: 'consistent',
    size: () => 262_144,
    request: (size, key) => [['BITOP', 'OR', key, ...times(size, () => key)]],
    error: /can have at most 262144 arguments/,
  },
  {
    name: 'MiB of a request',
    size: () => 65,
    request: (size, key) => [['MSET', ...times(size, (i) => [key + i, VALUE]).flat()]],
    error: /Protocol error: the request exceeds/,
    unbudgetedBytes: mebibytesIn('default'),
  },
  {
    name: 'MiB of a MULTI',
    size: () => 65,
    // Values that it replaced would count towards its memory.
    prepare: (size, key) => times(size, (i) => ['DEL', key + i]),
    request: (size, key) => multi(times(size, (i) => ['SET', key + i, VALUE])),
    error: /^ERR kvd: the commands of a transaction exceed/,
    unbudgetedBytes: mebibytesIn('default'),
  },
  {
    name: 'MiB of a MULTI within the budget',
    only: 'default',
    size: assuredMebibytes,
    request: (size, key) => multi(times(size, (i) => ['SET', key + i, VALUE])),
  },
  {
    name: 'arguments of a MULTI',
    size: queuedArguments,
    // An always-writable database does not write so often in one transaction.
    request: (size, key, kind) =>
      multi(times(size / 3, (i) => [kind === 'default' ? 'HGET' : 'SET', `${key}h${i % 1000}`, `${i % 997}`])),
    error: /^ERR kvd: the commands of a transaction exceed/,
  },
  {
    name: 'commands without keys in a MULTI',
    size: queuedArguments,
    request: (size) => multi(times(size, () => ['PING'])),
    error: /^ERR kvd: the commands of a transaction exceed/,
  },
  {
    name: 'watched keys',
    size: (memoryBytes, kind) =>
      Math.min((65 * MIB) / 420, kind === 'default' ? (atomicRecords(memoryBytes) * 4 * KIB) / 1300 : Infinity),
    request: (size, key) => [
      ...times(size / 1000, (i) => ['WATCH', ...times(1000, (j) => `${key}${i}:${j}`)]),
      ...multi([['GET', key]]),
    ],
    error: /^ERR kvd: (the watched keys exceed|a command or transaction can use at most)/,
    // They are held until their client goes on, so clients that waited for each other's would wait for ever.
    sharedError: TOO_MANY_WAITING,
  },
  {
    name: 'KiB of watched keys',
    only: 'default',
    size: () => 60 * KIB,
    request: (size, key) => [
      ...times(size / 100, (i) => ['WATCH', ...times(25, (j) => `${key}${i}:${j}`.padEnd(4 * KIB))]),
      ...multi([['SET', key, 'v']]),
    ],
    error: /^ERR kvd: the watched keys exceed/,
    sharedError: TOO_MANY_WAITING,
    unbudgetedBytes: (size) => 2 * size * KIB,
  },
  {
    name: 'MiB of the reply to MGET',
    // A consistent database has one limit on the replies of any read.
    only: 'default',
    size: () => 64,
    prepare: (size, key) => times(size, (i) => ['SET', key + i, VALUE]),
    request: (size, key) => [['MGET', ...times(size, (i) => key + i)]],
    error: /^ERR kvd: .*reply/,
  },
  {
    name: 'MiB of unanswered commands',
    size: () => 16,
    request: (size, key) => times(size * 16, (i) => ['SET', key + i, bytes(64 * KIB)]),
  },
  {
    name: 'MiB of unsent replies',
    size: () => 64,
    prepare: (_, key) => [['SET', key, VALUE]],
    request: (size, key) => times(size, () => ['GET', key]),
  },
  {
    name: 'bytes of a message',
    size: () => 8 * MIB,
    request: (size, key) => [['PUBLISH', key, bytes(size)]],
    error: /^ERR .*exceeds/,
  },
  {
    name: 'bytes of a script',
    size: () => MIB,
    request: (size, key) => [['EVAL', `return '${key}' --`.padEnd(size, '-'), 1, key]],
    error: /^ERR kvd: .*script/,
  },
  {
    name: 'MiB in a script',
    // The limit, and what a script may find unused in its interpreter.
    size: () => 64 + 8,
    request: (size, key) => [
      ['EVAL', "local t, v = {}, string.rep('x', 65000) for i = 1, ARGV[1] * 16 do t[i] = v .. i end", 1, key, size],
    ],
    error: /memory/,
  },
  {
    name: 'steps of a script',
    size: () => 500_000_000,
    request: (size, key) => [['EVAL', 'for i = 1, ARGV[1] do end', 1, key, size]],
    error: /steps/,
  },
  {
    name: 'depth of a returned table',
    size: () => 1000,
    request: (size, key) => [['EVAL', 'local t = {} for i = 2, ARGV[1] do t = {t} end return t', 1, key, size]],
    error: /^ERR/,
  },
  {
    name: 'bytes of a function library',
    size: () => 4 * MIB,
    request: (size) => [['FUNCTION', 'LOAD', 'REPLACE', `${LIBRARY} --`.padEnd(size, '-')]],
    error: /^ERR kvd: .*librar/,
  },
  {
    name: 'bytes of the rules of a user',
    size: () => 16 * KIB,
    request: (size, key) => [['ACL', 'SETUSER', key, 'reset', ...times(size / 100, (i) => `~${i}`.padEnd(70, 'k'))]],
    error: /^ERR .*rules/,
  },
  {
    name: 'bytes of the prefix of a keyspace',
    only: 'default',
    size: () => 256,
    request: (size, key) => [['KVD.KEYSPACE', 'SET', 'PREFIX', key.padEnd(size, 'p'), 'R', 2]],
    error: /^ERR .*prefix/,
  },
  {
    name: 'siblings of a key',
    only: 'default',
    size: () => 64,
    request: (size, key) => times(size, (i) => ['KVD.PUT', key, i]),
    error: /siblings/,
  },
  {
    name: 'records written atomically',
    only: 'default',
    size: atomicRecords,
    request: (size, key) => loop(size, key, "redis.call('set', KEYS[1] .. i, i)"),
    error: /^ERR kvd: a command or transaction can write at most/,
  },
  {
    name: 'MiB of a renamed collection',
    only: 'default',
    size: (memoryBytes) => (memoryBytes >= 1024 * MIB ? 64 : memoryBytes / (16 * MIB)),
    prepare: (size, key) => times(size, (i) => ['HSET', key, i, VALUE]),
    request: (_, key) => [['RENAME', key, `${key}new`]],
    error: /^ERR kvd: /,
  },
  {
    name: 'elements of a union',
    only: 'default',
    size: () => 131_072,
    prepare: members,
    request: (_, key) => [['SUNION', key, `${key}none`]],
    error: /can load at most/,
  },
  {
    name: 'elements visited by a transaction',
    only: 'default',
    size: () => 1_048_576,
    prepare: (_, key) => members(1000, key),
    request: (size, key) => multi(times(size / 1000, () => ['SMEMBERS', key])),
    error: /can scan at most/,
  },
  {
    name: 'MiB of the work of a transaction',
    only: 'default',
    size: () => 500,
    prepare: (_, key) => [['SET', key, VALUE]],
    request: (size, key) => multi(times(size, () => ['BITCOUNT', key])),
    error: /would keep other clients waiting/,
    isRound: true,
  },
  {
    name: 'MiB that a script writes',
    size: (memoryBytes, kind) =>
      (kind === 'consistent' ? transactionBytes(memoryBytes) : atomicRecords(memoryBytes) * 4 * KIB) / MIB,
    // Values that it replaced would count towards its memory.
    prepare: (size, key) => times(size + 1, (i) => ['DEL', key + i]),
    request: (size, key) => loop(size, key, "redis.call('set', KEYS[1] .. i, v)"),
    error: TOO_MUCH_MEMORY,
    unbudgetedBytes: mebibytesIn('default'),
  },
  {
    name: 'MiB of the replies of a write',
    size: (memoryBytes, kind) =>
      (kind === 'consistent'
        ? Math.min(transactionBytes(memoryBytes), 256 * MIB)
        : atomicRecords(memoryBytes) * 2 * KIB) / MIB,
    prepare: (_, key) => [['SET', key, VALUE]],
    request: (size, key) => multi([['INCR', `${key}n`], ...times(size, () => ['GET', key])]),
    error: /^ERR kvd: .*(can use at most|repl)/,
    unbudgetedBytes: mebibytesIn('consistent'),
  },
  {
    name: 'MiB of the replies of a read',
    only: 'consistent',
    size: (memoryBytes) => Math.min(transactionBytes(memoryBytes), 256 * MIB) / MIB,
    prepare: (_, key) => [['SET', key, VALUE]],
    request: (size, key) => multi(times(size, () => ['GET', key])),
    error: /^ERR kvd: .*(can use at most|replies)/,
    // A client of the leader's own node may get more than a message holds.
    isRound: true,
  },
  {
    name: 'messages of a script',
    size: () => 400_000,
    request: (size, key) => loop(size, key, "redis.call('publish', 'c', 'x')"),
    error: TOO_MUCH_MEMORY,
    isRound: true,
  },
  {
    name: 'small keys of a transaction',
    only: 'consistent',
    size: (memoryBytes) => Math.min(500_000, (200_000 * memoryBytes) / (512 * MIB)),
    request: (size, key) => loop(size, key, "redis.call('set', KEYS[1] .. i, i)"),
    error: TOO_MUCH_MEMORY,
    isRound: true,
  },
  {
    name: 'small elements of a transaction',
    only: 'consistent',
    size: (memoryBytes) => Math.min(500_000, (500_000 * memoryBytes) / (512 * MIB)),
    request: (size, key) => loop(size, key, "redis.call('zadd', KEYS[1], i, i)"),
    error: TOO_MUCH_MEMORY,
    isRound: true,
  },
];
