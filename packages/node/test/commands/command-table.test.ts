import { describe, expect, test } from 'vitest';
import { globMatches } from '../../../redis/src/arguments/glob.ts';
import { encodeReply } from '../../../redis/src/resp/encoder.ts';
import documented from '../../src/commands/docs.json' with { type: 'json' };
import { commandDocs } from '../../src/commands/docs.ts';
import { HashedCommandTable } from '../../src/database/command-lookup.ts';
import { arityFits, takesKeys } from '../../src/database/command-traits.ts';
import type { CommandSpec } from '../../src/database/database.ts';
import { keySpecsOf } from '../../src/database/rights/key-specs.ts';
import { Session } from '../../src/sessions/session.ts';
import { execute } from '../execute.ts';
import { COMMAND_TABLE } from '../../../../test/simulation/world/command-table.ts';
import { MemoryServices } from '../fakes/memory-services.ts';

const services = new MemoryServices();

function wire(words: string, protocol: 2 | 3 = 2): string {
  let text = '';
  execute(
    services,
    new Session(),
    words.split(' ').map((word) => Buffer.from(word)),
    (value) => {
      text = encodeReply(value, protocol).toString('latin1').replaceAll('\r\n', ' ').trimEnd();
    },
  );
  return text;
}

function everyRow(): readonly CommandSpec[] {
  return COMMAND_TABLE.specs.flatMap((spec) => [spec, ...(spec.subcommands ?? [])]);
}

/** Each kind of database has its own way for the commands of these groups. */
const ROUTED = new Set(['scripting', 'kvd']);

describe('specs', () => {
  test('each can be run or has subcommands', () => {
    for (const spec of everyRow()) {
      expect(spec.name).toBe(spec.name.toLowerCase());
      expect(spec.name.length).toBeLessThanOrEqual(32);
      expect(
        spec.handler ??
          spec.subcommands ??
          spec.run ??
          spec.operation ??
          (ROUTED.has(spec.group) || spec.usesAllKeys || undefined),
        spec.name,
      ).toBeDefined();
      expect(spec.flags.includes('readonly') && spec.flags.includes('write'), spec.name).toBe(false);
    }
  });

  test('each is documented, and nothing else is', () => {
    const names = COMMAND_TABLE.specs.flatMap(({ name, subcommands = [] }) => [
      name,
      ...subcommands.filter((sub) => sub.name !== 'help').map((sub) => `${name}|${sub.name}`),
    ]);
    expect(Object.keys(documented).toSorted()).toEqual(names.toSorted());
    expect(() => commandDocs('nosuch')).toThrow('docs.json');
  });

  test('a spec with keys says what it does with them, and reads or writes', () => {
    for (const spec of everyRow().filter(({ firstKey }) => firstKey !== undefined)) {
      expect(spec.keyFlags?.length, spec.name).toBeGreaterThan(0);
      const isAboutKeys = spec.flags.includes('readonly') || spec.flags.includes('write');
      expect(isAboutKeys || spec.group === 'transactions', spec.name).toBe(true);
    }
  });

  test("each of Redis's commands with keys has a key specification", () => {
    for (const spec of everyRow().filter((each) => takesKeys(each) && each.group !== 'kvd'))
      expect(keySpecsOf(spec), spec.name).not.toEqual([]);
    expect(wire('COMMAND INFO lmpop')).toContain(
      '$5 index :1 $9 find_keys *4 $4 type $6 keynum $4 spec *6 $9 keynumidx :0 $8 firstkey :1 $7 keystep :1',
    );
  });

  test('what may run on this node alone only reads', () => {
    for (const spec of everyRow().filter(({ local }) => local)) expect(spec.flags, spec.name).toContain('readonly');
  });

  test('no name is given twice', () => {
    const [spec] = COMMAND_TABLE.specs as [CommandSpec];
    expect(() => new HashedCommandTable(() => [spec, spec])).toThrow('two commands');
  });

  test('every command answers too few words with its arity error', () => {
    for (const spec of COMMAND_TABLE.specs) {
      const least = Math.abs(spec.arity);
      if (least < 2) continue;
      const words = [spec.name, ...new Array(least - 2).fill('x')].join(' ');
      expect(arityFits(spec, least - 1)).toBe(false);
      if (spec.subcommands === undefined || least === 2) {
        expect(wire(words)).toBe(`-ERR wrong number of arguments for '${spec.name}' command`);
      }
    }
  });
});

// As redis-server 7.0.15 answers.
const GET_2 =
  '*10 $3 get :2 *2 +readonly +fast :1 :1 :1 *3 +@read +@string +@fast *0 *1 *6 $5 flags *2 +RO +access $12 begin_search *4 $4 type $5 index $4 spec *2 $5 index :1 $9 find_keys *4 $4 type $5 range $4 spec *6 $7 lastkey :0 $7 keystep :1 $5 limit :0 *0';
