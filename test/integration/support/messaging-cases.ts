/** Conversations (conversation.ts) that kvd must answer as Redis does. Keys with the tag {k} share a slot. */

const each = (client: string, lines: readonly string[]): string[] => lines.map((line) => `${client}: ${line}`);

/** Every blocking pop on the list {k}l or the sorted set {k}z. T stands for its timeout. */
const LIST_POPS = [
  'BLPOP {k}none {k}l T',
  'BRPOP {k}l other T',
  'BLMPOP T 2 {k}none {k}l LEFT',
  'BLMPOP T 1 {k}l right count 2',
  'BLMOVE {k}l {k}to RIGHT left T',
  'BLMOVE {k}l {k}l LEFT RIGHT T',
  'BRPOPLPUSH {k}l {k}to T',
];
const ZSET_POPS = [
  'BZPOPMIN {k}none {k}z T',
  'BZPOPMAX {k}z other T',
  'BZMPOP T 1 {k}z MIN',
  'BZMPOP T 1 {k}z MAX COUNT 9',
];
const POPS = [...LIST_POPS, ...ZSET_POPS];
const timed = (pop: string, timeout: string): string => pop.replace(/\bT\b/, timeout);
const ONE_SLOT = POPS.map((pop) => timed(pop, '0').replace(' other', ''));
const FILL = 'DEL {k}l {k}z {k}to; RPUSH {k}l a b c; ZADD {k}z 1.5 a 2 b inf c';
const SHOW = 'LRANGE {k}l 0 -1; LRANGE {k}to 0 -1; ZRANGE {k}z 0 -1; DEL {k}l {k}z {k}to';
const GROUP = 'XGROUP CREATE s g $ MKSTREAM';
const STREAM_READS = ['XREAD BLOCK 0 STREAMS s 0', 'XREADGROUP GROUP g a BLOCK 0 STREAMS s >'];
const script = (command: string, key: string): string => `EVAL return·redis.call(unpack(ARGV)) 1 ${key} ${command}`;

