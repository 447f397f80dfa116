/** Scripts whose replies must be those of Redis, byte for byte. Each runs with the key `{k}` and may use `{k}1` to `{k}9`. */

const lines = (text: string): readonly string[] => text.trim().split('\n');
const lua = (parts: TemplateStringsArray): readonly string[] => lines(String.raw(parts));
const returning = (parts: TemplateStringsArray): readonly string[] => lua(parts).map((each) => `return ${each}`);

const RESULTS = returning`
nil
1, 2
{3.99, -3.99, -0.5, 2^53, 2^62, 2^63, -2^63, 1e300, 1/0, 0/0}
{true, false, 'a\0b', '', {}, {{1}, {}}}
{1, nil, 3}
{1, function() end, cjson.null, coroutine.create(function() end), 2}
{a = 1, [2] = 2}
{ok = 'two\r\nlines\0 cut'}
{ok = '\255\254'}
{err = 'MINE went\nwrong\r\n'}
{err = ''}
{err = 1, ok = 'status'}
{1, {err = 'inner'}, {ok = 'fine'}}
{big_number = '1234567890123456789012\r\n3'}
{verbatim_string = {format = 'txt', string = 'a\nb'}}
{verbatim_string = {format = 'txt'}}
{map = {a = 1, b = {map = {[1] = false}}}}
{set = {a = true, b = 0, [3] = true}}
setmetatable({}, {__index = function() return 1 end})
{redis.error_reply('one'), redis.error_reply('MY words'), redis.error_reply('-MY words\r\n'), redis.error_reply('')}
{redis.error_reply(), redis.error_reply(1), redis.status_reply('a', 'b'), redis.status_reply('PONG')}
{redis.sha1hex(''), redis.sha1hex('\0\255'), redis.sha1hex(12), redis.sha1hex({})}
{redis.LOG_WARNING, redis.REPL_ALL, redis.replicate_commands(), _VERSION}
{KEYS, ARGV, #KEYS, #ARGV}
`;

const CALLS = lua`
redis.setresp(3) return {true, false}
local k = KEYS[1] for i = 1, 4 do redis.call('rpush', k, i) redis.call('rpush', k, 'r') redis.call('linsert', k, 'after', 'r', 'i') redis.call('rpush', k, 's') redis.call('lpush', k, 'l') redis.call('rpoplpush', k, k) if i == 1 then redis.call('del', k) end end return redis.call('lrange', k, 0, -1)
redis.call('set', KEYS[1], 1766750000000) return redis.call('incrby', KEYS[1], 2^52)
redis.call('zadd', KEYS[1], 1766750000000 * 4096 + 7, 'a', 1.5, 'b') return redis.call('zrange', KEYS[1], 0, -1, 'withscores')
redis.call('zadd', KEYS[1], 1.5, 'a') redis.setresp(3) return {redis.call('zscore', KEYS[1], 'a'), redis.call('zrange', KEYS[1], 0, -1, 'withscores')}
redis.call('hset', KEYS[1], 'f', 'v') local two = redis.call('hgetall', KEYS[1]) redis.setresp(3) return {two, redis.call('hgetall', KEYS[1])}
redis.call('sadd', KEYS[1], 'm') local two = redis.call('smembers', KEYS[1]) redis.setresp(3) return {two, redis.call('smembers', KEYS[1])}
local two = {type(redis.call('get', KEYS[1])), type(redis.call('lpop', KEYS[1], 1))} redis.setresp(3) return {two, type(redis.call('get', KEYS[1]))}
redis.call('mset', '{k}1', 'a', '{k}3', 'c') return redis.call('mget', '{k}1', '{k}2', '{k}3')
for i = 1, 50 do redis.call('incr', KEYS[1]) redis.call('hincrby', '{k}1', 'f', 2) end return {redis.call('get', KEYS[1]), redis.call('hget', '{k}1', 'f')}
redis.call('rpush', KEYS[1], 'a', 'b', 'c') redis.call('rpoplpush', KEYS[1], '{k}1') redis.call('rename', KEYS[1], '{k}2') return {redis.call('exists', KEYS[1], '{k}1', '{k}2'), redis.call('type', '{k}2'), redis.call('lrange', '{k}2', 0, -1)}
redis.call('set', KEYS[1], 'v', 'px', 100000) return {redis.call('ttl', KEYS[1]), redis.call('set', KEYS[1], 'w', 'nx'), redis.call('del', KEYS[1]), redis.call('pttl', KEYS[1])}
return {redis.call('ping'), redis.call('PING', 'x'), #redis.call('time'), redis.call('select', 0)}
redis.call('set', KEYS[1], 'text') return {redis.pcall('incr', KEYS[1]), redis.pcall('lpush', KEYS[1], 'a').err}
redis.call('set', KEYS[1], 'text') return {pcall(redis.call, 'incr', KEYS[1])}
redis.call('set', KEYS[1], 'text') return {xpcall(function() redis.call('incr', KEYS[1]) end, function(e) return e.err end)}
return coroutine.wrap(function() coroutine.yield(redis.call('incr', KEYS[1])) end)()
return {redis.acl_check_cmd('get', 'a'), pcall(redis.acl_check_cmd, 'nothing')}
`;

