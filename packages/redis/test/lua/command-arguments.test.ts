import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Interpreter } from '../../src/lua/interpreter.ts';
import { sha1Hex } from '../../src/lua/system.ts';

const interpreter = new Interpreter({ steps: 100_000_000, memoryBytes: 2 ** 24, redisVersion: '7.4.0' });

/** The commands that the script has called. */
function commandsOf(script: string, args: readonly Buffer[] = []): (readonly Buffer[])[] {
  const [body, commands] = [Buffer.from(script), []];
  const host = { call: (command) => commands.push(command), isPermitted: () => true, log() {}, monotonicMs: () => 0 };
  interpreter.run({ digest: sha1Hex(body), body }, { user: '', keys: [], args, protocol: 2, seed: 1, host });
  return commands;
}

test('a command gets the bytes of its strings, and keeps them while others follow', async () => {
  const bytes = fc.uint8Array({ maxLength: 200, size: 'max' }).map((each) => Buffer.from(each));
  await fc.assert(
    fc.property(fc.array(bytes, { minLength: 1 }), (args) => {
      const script = "redis.call(unpack(ARGV)) for i = 1, 600 do redis.call('k' .. i) end redis.call(unpack(ARGV))";
      const commands = commandsOf(script, args);
      expect([commands[0], commands.at(-1)]).toEqual([args, args]);
    }),
    { seed: 1, numRuns: 30 },
  );
});

test('a new string in the memory of a collected one is not mistaken for it', () => {
  const commands = commandsOf(
    'for i = 10000, 12999 do redis.call(tostring(i)) if i % 9 == 0 then collectgarbage() end end',
  );
  expect(commands.map(String)).toEqual(Array.from({ length: 3000 }, (_, i) => `${10_000 + i}`));
});

test('a string is converted once for many commands, but is two arguments if a command names it twice', () => {
  const [first, second, third] = commandsOf("redis.call('a', 'k') redis.call('a', 'k') redis.call('a', 'k', 'k')");
  expect(second[1]).toBe(first[1]);
  expect(third.map(String)).toEqual(['a', 'k', 'k']);
  expect(third[2]).not.toBe(third[1]);
});

test('a coroutine passes the arguments on its own stack', () => {
  const commands = commandsOf("coroutine.wrap(function(x) redis.call('in', x, -0, 1.5) end)(7) redis.call('out', '')");
  expect(commands.map((command) => command.map(String))).toEqual([
    ['in', '7', '0', '1.5'],
    ['out', ''],
  ]);
});