export const BLOCKING_CASES: Readonly<Record<string, readonly string[]>> = {
  'a pop that finds an element': POPS.map((pop) => `a: ${FILL}; ${timed(pop, '0')}; ${SHOW}`),
  'a pop that times out': POPS.map((pop) => `a: ${timed(pop, '0.01')}`),
  'a pop that is served': POPS.flatMap((pop) => [`a waits: ${timed(pop, '0')}`, `b: ${FILL}`, 'a:', `b: ${SHOW}`]),
  'a pop in MULTI': ONE_SLOT.flatMap((pop) => [`a: MULTI; ${pop}; EXEC`, `a: MULTI; ${FILL}; ${pop}; EXEC; ${SHOW}`]),
  'BLMPOP and BZMPOP in a script': ONE_SLOT.filter((pop) => /^B.MPOP/.test(pop)).flatMap((pop) =>
    each('a', [script(pop, '{k}'), `${FILL}; ${script(pop, '{k}')}; ${SHOW}`]),
  ),
  'a key of another type': [
    'a: SET {k}l x; SET {k}z x',
    ...POPS.map((pop) => `a: ${timed(pop, '0')}`),
    'a: RPUSH {k}first a; BLPOP {k}first {k}l 0',
    'a waits: BLMOVE {k}first {k}l LEFT LEFT 0',
    'b: RPUSH {k}first b',
    'a: LRANGE {k}first 0 -1',
    'a waits: BLPOP k 0',
    'b: SET k x; DEL k; ZADD k 1 a; DEL k; RPUSH k a',
    'a:',
  ],
  'invalid timeouts': POPS.flatMap((pop) =>
    ['-1', '-0.5', 'x', '""', '1x', 'nan', '·1'].map((timeout) => `a: ${timed(pop, timeout)}`),
  ),
  'other invalid arguments': each('a', [
    ...['BLPOP', 'BLPOP k', 'BRPOP k', 'BZPOPMIN k', 'BZPOPMAX k', 'BRPOPLPUSH k 0', 'BLMOVE {k}a {k}b LEFT 0'],
    ...['BLMOVE {k}a {k}b UP LEFT 0', 'BLMOVE {k}a {k}b LEFT DOWN x'],
    ...['0 0 k E', '0 -1 k E', '0 x k E', '0 2 k E', '0 1 k UP', 'x 1 k UP', '0 1 k', '0 1 k E E'].flatMap(withEnds),
    ...['COUNT', 'COUNT 0', 'COUNT -1', 'COUNT x', 'COUNT 1 COUNT 1'].flatMap((count) => withEnds(`0 1 k E ${count}`)),
    ...['-1', 'x', '0.5'].map((timeout) => `XREAD BLOCK ${timeout} STREAMS s $`),
    'MULTI; BLPOP k x; BLMPOP 0 1 k UP; EXEC',
    'MULTI; BLPOP k; EXEC',
  ]),
  'clients are served in order, and one that has left is passed over': [
    ...['a', 'b', 'c', 'd'].map((client) => `${client} waits: BLPOP k k 0`),
    'b leaves:',
    'e: RPUSH k 1 2',
    ...['a:', 'c:', 'e: RPUSH k 3 4', 'd:', 'e: LRANGE k 0 -1'],
  ],
  'commands behind a blocked one wait for it': ['a waits: BLPOP k 0; LLEN k; ECHO x', 'b: RPUSH k 1 2', 'a:'],
  'a move, a rename, a script and a transaction serve a client': [
    ...['a waits: BLPOP {k}to 0', 'b waits: BLMOVE {k}l {k}to LEFT LEFT 0', 'c: RPUSH {k}l x', 'b:', 'a:'],
    ...['a waits: BLPOP {k}to 0', 'c: RPUSH {k}l y; RENAME {k}l {k}to', 'a:'],
    ...['a waits: BLPOP k 0', `c: ${script('RPUSH k z', 'k')}`, 'a:'],
    ...['a waits: BLPOP k 0', 'c: MULTI; RPUSH k gone; DEL k; EXEC', 'c: MULTI; LPUSH k 1; LPUSH k 2; EXEC', 'a:'],
  ],
  'only a write to its own database serves a client': [
    ...['a: SELECT 1', 'a waits: BLPOP k 0', 'b: RPUSH k zero; FLUSHALL; SELECT 1; RPUSH k one', 'a:'],
  ],
  'CLIENT UNBLOCK': [
    ...[...ONE_SLOT, 'XREAD BLOCK 0 STREAMS s $'].flatMap((command) =>
      ['', ' timeout', ' ERROR'].flatMap((how) => [`a waits: ${command}`, `b: CLIENT UNBLOCK $a${how}`, 'a:']),
    ),
    ...each(
      'b',
      ['$a', '$b', '999999', '-1', 'x', '$a LATER', 'x LATER', '$a ERROR x'].map((rest) => `CLIENT UNBLOCK ${rest}`),
    ),
    'b: CLIENT UNBLOCK',
  ],
  'stream reads': [
    `c: ${GROUP}; XREAD BLOCK 10 STREAMS s $; XREADGROUP GROUP g c BLOCK 10 STREAMS s >`,
    'c: XREADGROUP GROUP g c BLOCK 0 STREAMS s 0',
    ...['a waits: XREAD BLOCK 0 STREAMS {s}none s $ $', 'b waits: XREADGROUP GROUP g b COUNT 1 BLOCK 0 STREAMS s >'],
    ...['c: MULTI; XADD s 1-1 f v; XADD s 2-1 f v; EXEC', 'a:', 'b:', 'c: XPENDING s g; XREAD BLOCK 0 STREAMS s 1-1'],
    ...['a waits: XREAD BLOCK 0 STREAMS s 5-0', 'c: XADD s 3-1 f v', 'c: XADD s 6-1 f v', 'a:'],
  ],
  'stream reads with BLOCK in MULTI': [
    `a: ${GROUP}`,
    ...['', 'XADD s 1-1 f v; '].map((add) => `a: MULTI; ${add}${STREAM_READS.join('; ')}; EXEC`),
  ],
};

/**
 * Redis 7.0 refuses most blocking commands in a script. In kvd they run, and do not wait. Each row
 * has the steps for kvd, and the steps without waiting for which Redis 7.0 gives the same replies.
 */
