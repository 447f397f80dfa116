/**
 * What the fixture clusters hold: the commands that wrote it, and the replies that reads must give. Arguments are
 * separated by spaces. Changing a write means making the fixtures again.
 */

export type Read = readonly [command: string, reply: unknown];

export interface Contents {
  /** Sent while all members are up. */
  readonly writes: readonly string[];
  /** Sent while the member AWAY is down, so they reach it as hints. */
  readonly laterWrites: readonly string[];
  /** The order of the elements of a reply that is an `AnyOrder` does not count. */
  readonly reads: readonly Read[];
  /** The keys of database 0. */
  readonly keys: readonly string[];
}

export class AnyOrder extends Set<string> {}

/** A fixture's cluster.json. */
export interface FixtureCluster {
  readonly release: string;
  readonly dataFormat: number;
  readonly writtenAtMs: number;
  readonly ringEpoch: number;
  readonly initialMembers: string;
  readonly nodes: readonly { readonly id: string; readonly port: number; readonly peerPort: number }[];
}

export const AWAY = 'c';
/** The first moment of the year 2100. */
const DEADLINE_MS = 4_102_444_800_000;
/** It does not fit into one block of a table. */
const LARGE = Array.from({ length: 2000 }, (_, i) => i.toString(36)).join('-');
const UNICODE = 'ключ:鍵';

const numbered = <T>(count: number, make: (i: number) => T): T[] => Array.from({ length: count }, (_, i) => make(i));

const STRINGS: Contents = {
  writes: [
    ...numbered(30, (i) => `SET string:${i} value-${i}`),
    ...[`SET large ${LARGE}`, `SET ${UNICODE} значение`, 'SET empty ', 'SET appended ab', 'APPEND appended cd'],
    ...['SET overwritten old', 'SET deleted old', 'DEL deleted', 'SET revived old', 'DEL revived', 'SET revived new'],
    ...numbered(6, (i) => `SET deleted-later:${i} old`),
    ...['INCRBY counter 40', 'INCR counter', 'DECRBY counter 2', 'SET based 100', 'INCRBY based 11'],
    ...['INCRBYFLOAT float 1.25', 'INCRBYFLOAT float 2', 'INCRBY reset 9', 'DEL reset', 'INCR reset'],
    ...[`SET expires v PXAT ${DEADLINE_MS}`, 'SET expired v EX 3600', 'SET persisted v EX 3600', 'PERSIST persisted'],
    ...['KVD.PUT siblings one', 'KVD.PUT siblings two'],
    ...['KVD.KEYSPACE SET PREFIX lww: RULE lww', 'KVD.KEYSPACE SET PREFIX two: N 2 R 1 W 2'],
    ...['KVD.PUT lww:key first', 'KVD.PUT lww:key last', 'SET two:key v'],
    ...['SELECT 1', 'SET string:0 in-database-1', 'SELECT 2', 'SET flushed v', 'FLUSHDB', 'SET kept v', 'SELECT 0'],
  ],
  laterWrites: [
    ...numbered(10, (i) => `SET hinted:${i} value-${i}`),
    ...numbered(6, (i) => `DEL deleted-later:${i}`),
    ...['SET overwritten new', 'INCRBY counter 3', 'KVD.PUT siblings three'],
  ],
  reads: [
    ...numbered<Read>(30, (i) => [`GET string:${i}`, `value-${i}`]),
    ...numbered<Read>(10, (i) => [`GET hinted:${i}`, `value-${i}`]),
    ...numbered<Read>(6, (i) => [`GET deleted-later:${i}`, null]),
    ['GET large', LARGE],
    [`GET ${UNICODE}`, 'значение'],
    ['GET empty', ''],
    ['GET appended', 'abcd'],
    ['GET overwritten', 'new'],
    ['GET deleted', null],
    ['GET revived', 'new'],
    ['GET counter', '42'],
    ['GET based', '111'],
    ['GET float', '3.25'],
    ['GET reset', '1'],
    ['GET expires', 'v'],
    ['PEXPIRETIME expires', DEADLINE_MS],
    ['GET expired', null],
    ['TTL persisted', -1],
    ['KVD.GET siblings', new AnyOrder(['one', 'two', 'three'])],
    ['KVD.GET lww:key', new AnyOrder(['last'])],
    ['GET two:key', 'v'],
    ['SELECT 1', 'OK'],
    ['GET string:0', 'in-database-1'],
    ['SELECT 2', 'OK'],
    ['GET flushed', null],
    ['GET kept', 'v'],
    ['SELECT 0', 'OK'],
  ],
  keys: [
    ...numbered(30, (i) => `string:${i}`),
    ...numbered(10, (i) => `hinted:${i}`),
    ...['large', UNICODE, 'empty', 'appended', 'overwritten', 'revived', 'counter', 'based', 'float', 'reset'],
    ...['expires', 'persisted', 'siblings', 'lww:key', 'two:key'],
  ],
};

