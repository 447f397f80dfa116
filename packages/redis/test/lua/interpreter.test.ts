/** The limits and the sandbox. That results are those of Redis is tested in test/integration/differential-scripts.test.ts. */
import { beforeEach, describe, expect, test } from 'vitest';
import { Interpreter } from '../../src/lua/interpreter.ts';
import { LimitExceeded } from '../../src/lua/machine.ts';
import type { ScriptHost } from '../../src/lua/redis-library.ts';
import { sha1Hex } from '../../src/lua/system.ts';

const MEBIBYTE = 1024 * 1024;
const HOST: ScriptHost = { call: () => 1, isPermitted: () => true, log: () => {}, monotonicMs: () => 1500 };

let interpreter: Interpreter;
beforeEach(() => {
  interpreter = new Interpreter({ steps: 2_000_000, memoryBytes: 4 * MEBIBYTE, redisVersion: '7.4.0' });
});

function run(script: string, { host = HOST, seed = 1, user = '' } = {}): string {
  const body = Buffer.from(script, 'latin1');
  const reply = interpreter.run({ digest: sha1Hex(body), body }, { user, keys: [], args: [], protocol: 2, seed, host });
  return reply.toString('latin1').trimEnd();
}

function limitOf(script: string): string {
  try {
    return `none: ${run(script).slice(0, 100)}`;
  } catch (error) {
    if (error instanceof LimitExceeded) return error.limit;
    throw error;
  }
}

const FOREVER = 'local function forever() while true do end end';
const DOUBLING = 'local t = {} for i = 1, 15 do t = {t, t, t, t, t, t} end';

describe('the limit on steps ends', () => {
  test.each([
    ['a loop', 'while true do end'],
    ['a loop around pcall', `${FOREVER} while true do pcall(forever) end`],
    ['an error handler', `${FOREVER} xpcall(error, forever)`],
    ['coroutines', `${FOREVER} while true do coroutine.resume(coroutine.create(forever)) end`],
    ['a reader of load', `${FOREVER} load(forever)`],
    ['tail calls', 'local function again() return again() end again()'],
    ['one pattern match', "return ('a'):rep(200):find(('.-'):rep(20) .. 'b')"],
    ['the repetition of nothing', "return (''):rep(2e9)"],
    ['commands', "while true do redis.pcall('ping') end"],
    ['copies of a long string', "local s = ('a'):rep(1e5) for i = 1, 1000 do local _ = s .. i end"],
    ['a result that repeats its tables', `${DOUBLING} return t`],
    ['a result with two cycles', 'local t = {} t[1], t[2] = t, t return t'],
    ['cjson.encode of repeated tables', `${DOUBLING} return pcall(cjson.encode, t)`],
    ['cmsgpack.pack of cycles', 'local t = {} for i = 1, 9 do t[i] = t end return pcall(cmsgpack.pack, t)'],
  ])('%s, and the next script runs', (_, script) => {
    expect(limitOf(script)).toBe('steps');
    expect(run('return 1')).toBe(':1');
  });

  test('no script for the steps of earlier ones', () => {
    for (let i = 0; i < 10; i++) expect(run('for i = 1, 500000 do end return 1')).toBe(':1');
  });
});

describe('the limit on memory ends', () => {
  const MANY = "local s, t = ('a'):rep(1e5), {} for i = 1, 1000 do t[i] = s end";

  beforeEach(() => {
    interpreter = new Interpreter({ steps: 2e9, memoryBytes: 4 * MEBIBYTE, redisVersion: '7.4.0' });
  });

  test.each([
    [
      'a growing string inside pcall',
      "while true do pcall(function() local s = 'a' while true do s = s .. s end end) end",
    ],
    ['a growing table', 'local t = {} for i = 1, 1e9 do t[i] = i end'],
    ['a result', `${MANY} return t`],
    ['JSON', `${MANY} return pcall(cjson.encode, t)`],
    ['the arguments of a command', `${MANY} return redis.pcall('rpush', unpack(t))`],
  ])('%s, and the next script runs', (_, script) => {
    expect(limitOf(script)).toBe('memory');
    expect(run('return 1')).toBe(':1');
  });

  test('no script for the compiled code of earlier ones, of which only a bounded amount is kept', () => {
    const padding = 'x'.repeat(500_000);
    for (let i = 0; i < 100; i++) expect(run(`return #'${i % 10}${padding}${1000 + i}'`)).toBe(':500005');
    expect(interpreter.usedBytes).toBeLessThan(32 * MEBIBYTE);
  });
});