export const SCRIPTED_CASES: readonly (readonly [name: string, kvd: readonly string[], redis: readonly string[]])[] = [
  ['stream reads', inScripts(STREAM_READS), inScripts(STREAM_READS.map((read) => read.replace(' BLOCK 0', '')))],
  [
    'moves',
    inScripts(['BLMOVE {s}l {s}to LEFT RIGHT 0', 'BRPOPLPUSH {s}l {s}to 0']),
    inScripts(['LMOVE {s}l {s}to LEFT RIGHT', 'RPOPLPUSH {s}l {s}to']),
  ],
];

/** Runs the commands on empty keys, and then on filled ones. */
function inScripts(commands: readonly string[]): string[] {
  const steps = commands.map((command) => script(command, 's'));
  return each('a', [GROUP, ...steps, 'XADD s 1-1 f v; RPUSH {s}l a b c', ...steps, 'XPENDING s g; LRANGE {s}to 0 -1']);
}

function withEnds(rest: string): string[] {
  return [`BLMPOP ${rest.replaceAll('E', 'LEFT')}`, `BZMPOP ${rest.replaceAll('E', 'MIN')}`];
}

const COUNTS = 'PUBSUB NUMSUB one two none; PUBSUB SHARDNUMSUB one two; PUBSUB NUMPAT';

export const PUBSUB_CASES: Readonly<Record<string, readonly string[]>> = {
  'a transaction that writes and publishes': [
    'a: SUBSCRIBE news',
    'b: MULTI; PUBLISH news 1; SET k v; SPUBLISH news 2; PING; GET k; EXEC',
    'a:',
    'b: WATCH k',
    'c: DEL k',
    'b: MULTI; SET k w; PUBLISH news lost; EXEC; PUBLISH news 3',
    'a:',
  ],
  'channels, patterns and shard channels': [
    'a: SUBSCRIBE one two one; PSUBSCRIBE o* o*; SSUBSCRIBE one',
    'b: PSUBSCRIBE o*; SSUBSCRIBE two; SUBSCRIBE ""',
    `c: ${COUNTS}`,
    'c: PUBLISH one 1; PUBLISH two ""; PUBLISH other é; PUBLISH none x; PUBLISH "" empty; SPUBLISH one 2; SPUBLISH o 3',
    ...['a:', 'b:'],
    'c: PUBSUB CHANNELS t*; PUBSUB CHANNELS x; PUBSUB SHARDCHANNELS ?ne; PUBSUB NUMSUB; PUBSUB SHARDNUMSUB',
    'a: UNSUBSCRIBE two none; UNSUBSCRIBE; UNSUBSCRIBE; SUNSUBSCRIBE two; SUNSUBSCRIBE; PUNSUBSCRIBE x; PUNSUBSCRIBE',
    `a: ${COUNTS}; PUBSUB CHANNELS; PUBSUB SHARDCHANNELS`,
  ],
  'unsubscribing without a subscription': ['a: UNSUBSCRIBE; PUNSUBSCRIBE; SUNSUBSCRIBE; UNSUBSCRIBE x y; GET k'],
  'glob patterns': ['h?llo', 'h[ae]llo', 'h[^e]llo', 'h[a-f]*', 'h\\*llo', '*', '**o', 'h[', '""'].flatMap(
    (pattern) => [
      `a: PSUBSCRIBE ${pattern}`,
      `b: ${['hello', 'hallo', 'h*llo', 'Hello', 'h', 'h['].map((channel) => `PUBLISH ${channel} x`).join('; ')}`,
      'a: PUNSUBSCRIBE',
    ],
  ),
  'what a subscriber may send': ['SUBSCRIBE', 'PSUBSCRIBE', 'SSUBSCRIBE'].flatMap((subscribe) =>
    each('a', [
      `${subscribe} one`,
      ...['PING', 'PING x', 'PING x y', 'GET k', 'GET', 'NONSENSE', 'PUBSUB NUMPAT', 'PUBLISH two x', 'MULTI; DISCARD'],
      `RESET; ${COUNTS}; PING`,
    ]),
  ),
  'publishing in MULTI and in a script': [
    'a: SUBSCRIBE one; SSUBSCRIBE one',
    'b: MULTI; PUBLISH one 1; SET k v; SPUBLISH one 2; PUBSUB NUMSUB one; EXEC',
    'b: MULTI; PUBLISH one discarded; DISCARD; MULTI; PUBLISH one aborted; GET; EXEC',
    'b: WATCH k; SET k w; MULTI; PUBLISH one watched; EXEC',
    ...each(
      'b',
      ['PUBLISH one 3', 'SPUBLISH one 4', 'SUBSCRIBE one', 'PUBLISH one'].map((line) => script(line, 'one')),
    ),
    'a:',
  ],
  'subscribing in MULTI': [
    'a: MULTI; SUBSCRIBE one; EXEC',
    'b: PUBLISH one x; MULTI; PSUBSCRIBE t*; PUNSUBSCRIBE; EXEC',
    'a:',
  ],
  'invalid arguments': each('a', [
    ...['SUBSCRIBE', 'PSUBSCRIBE', 'SSUBSCRIBE', 'PUBLISH', 'PUBLISH one', 'PUBLISH one x y', 'SPUBLISH one', 'PUBSUB'],
    ...['NONSENSE', 'NUMPAT x', 'CHANNELS a b', 'SHARDCHANNELS a b'].map((rest) => `PUBSUB ${rest}`),
  ]),
};