const COLLECTIONS: Contents = {
  writes: [
    ...['HSET hash a 1 b 2 gone 3 timed 4 expired 5', 'HDEL hash gone', 'HINCRBY hash a 10'],
    ...[`HPEXPIREAT hash ${DEADLINE_MS} FIELDS 1 timed`, 'HEXPIRE hash 3600 FIELDS 1 expired'],
    ...['SADD set a b gone removed-later', 'SREM set gone'],
    ...['ZADD zset 1 a 2.5 b 3 gone', 'ZREM zset gone', 'ZINCRBY zset 10 a'],
    ...['RPUSH list b c gone', 'LPUSH list a', 'RPOP list'],
    ...['GEOADD geo 13.361389 38.115556 Palermo', 'SETBIT bits 9 1', 'PFADD hll a b c'],
    ...['SADD recreated old', 'DEL recreated', 'SADD recreated new', 'HSET deleted-hash a 1'],
    ...['RPUSH expired-list a', 'EXPIRE expired-list 3600'],
  ],
  laterWrites: ['HSET hash c 3', 'SREM set removed-later', 'ZADD zset 0 c', 'RPUSH list d', 'DEL deleted-hash'],
  reads: [
    ['HGETALL hash', ['a', '11', 'b', '2', 'c', '3', 'timed', '4']],
    ['HPEXPIRETIME hash FIELDS 1 timed', [DEADLINE_MS]],
    ['SMEMBERS set', new AnyOrder(['a', 'b'])],
    ['SCARD set', 2],
    ['ZRANGE zset 0 -1 WITHSCORES', ['c', '0', 'b', '2.5', 'a', '11']],
    ['LRANGE list 0 -1', ['a', 'b', 'c', 'd']],
    ['GEOHASH geo Palermo', ['sqc8b49rny0']],
    ['BITPOS bits 1', 9],
    ['PFCOUNT hll', 3],
    ['SMEMBERS recreated', new AnyOrder(['new'])],
    ['EXISTS deleted-hash', 0],
    ['EXISTS expired-list', 0],
  ],
  keys: ['hash', 'set', 'zset', 'list', 'geo', 'bits', 'hll', 'recreated'],
};

const APPLICATIONS: Contents = {
  writes: [
    ...[1, 2, 3, 4].map((n) => `XADD stream ${n}-1 n ${n}`),
    ...['XGROUP CREATE stream group 0', 'XREADGROUP GROUP group one COUNT 2 STREAMS stream >', 'XDEL stream 4-1'],
    "EVAL redis.call('INCRBY',KEYS[1],5) 1 scripted",
    'ACL SETUSER app on >secret ~string:* &news +@read +publish -strlen',
    ...['KVD.DATABASE SET 3 SINGLE-SLOT', 'SELECT 3', 'SADD left a b', 'SADD right b', 'SELECT 0'],
  ],
  laterWrites: ['XADD stream 5-1 n 5', 'XACK stream group 1-1', 'SELECT 3', 'SMOVE left right a'],
  reads: [
    ['XRANGE stream - +', [1, 2, 3, 5].map((n) => [`${n}-1`, ['n', `${n}`]])],
    ['XPENDING stream group', [1, '2-1', '2-1', [['one', '1']]]],
    ['GET scripted', '5'],
    ['SELECT 3', 'OK'],
    ['SMEMBERS right', new AnyOrder(['a', 'b'])],
    ['SMOVE left right absent', 0],
    ['SELECT 0', 'OK'],
    ['ACL DRYRUN app GET string:1', 'OK'],
    ['ACL DRYRUN app PUBLISH news text', 'OK'],
    ['ACL DRYRUN app STRLEN string:1', /no permissions to run/],
    ['ACL DRYRUN app GET counter', /no permissions to access/],
  ],
  keys: ['stream', 'scripted'],
};

const ITEMS = numbered(600, (i) => `item-${i}`);
const IN_CONSISTENT = [
  'string',
  'large',
  'counter',
  'expires',
  'hash',
  'set',
  'zset',
  'list',
  'stream',
  'renamed',
  'later',
];