const ERRORS = [
  '\n\nredis.call("set", KEYS[1], "kept")\nredis.call("incr", KEYS[1])',
  '#!lua\nerror("on line two")',
  '#!lua flags=no-writes,allow-stale\nreturn redis.call("set", KEYS[1], 1)',
  '#!lua flags=\nreturn 1',
  '#!lua flags=odd\nreturn 1',
  '#!lua name=x\nreturn 1',
  '#!python\nreturn 1',
  '#!lua',
  '',
  ...lua`
return (
return 'unfinished
error('plain')
error('no place', 0)
error({err = 'MINE as a table'})
error(42)
error()
error(true)
assert(false)
local t = nil; return t.field
return 1 + {}
return #5
return undefined
defined = 1
redis.call = nil
string.rep = nil
_G.x = 1
getmetatable(_G).__index = {}
return {rawget(_G, 'nothing') == nil, rawget(_G, 'type') == type, rawget(redis, 'call') == redis.call}
local n = 0 for _ in pairs(bit) do n = n + 1 end return n
return io
return debug
return require('os')
return print
redis.call()
redis.call('nothing')
redis.call('get')
redis.call('object')
redis.call('object', 'nothing')
redis.call('object', 'encoding')
redis.call('get', {})
redis.call('get', nil)
redis.call('multi')
redis.call('eval', 'return 1', 0)
return redis.pcall('get', true)
redis.sha1hex()
redis.setresp(4)
redis.setresp()
redis.log(1)
redis.log('a', 'b')
redis.set_repl(9)
local function f() return 1 + f() end return f()
coroutine.yield()
return {loadstring('return 1 + 1')(), select(2, loadstring('return +'))}
local parts = {'return ', '7'} return load(function() return table.remove(parts, 1) end)()
return loadstring('leak = 1')()
`,
];

const STANDARD = returning`
{tostring(10 / 2), tostring(1766750000000), tostring(2^53), tostring(1e15), 0.1 .. '', tostring(1/0)}
string.format('%d %i %5d|%-15d|%015d|%+d|% d|%.15d', 1766750000000, -2^53, -7, 2^40, -2^40, 2^40, 2^40, 2^40)
string.format('%x %X %#x %o %#o %u %20x', 2^40 + 255, 2^40 + 255, 2^40, 2^40, 2^40, -1, -1)
string.format('%d%% %s %5.2f %g %q %c %d', '1766750000000', 2^40, 2^40, 2^40, 'a\n', 65, -0.5)
string.format('%d %d %d %x', 2^31 - 1, 2^31, 2^63, 2^63)
string.format('%d', 'text')
string.format('%d %d', 2^40)
string.format('%y', 2^40)
('%d'):format(2^32)
{tonumber('ffffffffff', 16), tonumber('0x1f', 16), tonumber(' zz ', 36), tostring(tonumber('-1', 2)), tonumber('0xffffffffff'), tonumber('1e3'), tostring(tonumber('2', 2))}
{('abcdef'):sub(2, 2^40), ('abcdef'):sub(-2^40, 2), ('abcdef'):sub(-3), ('abc'):byte(2, 2^40)}
{('a:b:c'):gsub(':', '-'), ('key:12'):match('(%a+):(%d+)'), ('x'):rep(3), ('abc'):find('c', 1, true)}
{math.floor(1766750000000.5), 1766750000000 % 4096, math.fmod(-7, 3), math.max(1, 2^40), math.ceil(-0.5)}
(function() math.randomseed(7) return {math.random(1000), math.random(-5, 5), tostring(math.random())} end)()
math.random(0)
{tostring({}):match('^table: 0x%x+$') ~= nil, tostring(type):match('^function: 0x%x+$') ~= nil}
tostring()
(function() local t = {3, 1, 2} table.sort(t) table.insert(t, 1, 0) return {table.concat(t, ','), unpack(t)} end)()
`;

