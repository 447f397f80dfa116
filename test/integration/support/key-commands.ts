/** An example of each command on keys. A word in angle brackets is a key, which KEY_SETUP creates; `<none>` is absent. */
export const KEY_SETUP: Readonly<Record<string, readonly string[]>> = {
  string: ['SET <> 100000'],
  hash: ['HSET <> f 1 g 2'],
  set: ['SADD <> a b c'],
  zset: ['ZADD <> 1 a 2 b 3 c'],
  list: ['RPUSH <> 1 2 3'],
  sketch: ['PFADD <> a'],
  stream: ['XADD <> 1-1 f v', 'XGROUP CREATE <> g 0'],
  json: ['JSON.SET <> $ [1,2]'],
  none: [],
};

/** The names before a colon all take the arguments after it. */
const EXAMPLES = `
  GET STRLEN GETDEL GETEX INCR DECR DEL UNLINK TYPE DUMP PERSIST TTL PTTL EXPIRETIME PEXPIRETIME BITCOUNT: <string>
  SET SETNX GETSET APPEND INCRBY DECRBY INCRBYFLOAT GETBIT BITPOS DELIFEQ: <string> 1
  MGET LCS EXISTS TOUCH RENAMENX COPY: <string> <string2>
  GETRANGE SUBSTR SETRANGE SETBIT: <string> 0 1
  SETEX PSETEX: <string> 9000000 v
  SET: <string> v NX
  DELEX DIGEST: <string>
  DELEX: <string> IFEQ 1
  MSETEX: 2 <none> 1 <string> 2 EX 9000
  GETEX: <string> EX 9000
  MSET MSETNX: <none> 1 <string> 2
  EXPIRE PEXPIRE EXPIREAT PEXPIREAT: <string> 8000000000000 XX
  COPY RENAME: <hash> <none>
  RESTORE: <string> 0 payload
  GET INCR LLEN LPOP DUMP TOUCH: <hash>
  OBJECT|ENCODING OBJECT|REFCOUNT OBJECT|IDLETIME OBJECT|FREQ MEMORY|USAGE: <hash>
  BITOP: OR <none> <string> <string2>
  BITFIELD BITFIELD_RO: <string> GET u8 0
  PFADD: <sketch> a
  PFCOUNT PFMERGE: <sketch> <sketch2>
  HSET HMSET HSETNX HINCRBY HINCRBYFLOAT: <hash> f 1
  HGET HMGET HEXISTS HSTRLEN HDEL HSCAN: <hash> 0
  HGETALL HKEYS HVALS HLEN HRANDFIELD: <hash>
  HEXPIRE HPEXPIRE HEXPIREAT HPEXPIREAT: <hash> 9000000000 FIELDS 1 f
  HPERSIST HTTL HPTTL HEXPIRETIME HPEXPIRETIME HGETEX HGETDEL: <hash> FIELDS 1 f
  HSETEX: <hash> FIELDS 1 f v
  SADD SREM SISMEMBER SMISMEMBER SSCAN: <set> 0
  SCARD SMEMBERS SPOP SRANDMEMBER: <set>
  SMOVE: <set> <set2> a
  SINTER SUNION SDIFF: <set> <set2>
  SINTERCARD: 2 <set> <set2>
  SINTERSTORE SUNIONSTORE SDIFFSTORE: <none> <set> <set2>
  ZADD ZINCRBY: <zset> 1 a
  ZREM ZSCORE ZMSCORE ZRANK ZREVRANK ZSCAN GEOPOS GEOHASH: <zset> 0
  ZCARD ZPOPMIN ZPOPMAX ZRANDMEMBER: <zset>
  ZCOUNT ZRANGE ZREVRANGE ZRANGEBYSCORE ZREVRANGEBYSCORE ZREMRANGEBYRANK ZREMRANGEBYSCORE GEODIST: <zset> 0 1
  ZLEXCOUNT ZRANGEBYLEX ZREVRANGEBYLEX ZREMRANGEBYLEX: <zset> [a [a
  ZRANGESTORE: <none> <zset> 0 1
  ZMPOP: 1 <zset> MIN
  BZMPOP: 1 1 <zset> MIN
  BZPOPMIN BZPOPMAX: <zset> 1
  ZINTER ZUNION ZDIFF ZINTERCARD: 2 <zset> <zset2>
  ZINTERSTORE ZUNIONSTORE ZDIFFSTORE: <none> 2 <zset> <zset2>
  GEOADD: <zset> 1 1 a
  GEOSEARCH: <zset> FROMMEMBER a BYRADIUS 1 m
  GEOSEARCHSTORE: <none> <zset> FROMMEMBER a BYRADIUS 1 m
  GEORADIUS GEORADIUS_RO: <zset> 1 1 1 m
  GEORADIUSBYMEMBER GEORADIUSBYMEMBER_RO: <zset> a 1 m
  LPUSH RPUSH LPUSHX RPUSHX LINDEX LPOS BLPOP BRPOP: <list> 1
  LPOP RPOP LLEN SORT SORT_RO: <list>
  SORT: <list> STORE <none>
  LRANGE LSET LREM LTRIM: <list> 0 9
  LINSERT: <list> BEFORE 9 x
  LMPOP: 1 <list> LEFT
  BLMPOP: 1 1 <list> LEFT
  LMOVE: <list> <list2> LEFT LEFT
  BLMOVE: <list> <list2> LEFT LEFT 1
  RPOPLPUSH: <list> <list2>
  BRPOPLPUSH: <list> <list2> 1
  XADD: <stream> * f v
  XLEN XINFO|STREAM XINFO|GROUPS: <stream>
  XRANGE XREVRANGE: <stream> - +
  XREAD: STREAMS <stream> 0
  XREAD: BLOCK 1 STREAMS <stream> $
  XREADGROUP: GROUP g c STREAMS <stream> 0
  XTRIM: <stream> MAXLEN 9
  XDEL XSETID: <stream> 9-9
  XPENDING XINFO|CONSUMERS XGROUP|DESTROY: <stream> g
  XACK XGROUP|CREATE XGROUP|SETID XGROUP|CREATECONSUMER XGROUP|DELCONSUMER: <stream> g 0
  XCLAIM XAUTOCLAIM: <stream> g c 0 0
  XDELEX: <stream> IDS 1 9-9
  XACKDEL: <stream> g IDS 1 9-9
  JSON.GET JSON.MGET JSON.TYPE JSON.RESP JSON.STRLEN JSON.ARRLEN JSON.OBJLEN JSON.OBJKEYS JSON.DEBUG|MEMORY: <json> $
  JSON.DEL JSON.FORGET JSON.CLEAR JSON.TOGGLE JSON.ARRPOP: <json> $[0]
  JSON.SET JSON.MSET JSON.MERGE JSON.NUMINCRBY JSON.NUMMULTBY JSON.NUMPOWBY: <json> $[0] 2
  JSON.ARRAPPEND JSON.ARRINDEX JSON.ARRINSERT JSON.ARRTRIM: <json> $ 0 1
  JSON.STRAPPEND: <json> $ "a"
`;

export const KEY_COMMANDS: readonly { readonly name: string; readonly line: string }[] = EXAMPLES.trim()
  .split('\n')
  .flatMap((row) => {
    const [names = '', args] = row.trim().split(': ');
    return names.split(' ').map((name) => ({ name: name.toLowerCase(), line: `${name.replace('|', ' ')} ${args}` }));
  });