/** Database 4 is consistent. Its list and its sorted set take several pages. */
const CONSISTENT: Contents = {
  writes: [
    "FUNCTION LOAD #!lua\tname=library\nredis.register_function('add',function(keys)return(redis.call('INCRBY',keys[1],2))end)",
    ...['KVD.DATABASE SET 4 CONSISTENT', 'SELECT 4', 'SET string old', `SET large ${LARGE}`, 'INCRBY counter 40'],
    ...[`SET expires v PXAT ${DEADLINE_MS}`, 'SET expired v EX 3600', 'SET deleted v', 'SADD set a b gone'],
    ...[
      'HSET hash a 1 timed 2 expired 3',
      `HPEXPIREAT hash ${DEADLINE_MS} FIELDS 1 timed`,
      'HEXPIRE hash 3600 FIELDS 1 expired',
    ],
    ...[`RPUSH list ${ITEMS.join(' ')}`, `ZADD zset ${ITEMS.map((item, i) => `${i} ${item}`).join(' ')}`],
    ...['XADD stream 1-1 n 1', 'XADD stream 2-1 n 2', 'XGROUP CREATE stream group 0'],
    ...['XREADGROUP GROUP group one STREAMS stream >', `SADD original ${ITEMS.join(' ')}`, 'SELECT 0'],
  ],
  laterWrites: [
    ...['SELECT 4', 'SET string new', 'FCALL add 1 counter', 'DEL deleted', 'SREM set gone', 'XACK stream group 1-1'],
    ...['MULTI', 'RENAME original renamed', 'LPOP list', 'SET later v', 'EXEC'],
  ],
  reads: [
    ['SELECT 4', 'OK'],
    ['MGET string large counter expired deleted later', ['new', LARGE, '42', null, null, 'v']],
    ['PEXPIRETIME expires', DEADLINE_MS],
    ['HGETALL hash', ['a', '1', 'timed', '2']],
    ['HPEXPIRETIME hash FIELDS 1 timed', [DEADLINE_MS]],
    ['SMEMBERS set', new AnyOrder(['a', 'b'])],
    ['SMEMBERS renamed', new AnyOrder(ITEMS)],
    ['LRANGE list 0 -1', ITEMS.slice(1)],
    ['ZRANGE zset 0 -1', ITEMS],
    ['ZRANK zset item-400', 400],
    ['XPENDING stream group', [1, '2-1', '2-1', [['one', '1']]]],
    ['KEYS *', new AnyOrder(IN_CONSISTENT)],
    ['SELECT 0', 'OK'],
    ['FUNCTION DUMP', /name=library/],
  ],
  keys: [],
};

/** It goes to a blob file. */
const BLOB = LARGE.repeat(4);
const inShards = (command: string): string => (command === 'SELECT 4' ? 'SELECT 5' : command);

/** Database 5 has the keys of database 4 in shards. Databases 6 and 7 have size limits, and 7 has a paged string. */
const SHARDS_AND_CACHES: Contents = {
  writes: [
    ...['KVD.DATABASE SET 5 CONSISTENT SHARDS 4', ...CONSISTENT.writes.slice(2).map(inShards), `SET blob ${BLOB}`],
    ...['KVD.DATABASE LIMIT 6 MAXBYTES 9000000 POLICY allkeys-lru', 'SELECT 6', 'SET cached v'],
    ...['KVD.DATABASE SET 7 CONSISTENT', 'KVD.DATABASE LIMIT 7 MAXBYTES 80000000 POLICY volatile-ttl', 'SELECT 7'],
    ...['SETRANGE paged 20000000 end', `SET blob ${BLOB}`, 'SELECT 0'],
  ],
  laterWrites: [...CONSISTENT.laterWrites.map(inShards), 'SELECT 7', 'SETBIT paged 9 1'],
  reads: [
    ...CONSISTENT.reads.map(([command, reply]): Read => [inShards(command), reply]),
    ['GET blob', BLOB],
    ['SELECT 6', 'OK'],
    ['GET cached', 'v'],
    ['CONFIG GET maxmemory', ['maxmemory', '9000000']],
    ['SELECT 7', 'OK'],
    ['CONFIG GET maxmemory-policy', ['maxmemory-policy', 'volatile-ttl']],
    ['MGET blob', [BLOB]],
    ['GETRANGE paged 20000000 -1', 'end'],
    ['BITPOS paged 1', 9],
    ['SELECT 0', 'OK'],
  ],
  keys: ['blob'],
};

const DOCUMENT = '{"n":1,"list":[1.5,"caf\u00e9"]}';
const MANY = numbered(1500, (i) => `m${i}`);
const inEachKind = <T>(items: readonly T[], select: (line: string) => T): T[] =>
  [8, 7].flatMap((database) => [select(`SELECT ${database}`), ...items]);

