import { expect, test } from 'vitest';
import { COMMAND_TABLE } from '../world/command-table.ts';
import { RandomStream } from '../world/random.ts';
import { CommandDraw, FAMILIES } from './commands.ts';

test('the serial replay draws every command that a consistent database runs on keys', () => {
  const drawn = new Set();
  for (const family of Object.keys(FAMILIES)) {
    const draw = new CommandDraw(new RandomStream(1, 0, 0), family, () => 0);
    for (let i = 0; i < 1500; i++) {
      const command = (i % 10 === 0 && draw.blocking()) || (i % 10 === 1 ? draw.script() : draw.plain());
      const { name, spec } = COMMAND_TABLE.resolve(command.map((word) => Buffer.from(word)));
      if (spec === undefined) expect.fail(`${command} is malformed`);
      drawn.add(name);
      for (const [, called] of String(command[1]).matchAll(/redis\.call\('(\w+)'/g)) drawn.add(called.toLowerCase());
    }
  }
  const missing = COMMAND_TABLE.specs
    .flatMap((spec) => spec.subcommands?.map((each) => ({ ...each, name: `${spec.name}|${each.name}` })) ?? spec)
    .filter(
      ({ name, group, handler, usesAllKeys }) =>
        (handler === undefined || usesAllKeys) && group !== 'kvd' && !drawn.has(name),
    );
  expect(missing.map(({ name }) => name)).toEqual([]);
});