const CJSON = returning`
cjson.encode({1, 'two', {three = 3}, true, false, cjson.null, {}})
cjson.encode({id = 1, name = 'n', data = {}, opts = {attempts = 0, delay = 1.5}, [7] = 'seven', [0.5] = 1})
cjson.encode({1766750000000, 2^53, 0.1, 1/3, 1e-7, -0.0, 100000000000005, 100000000000015, 12345678901234.5, 1e100})
cjson.encode('"\\/\b\f\n\r\t\0\31\127\128\255')
cjson.encode({[1] = 1, [4] = 4})
cjson.encode({[1] = 1, [40] = 4})
cjson.encode({[2^40] = 1})
cjson.encode({[true] = 1})
cjson.encode(type)
cjson.encode(1/0)
cjson.encode()
cjson.encode(nil)
(function() local t = {} t[1] = t return cjson.encode(t) end)()
(function() local c = cjson.new() c.encode_number_precision(3) c.encode_sparse_array(true) c.encode_invalid_numbers('null') return {c.encode({1234, 0.5, 2.5e-9, 1/0, {[40] = 1}}), cjson.encode(1234)} end)()
(function() local c = cjson.new() c.decode_invalid_numbers(false) return {select(2, pcall(c.decode, '01')), select(2, pcall(c.decode, 'inf'))} end)()
{{cjson.encode_sparse_array()}, cjson.encode_max_depth(), cjson.decode_invalid_numbers(), cjson.encode_invalid_numbers()}
cjson.encode_number_precision(15)
cjson.encode_keep_buffer('maybe')
cjson.decode(' [1, -2.5e1, "a", true, false, null, [], {}] ')
cjson.encode(cjson.decode('{"b": 1, "a": {"c": [null]}, "b": 2, "": 0}'))
cjson.decode('"\\u00e9\\u20ac\\ud83d\\ude00\\u0000\\/\\n\255\t"')
cjson.decode('null') == cjson.null
{tostring(cjson.null), tostring(cjson.decode('[null]')[1]), type(cjson.null)}
(function() local t = {} for i = 1, 20 do t[('k'):rep(40) .. i .. 'end'] = i end return cjson.encode(t) end)()
table.concat(cjson.decode('[0x10, +1, 007, 1., -inf, Infinity, 1e999, 9007199254740993]'), ' ')
cjson.decode(12)
cjson.decode({})
cjson.decode(string.rep('[', 1001))
`;

const BAD_JSON = lua`
[1,]
[1 2]
{"a" 1}
{"a":1,}
{1:2}
{"a":1]
"open
"\\x"
"\\u12"
"\\ud83d"
"\\ude00"
tru
-
.5
1 1
1e
[\0]
 [1]\0 ignored
nul
`.map((text) => `return cjson.decode('${text}')`);

const CMSGPACK = returning`
cmsgpack.pack(0, 127, 128, 255, 256, 65535, 65536, 2^32 - 1, 2^32, 1766750000000, 2^53, 2^62)
cmsgpack.pack(-1, -32, -33, -128, -129, -32768, -32769, -2^31, -2^31 - 1, -2^63)
cmsgpack.pack(0.5, 0.1, 1/0, -1/0, 1e300, 2^64, -0.0)
cmsgpack.pack(nil, true, false, type, cjson.null, '', {}, {1, {2}}, {a = 1, b = {c = 2}}, {[1] = 1, [3] = 3}, {[0] = 1})
(function() local all = {} for i, n in ipairs({31, 32, 255, 256, 65535, 65536}) do all[i] = cmsgpack.pack(('x'):rep(n)):sub(1, 6) end return all end)()
(function() local a, m = {}, {} for i = 1, 16 do a[i] = i m['k' .. i] = i end return cmsgpack.pack(a, m) end)()
(function() local t = {} t[1] = t return cmsgpack.pack(t) end)()
cmsgpack.pack()
{cmsgpack.unpack(cmsgpack.pack(200, -200, 70000, -70000, 1766750000000, -2^40, 'text', {1, {2}}, true))}
tostring(cmsgpack.unpack('\207\255\255\255\255\255\255\255\255'))
cjson.encode({cmsgpack.unpack('\130\161a\203\63\185\153\153\153\153\153\154\161b\147\1\192\3\202\63\0\0\0\222\0\1\161k\220\0\1\217\1v')})
#cmsgpack.unpack('\148\1\192\3\4')
{cmsgpack.unpack('')}
cmsgpack.unpack('\146\1')
cmsgpack.unpack('\221\255\255\255\255')
cmsgpack.unpack('\196\1a')
cmsgpack.unpack('\129\192\1')
{{cmsgpack.unpack_one('\1\2\3')}, {cmsgpack.unpack_one('\1\2\3', 2)}, {cmsgpack.unpack_limit('\1\2\3', 2)}, {cmsgpack.unpack_limit('\1\2\3', 0, 1)}}
cmsgpack.unpack_one('\1', 2)
cmsgpack.unpack_limit('\1', -1)
`;