/**
 * Database 8 is always writable, and 7 is consistent. The later writes stay in the logs: as a patch of a large value's
 * deadline, as a long atomic write, and as splices of pages.
 */
const DOCUMENTS_AND_PATCHES: Contents = {
  writes: [
    ...inEachKind(
      [
        ...[`JSON.SET document $ ${DOCUMENT}`, `JSON.SET large-document $ "${BLOB}"`, `SET patched ${BLOB}`],
        ...[`SADD {long}set ${MANY.join(' ')}`, `PEXPIREAT large-document ${DEADLINE_MS}`],
      ],
      String,
    ),
    'SELECT 0',
  ],
  laterWrites: inEachKind(
    [
      ...['JSON.NUMINCRBY document $.n 41', `PEXPIREAT patched ${DEADLINE_MS}`],
      ...['SUNIONSTORE {long}copy {long}set', 'SREM {long}set m700'],
    ],
    String,
  ),
  reads: [
    ...inEachKind<Read>(
      [
        ['JSON.GET document', DOCUMENT.replace('1', '42')],
        ['JSON.STRLEN large-document', BLOB.length],
        ['PEXPIRETIME large-document', DEADLINE_MS],
        ['MGET patched', [BLOB]],
        ['PEXPIRETIME patched', DEADLINE_MS],
        ['SMEMBERS {long}copy', new AnyOrder(MANY)],
        ['SDIFF {long}copy {long}set', ['m700']],
      ],
      (line) => [line, 'OK'],
    ),
    ['SELECT 0', 'OK'],
  ],
  keys: [],
};

/** Sent between the fixture's two backups, so the backup location has them in its archive of changes. */
export const ARCHIVED_WRITES = ['SELECT 9', 'INCR logged', 'RPUSH logged-list c', 'DEL logged-deleted'];

/** Database 9 has a change log, 10 is a standby, and 11 is a single-slot database with an element in a blob file. */
const HISTORIES: Contents = {
  writes: [
    ...['KVD.DATABASE SET 9 CONSISTENT SHARDS 2', 'KVD.DATABASE HISTORY 9 KEEP 315360000000', 'SELECT 9'],
    ...['SET logged 1', 'RPUSH logged-list a b', 'SET logged-deleted v'],
    ...['KVD.DATABASE SET 10 CONSISTENT', 'SELECT 10', 'SET copied v', 'KVD.DATABASE ROLE 10 STANDBY'],
    ...['KVD.DATABASE SET 11 SINGLE-SLOT', 'SELECT 11', `RPUSH jobs a ${BLOB} c`, 'SELECT 0'],
  ],
  laterWrites: ['SELECT 9', 'SET logged-later v', 'SELECT 11', 'LMOVE jobs taken LEFT RIGHT'],
  reads: [
    ['SELECT 9', 'OK'],
    ['MGET logged logged-deleted logged-later', ['2', null, 'v']],
    ['LRANGE logged-list 0 -1', ['a', 'b', 'c']],
    ['KVD.CHANGES 0', /SET,logged,1,.*RPUSH,logged-list,a,b,.*DEL,logged-deleted,.*SET,logged-later,v$/],
    ['SELECT 10', 'OK'],
    ['MGET copied', ['v']],
    ['SET refused v', /^-READONLY/],
    ['SELECT 11', 'OK'],
    ['LRANGE jobs 0 -1', [BLOB, 'c']],
    ['LRANGE taken 0 -1', ['a']],
    ['SELECT 0', 'OK'],
  ],
  keys: [],
};

/**
 * Collections came with data format 2; streams, users and single-slot databases with 4; consistent ones and functions
 * with 5; shards, size limits, blob files and paged strings with 6; documents, head patches and splices with 7; change
 * logs and standbys with 8.
 */
export function contentsOf(dataFormat: number): Contents {
  const parts = [
    STRINGS,
    ...(dataFormat >= 2 ? [COLLECTIONS] : []),
    ...(dataFormat >= 4 ? [APPLICATIONS] : []),
    ...(dataFormat >= 5 ? [CONSISTENT] : []),
    ...(dataFormat >= 6 ? [SHARDS_AND_CACHES] : []),
    ...(dataFormat >= 7 ? [DOCUMENTS_AND_PATCHES] : []),
    ...(dataFormat >= 8 ? [HISTORIES] : []),
  ];
  return {
    writes: parts.flatMap(({ writes }) => writes),
    laterWrites: parts.flatMap(({ laterWrites }) => laterWrites),
    reads: parts.flatMap(({ reads }) => reads),
    keys: parts.flatMap(({ keys }) => keys),
  };
}