const GET_3 =
  '*10 $3 get :2 ~2 +readonly +fast :1 :1 :1 ~3 +@read +@string +@fast ~0 ~1 %3 $5 flags ~2 +RO +access $12 begin_search %2 $4 type $5 index $4 spec %1 $5 index :1 $9 find_keys %2 $4 type $5 range $4 spec %3 $7 lastkey :0 $7 keystep :1 $5 limit :0 ~0';

describe('COMMAND, in the bytes of Redis', () => {
  test.each([
    ['COMMAND INFO get', `*1 ${GET_2}`],
    ['COMMAND INFO nosuch', '*1 $-1'],
    [
      'COMMAND INFO client|id',
      '*1 *10 $9 client|id :2 *3 +noscript +loading +stale :0 :0 :0 *2 +@slow +@connection *0 *0 *0',
    ],
    [
      'COMMAND DOCS ping',
      '*2 $4 ping *10 $7 summary $28 Check that this node replies $5 since $5 1.0.0 $5 group $10 connection $10 complexity $4 O(1) $9 arguments *1 *6 $4 name $7 message $4 type $6 string $5 flags *1 +optional',
    ],
    ['COMMAND DOCS nosuch', '*0'],
    ['COMMAND GETKEYS mset a b c d', '*2 $1 a $1 c'],
    ['COMMAND GETKEYS kvd.with r 1 get k', '*1 $1 k'],
    ['COMMAND GETKEYS nosuch a', '-ERR Invalid command specified'],
    ['COMMAND GETKEYS ping', "-ERR wrong number of arguments for 'command|getkeys' command"],
    ['COMMAND GETKEYS echo a', '-ERR The command has no key arguments'],
    ['COMMAND GETKEYS get a b', '-ERR Invalid number of arguments specified for command'],
    ['COMMAND GETKEYSANDFLAGS zunionstore a 1 b', '*2 *2 $1 a *2 +OW +update *2 $1 b *2 +RO +access'],
    ['COMMAND GETKEYSANDFLAGS zmpop 1 a min', '*1 *2 $1 a *3 +RW +access +delete'],
    ['COMMAND GETKEYSANDFLAGS sort a store b', '*2 *2 $1 a *2 +RO +access *2 $1 b *2 +OW +update'],
    ['COMMAND GETKEYSANDFLAGS get a', '*1 *2 $1 a *2 +RO +access'],
    ['COMMAND LIST FILTERBY PATTERN mge*', '*1 $4 mget'],
    ['COMMAND LIST FILTERBY MODULE x', '*0'],
    ['COMMAND LIST FILTERBY x y', '-ERR syntax error'],
    ['COMMAND LIST x', '-ERR syntax error'],
    ['COMMAND nosuch', "-ERR unknown subcommand 'nosuch'. Try COMMAND HELP."],
  ])('%s', (words, reply) => {
    expect(wire(words)).toBe(reply);
  });

  test('in RESP3 sets and maps are what they are', () => {
    expect(wire('COMMAND INFO get', 3)).toBe(`*1 ${GET_3}`);
    expect(wire('COMMAND INFO nosuch', 3)).toBe('*1 _');
    expect(wire('COMMAND DOCS get', 3)).toMatch(
      /^%1 \$3 get %5 \$7 summary .* \*1 %3 \$4 name \$3 key \$4 type \$3 key \$14 key_spec_index :0$/,
    );
  });

  test('COUNT, LIST and COMMAND agree', () => {
    expect(wire('COMMAND COUNT')).toBe(`:${COMMAND_TABLE.specs.length}`);
    expect(wire('COMMAND LIST')).toMatch(new RegExp(`^\\*${everyRow().length} \\$3 acl \\$8 acl\\|list `));
    expect(wire('COMMAND')).toBe(wire('COMMAND INFO'));
    expect(wire('COMMAND LIST FILTERBY ACLCAT string')).toMatch(/^\*31 \$6 append .* \$6 strlen \$6 substr$/);
  });

  test('INFO knows no subcommand of a subcommand', () => {
    expect(wire('COMMAND INFO config|get|key')).toBe('*1 $-1');
  });

  test('HELP lists the subcommands', () => {
    expect(wire('CLIENT HELP')).toMatch(/^\*39 \+CLIENT has these subcommands:/);
    expect(wire('CLUSTER HELP')).toContain('+KEYSLOT <key>');
  });
});

test.each([
  ['*', '', true],
  ['a*c', 'abbc', true],
  ['a*c', 'abb', false],
  ['a?c', 'abc', true],
  ['[a-c]x', 'bx', true],
  ['[^a-c]x', 'bx', false],
  ['[c-a]x', 'bx', true],
  ['\\*', '*', true],
  ['\\*', 'a', false],
  ['[ab', 'a', true],
  // What is escaped begins no range.
  ['[a\\]-z]', 'x', false],
  ['[a\\]-z]', '-', true],
  ['a**b', 'ab', true],
  ['', 'a', false],
  [`${'a*'.repeat(30)}b`, 'a'.repeat(5000), false],
])('the pattern %s and %.10s', (pattern, text, isMatch) => {
  expect(globMatches(pattern, text)).toBe(isMatch);
});