const STRUCT = returning`
struct.pack('bBhHiIlLT', -1, 255, -2, 65535, -3, 2^32 - 1, -2^40, 2^63, 1766750000000)
struct.pack('>hi3I8i12 <d >f', 258, -2, 2^53, -1, 0.1, 0.5)
struct.pack('!bdbi!2bixc2c0s', 1, 2, 3, 4, 5, 6, 'abc', 'def', 'g')
{struct.unpack('bBhHiIlL', ('\254'):rep(22) .. '\1\2\3\4\5\6\0\0')}
{struct.unpack('>Bc0sxi3c2', '\2abcd\0-\255\255\254yz')}
{struct.unpack('>d<f', struct.pack('>d<f', 1766750000000, 3))}
{struct.unpack('Lc0', struct.pack('Lc0', 3, 'abc'))}
{struct.unpack('!4bi', 'xx\1...\2\0\0\0', 3)}
{struct.size('bhilTfdxc5'), struct.size('!bd'), struct.size('!4bd'), struct.size('')}
struct.size('s')
struct.size('c0')
struct.pack('i')
struct.pack('c3', 'a')
struct.pack('i33', 1)
struct.pack('!3i', 1)
struct.pack('?', 1)
struct.unpack('i', 'abc')
struct.unpack('s', 'abc')
struct.unpack('c0', 'abc')
struct.unpack('b', 'a', 0)
struct.unpack('b', 'a', -1)
`;

const BIT = returning`
{bit.tobit(2^32 + 5), bit.tobit(2^31), bit.tobit(1.5), bit.tobit(2.5), bit.tobit(-1.5), bit.tobit(1766750000000), bit.tobit('12'), bit.tobit(2^60)}
{bit.band(1766750000000, 0xfff), bit.bor(1, 2, 4), bit.bxor(5, 3, 1), bit.bnot(0), bit.bswap(0x12345678)}
{bit.lshift(1, 31), bit.lshift(1, 33), bit.rshift(-1, 0), bit.rshift(-1, 1), bit.arshift(-8, 1), bit.rol(0x80000001, 1), bit.ror(1, 1), bit.rol(5, 0)}
{bit.tohex(255), bit.tohex(-1, 4), bit.tohex(0xabc, -3), bit.tohex(1, 20), bit.tohex(1, 0)}
bit.band()
bit.bor(1, 'x')
bit.lshift(1)
`;

export const SCRIPT_CASES: Readonly<Record<string, readonly string[]>> = {
  results: RESULTS,
  'calls of commands': CALLS,
  errors: ERRORS,
  'the standard libraries': STANDARD,
  cjson: [...CJSON, ...BAD_JSON],
  cmsgpack: CMSGPACK,
  struct: STRUCT,
  bit: BIT,
};

/** Redis 7.0 replies to these in another way. */
export const CASES_OF_74: readonly string[] = lua`
return {{double = 0.1}, {double = 3}, {double = 1e21}, {double = -1/0}, {double = '1'}}
local all = {} for i, n in ipairs({0.1, 1/3, -0.0, 1e15, 1e17, 2^53 + 2, 2^63, 1e-5, 1e300, 1/0, -1/0, 123456.789}) do all[i] = redis.call('echo', n) end return all
return os.time()
redis.log(9, 'b')
local all = {} for e = -12, 21 do all[#all + 1] = redis.call('echo', tonumber('1.25e' .. e)) end return all
return {type(os.clock()), next(os), (pcall(function() os.clock = 1 end))}
redis.set_repl()
return {redis.call('wait', 1, 0), redis.call('waitaof', 0, 1, 0), redis.pcall('wait', 'x', 0)}
return {redis.call('blpop', KEYS[1], 0), redis.call('xread', 'block', 0, 'streams', KEYS[1], '$')}
redis.call('xadd', KEYS[1], '1-1', 'f', 'v') return redis.call('xread', 'streams', KEYS[1], '+')
return {select(2, pcall(unpack, {}, 0, 2^31 - 1)), type(unpack({}, -2^31, -2^31)), bit.tohex(1, -2^31)}
`;