test('a pattern that overflows the native stack ends its script only', () => {
  expect(limitOf("return ('a'):rep(1e5):find(('a?'):rep(1e5))")).toBe('stack');
  expect(run('return 1')).toBe(':1');
});

test('a result with a cycle ends in an error element', () => {
  expect(run('local t = {} t[1] = t return t')).toBe(`${'*1\r\n'.repeat(1000)}-ERR reached lua stack limit`);
});

test.each([
  ["redis.call('x')"],
  ["pcall(redis.call, 'x') return 'caught'"],
  ["while true do pcall(redis.call, 'x') end"],
  ["pcall(redis.call, 'x') while true do end"],
])('an exception of the host cannot be caught by: %s', (script) => {
  let calls = 0;
  const call = (): never => {
    throw new Error(`failure ${++calls}`);
  };
  expect(() => run(script, { host: { ...HOST, call } })).toThrow('failure 1');
  expect(calls).toBe(1);
});

describe('the sandbox', () => {
  test.each([
    "rawset(_G, 'x', 1)",
    "rawset(redis, 'call', 1)",
    'setmetatable(string, {})',
    'table.insert(math, 1)',
    "getmetatable('').__index.len = 1",
    "getmetatable('').__index = {}",
    'getfenv(0).x = 1',
    'getfenv(type).x = 1',
    'select(2, pairs(_G)).x = 1',
    "select(2, next(getmetatable(''))).x = 1",
    "rawget(_G, 'redis').x = 1",
  ])('refuses %s', (script) => {
    expect(run(script)).toContain('Attempt to modify a readonly table');
  });

  test.each(['io', 'debug', 'package', 'newproxy', 'dofile'])('has no %s', (name) => {
    expect(run(`return ${name}`)).toContain(`nonexistent global variable '${name}'`);
  });

  test('loads no bytecode', () => {
    const dumped = 'local code = string.dump(function() end)';
    expect(run(`${dumped} return select(2, loadstring(code))`)).toContain('binary chunk');
    expect(run(`${dumped} local t = {code} return select(2, load(function() return table.remove(t) end))`)).toContain(
      'binary chunk',
    );
    expect(run('\x1bLuaQ')).toContain('binary chunk');
  });

  test('lets no script leave anything for the next', () => {
    const probe = `local found = {type(redis), loadstring('return type(redis)')(), cjson.encode(1234), #KEYS, math.random(1e9)}
      local setfenv = setfenv
      cjson.encode_number_precision(1) KEYS[1] = 'k' math.randomseed(5) setfenv(0, {}) setfenv(1, {})
      return found`;
    const first = run(probe);
    expect(first).toContain('1234');
    expect(run(probe)).toBe(first);
    expect(run(probe, { seed: 2 })).not.toBe(first);
  });

  test('collects garbage again after a script has stopped that', () => {
    run("collectgarbage('stop')");
    interpreter.compile({ digest: 'other', body: Buffer.from('return') }, '');
    for (let i = 0; i < 40; i++)
      run("local s = ('a'):rep(2e4) for i = 1, 20 do local _ = s .. math.random() end", { seed: i });
    expect(interpreter.usedBytes).toBeLessThan(2 * MEBIBYTE);
  });
});

test('long strings that differ in a few bytes take steps in proportion to their number', () => {
  const jobs = Array.from({ length: 1000 }, (_, i) => `${'x'.repeat(590)}${1000 + i}xxxxxx`);
  expect(run("return #redis.call('zrange')", { host: { ...HOST, call: () => jobs } })).toBe(':1000');
});