/** Redis 7.0 replies to these in another way. */
export const CASES_OF_74: Readonly<Record<string, readonly string[]>> = {
  'XREADGROUP ends with its stream or group': [
    'XGROUP DESTROY s g',
    'DEL s',
    'SET s x',
    'PEXPIRE s 20',
    'RENAME s {s}other',
  ].flatMap((command) => [
    `c: DEL s; ${GROUP}`,
    'a waits: XREADGROUP GROUP g a BLOCK 0 STREAMS s >',
    `c: ${command}`,
    'a:',
  ]),
  'XREAD with +': [
    ...['a waits: XREAD BLOCK 0 STREAMS s +', 'c: MULTI; XADD s 1-1 f v; XADD s 2-1 f v; EXEC', 'a:'],
    'c: XREAD BLOCK 0 COUNT 5 STREAMS s {s}none + +; XTRIM s MAXLEN 0; XREAD BLOCK 10 STREAMS s +',
  ],
  'a stream without an ID': ['c: XREAD STREAMS s {s}b 0; XREADGROUP GROUP g a STREAMS s {s}b >'],
};

export const TRACKING_CASES: Readonly<Record<string, readonly string[]>> = {
  'a read key is invalidated once': [
    'a: CLIENT TRACKING on; MGET k l',
    'b: SET k 1',
    'b: SET k 2',
    'a:',
    'b: FLUSHDB',
    'a:',
  ],
  'reads in a transaction are tracked until RESET': [
    ...['a: CLIENT TRACKING on; MULTI; GET {t}k; LLEN {t}l; EXEC', 'b: RPUSH {t}l 1', 'a:'],
    ...['a: RESET; CLIENT TRACKINGINFO', 'b: SET {t}k 1', 'a:'],
  ],
  'CLIENT CACHING applies to one command': [
    'a: CLIENT TRACKING on OPTIN; GET k; CLIENT CACHING yes; CLIENT TRACKINGINFO; GET l; GET m; CLIENT CACHING no',
    'b: CLIENT TRACKING on OPTOUT; CLIENT CACHING no; GET k; GET m; CLIENT TRACKING on OPTIN',
    ...['c: MSET k 1 l 1 m 1', 'a:', 'b:'],
  ],
  'prefixes are broadcast to another connection': [
    ...['r: SUBSCRIBE __redis__:invalidate', 'a: CLIENT TRACKING on BCAST PREFIX k PREFIX l NOLOOP REDIRECT $r'],
    ...['a: SET k1 1', 'b: SET m 1', 'b: SET l1 1', 'r:'],
  ],
  'wrong options of tracking are refused': [
    'a: CLIENT TRACKING on PREFIX a; CLIENT TRACKING on BCAST OPTIN; CLIENT TRACKING on BCAST PREFIX a PREFIX ab',
    'a: CLIENT TRACKING on BCAST PREFIX ab; CLIENT TRACKING on BCAST PREFIX a; CLIENT TRACKING on; CLIENT TRACKING x',
    'a: CLIENT TRACKING on OPTIN OPTOUT BCAST; CLIENT TRACKINGINFO; CLIENT GETREDIR; CLIENT TRACKING on PREFIX',
  ],
};