test.each([
  ['tostring(cjson.null)', 'userdata: (nil)'],
  ['tostring(os.clock())', '1.5'],
  ['type(os.execute)', 'nil'],
  ['{double = 0.1}', '0.1'],
  ['{double = 2^62}', '4611686018427387904'],
  ['{double = 0.00001234}', '1.234e-5'],
])('%s is %s, as in Redis 7.4', (expression, text) => {
  expect(run(`return ${expression}`)).toBe(`$${text.length}\r\n${text}`);
});

describe('known bugs of Lua 5.1.5', () => {
  test.each(['0, 2^31 - 1', '-2^31, -1', '-2^31, 2^31 - 1'])('unpack refuses the range %s', (range) => {
    expect(run(`return unpack({}, ${range})`)).toContain('too many results to unpack');
  });

  test('a vararg function with many parameters stays within its stack', () => {
    const names = Array.from({ length: 150 }, (_, i) => `p${i}`);
    const script = `local function f(${names}, ...) return select('#', ...) + 1 end
      local sum = 0
      for i = 1, 100 do sum = sum + coroutine.wrap(f)() collectgarbage() end
      return sum`;
    expect(run(script)).toBe(':100');
  });

  // Lua's parser calls a reader again after an empty source, while the name of the chunk can still be collected.
  test('no reader of load runs during parsing', () => {
    expect(run('local calls = 0 load(function() calls = calls + 1 end) return calls')).toBe(':1');
  });

  test.each(['nil', 'true', '1', 'type', 'cjson.null', 'coroutine.create(function() end)'])(
    'the type of %s has no metatable, and gets none',
    (value) => {
      expect(run(`pcall(setmetatable, ${value}, {}) return getmetatable(${value})`)).toBe('$-1');
    },
  );
});

describe('users', () => {
  const fill = (user: string): string => run(`return #'${'x'.repeat(200_000)}'`, { user });
  const heapKib = (user: string): number => Number(run('collectgarbage() return gcinfo()', { user }).slice(1));

  test('share no heap, and keep theirs when a script of another is ended', () => {
    fill('ann');
    expect(heapKib('bob')).toBeLessThan(100);
    expect(() => run('while true do end', { user: 'bob' })).toThrow(LimitExceeded);
    expect(heapKib('ann')).toBeGreaterThan(200);
  });

  test('lose their machine when too many others have run scripts since', () => {
    fill('ann');
    for (let i = 0; i < 64; i++) run('return 1', { user: `user${i}` });
    expect(heapKib('ann')).toBeLessThan(100);
  });
});

test.each(['for i = 1, 3e6 do end', "for i = 1, 5000 do redis.call('ping') end"])(
  'the node can send heartbeats during: %s',
  (script) => {
    let calls = 0;
    interpreter = new Interpreter({ steps: 1e7, memoryBytes: MEBIBYTE, redisVersion: '7.4.0', onBusy: () => calls++ });
    run('return 1');
    expect(calls).toBe(1);
    calls = 0;
    run(script);
    expect(calls).toBeGreaterThan(1);
  },
);

test('joining 5000 UUIDs with .. takes a fifth of the default limit on steps', () => {
  interpreter = new Interpreter({ steps: 100_000_000, memoryBytes: 4 * MEBIBYTE, redisVersion: '7.4.0' });
  expect(run("local s = '' for i = 1, 5000 do s = s .. ('%036d'):format(i) .. ',' end return #s")).toBe(':185000');
});

test.each([0, 29, 70, 75, 80, 85, 200])('long strings that differ only at byte %i do not collide', (at) => {
  const parts = `local t, a, b = {}, ('x'):rep(${at}), ('x'):rep(${200 - at})`;
  expect(run(`${parts} for i = 1001, 4000 do t[i - 1000] = a .. i .. b end return #t`)).toBe(':3000');
});
