import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { ByteReader, ByteWriter } from '../../src/wire/encoding.ts';
import { ReplicationError } from '../../src/errors.ts';
import { type KeyspaceSettings, settingsField } from '../../src/keyspaces/settings.ts';
import { DATABASES, GENERATION_MAX, KeyspaceTable } from '../../src/keyspaces/table.ts';

const bytes = (text: string): Buffer => Buffer.from(text, 'latin1');
const small = fc.nat(20);

const settings: fc.Arbitrary<KeyspaceSettings> = fc.record(
  {
    n: small,
    r: small,
    w: small,
    pr: small,
    pw: small,
    dw: small,
    timeoutMs: fc.nat(),
    mode: fc.constantFrom('sloppy' as const, 'strict' as const),
    durability: fc.constantFrom('memory' as const, 'os' as const, 'sync' as const),
    rule: fc.constantFrom('siblings' as const, 'lww' as const),
  },
  { requiredKeys: [] },
);

type Step =
  | {
      readonly prefix: string;
      readonly settings: KeyspaceSettings | undefined;
      readonly at: number;
      readonly by: string;
    }
  | { readonly database: number; readonly generation: number };

const step: fc.Arbitrary<Step> = fc.oneof(
  fc.record({
    prefix: fc.constantFrom('', 'a', 'ab', 'abc', 'b:'),
    settings: fc.option(settings, { nil: undefined }),
    at: small,
    by: fc.constantFrom('n1', 'n2', 'n3'),
  }),
  fc.record({ database: fc.nat(DATABASES - 1), generation: fc.nat(5) }),
);

function apply(table: KeyspaceTable, made: Step): KeyspaceTable {
  if ('database' in made) return table.withGeneration(made.database, made.generation);
  const change = { prefix: bytes(made.prefix), hybridTime: made.at, actor: made.by };
  if (made.settings === undefined) return table.withUnset(change);
  return table.withSettings({ ...change, settings: made.settings });
}

const table = fc.array(step, { maxLength: 8 }).map((steps) => steps.reduce(apply, KeyspaceTable.EMPTY));

function set(prefix: string, given: KeyspaceSettings, over = KeyspaceTable.EMPTY, at = 1, by = 'n1'): KeyspaceTable {
  return over.withSettings({ prefix: bytes(prefix), settings: given, hybridTime: at, actor: by });
}

function codeOf(run: () => unknown): string | undefined {
  try {
    run();
    return undefined;
  } catch (error) {
    return error instanceof ReplicationError ? error.code : String(error);
  }
}

describe('the join of tables', () => {
  it('does not depend on order, grouping or repetition', async () => {
    await fc.assert(
      fc.property(table, table, table, (a, b, c) => {
        expect(a.merge(b).equals(b.merge(a))).toBe(true);
        expect(
          a
            .merge(b)
            .merge(c)
            .equals(a.merge(b.merge(c))),
        ).toBe(true);
        expect(a.merge(a.merge(b)).equals(a.merge(b))).toBe(true);
      }),
    );
  });

  it('is the table itself when the other adds nothing', async () => {
    await fc.assert(
      fc.property(table, table, (a, b) => {
        const both = a.merge(b);
        expect(both.merge(a)).toBe(both);
        expect(both.merge(KeyspaceTable.decode(b.encode()))).toBe(both);
      }),
    );
  });

  it('takes the greater version, then the later time, then the greater name', () => {
    const old = set('a', { n: 1 });
    const second = set('a', { n: 2 }, old, 1, 'n1');
    const late = set('a', { n: 3 }, KeyspaceTable.EMPTY, 9, 'n1');
    expect(second.merge(late).settingsOf(bytes('a')).settings.n).toBe(2);
    expect(old.merge(late).settingsOf(bytes('a')).settings.n).toBe(3);
    expect(old.merge(set('a', { n: 4 }, KeyspaceTable.EMPTY, 1, 'n2')).settingsOf(bytes('a')).settings.n).toBe(4);
  });

  it('keeps what was unset unset, against those who have not heard of it', () => {
    const before = set('a', { n: 1 });
    const after = before.withUnset({ prefix: bytes('a'), hybridTime: 2, actor: 'n2' });
    expect(before.merge(after).entryOf(bytes('a'))).toBeUndefined();
    expect(after.merge(before)).toBe(after);
    expect(after.withUnset({ prefix: bytes('a'), hybridTime: 3, actor: 'n2' })).toBe(after);
  });

  it('takes the greatest generation of each database', () => {
    const left = KeyspaceTable.EMPTY.withGeneration(0, 2).withGeneration(3, 1);
    const both = left.merge(KeyspaceTable.EMPTY.withGeneration(0, 1).withGeneration(15, 7));
    expect([0, 1, 3, 15].map((database) => both.generationOf(database))).toEqual([2, 0, 1, 7]);
    expect(left.withGeneration(0, 1)).toBe(left);
    expect(() => left.withGeneration(16, 1)).toThrow(RangeError);
    expect(() => left.withGeneration(0, GENERATION_MAX + 1)).toThrow(RangeError);
  });

  it('keeps all that two sides of a partition have set, and refuses to add to that', () => {
    let [left, right] = [KeyspaceTable.EMPTY, KeyspaceTable.EMPTY];
    for (let i = 0; i < 256; i++) {
      left = set(`l${i}`, { n: 1 }, left);
      right = set(`r${i}`, { n: 1 }, right);
    }
    const both = left.merge(right);
    expect(both.entries).toHaveLength(512);
    expect(codeOf(() => set('x', {}, both))).toBe('REPLICATION_KEYSPACE_LIMIT');
    expect(set('l3', { n: 2 }, both).settingsOf(bytes('l3')).settings.n).toBe(2);
    expect(KeyspaceTable.decode(both.encode()).equals(both)).toBe(true);
  });
});

describe('the bytes of a table', () => {
  it('are its own alone, and give it back', async () => {
    await fc.assert(
      fc.property(table, table, (a, b) => {
        expect(KeyspaceTable.decode(a.encode()).encode()).toEqual(a.encode());
        expect(a.digest() === b.digest()).toBe(a.equals(b));
        expect(a.digest()).toMatch(/^[0-9a-f]{16}$/);
      }),
    );
  });

  it('are as docs/internals/formats.md shows them', () => {
    const made = set('s:', { n: 3, r: 1, rule: 'lww' }, KeyspaceTable.EMPTY, 4096).withGeneration(2, 1);
    expect(made.encode().toString('hex')).toBe(
      '010102010102733a01000000000000100002' + '6e3101' + '03010103020101' + '0a0101',
    );
  });

  it('are refused when damaged, at whatever byte', async () => {
    const whole = set('abc', { n: 3, mode: 'strict' }, set('', { r: 1 }))
      .withGeneration(1, 3)
      .encode();
    for (let length = 0; length < whole.length; length++) {
      expect(codeOf(() => KeyspaceTable.decode(whole.subarray(0, length)))).toBe('REPLICATION_BAD_KEYSPACES');
    }
    expect(codeOf(() => KeyspaceTable.decode(Buffer.concat([whole, Buffer.of(0)])))).toBe('REPLICATION_BAD_KEYSPACES');
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 64 }), (noise) => {
        expect([undefined, 'REPLICATION_BAD_KEYSPACES']).toContain(codeOf(() => KeyspaceTable.decode(noise)));
      }),
    );
  });

  it('carry what a later version has set through this one', () => {
    const writer = new ByteWriter(16);
    writer.varint(3);
    for (const [tag, value] of [
      [1, [3]],
      [10, [7]],
      [99, [1, 2]],
    ] as const) {
      writer.varint(tag);
      writer.sized(Buffer.from(value));
    }
    const read = settingsField.read(new ByteReader(writer.finish(), 'REPLICATION_BAD_KEYSPACES'));
    expect(read.rule).toBeUndefined();
    expect(read.n).toBe(3);
    const again = new ByteWriter(16);
    settingsField.write(again, read);
    expect(again.finish()).toEqual(writer.finish());
  });
});

describe('the keyspace of a key', () => {
  it('is that of the longest prefix, over the default, with nothing from prefixes between', () => {
    let made = set('', { n: 3, r: 2, rule: 'lww' });
    made = set('a:', { r: 1, w: 1 }, made);
    made = set('a:b:', { w: 3, rule: 'siblings' }, made);
    expect(made.settingsOf(bytes('x')).settings).toEqual({ n: 3, r: 2, rule: 'lww' });
    expect(made.settingsOf(bytes('a:x')).settings).toEqual({ n: 3, r: 1, w: 1, rule: 'lww' });
    expect(made.settingsOf(bytes('a:b:')).settings).toEqual({ n: 3, r: 2, w: 3, rule: 'siblings' });
    expect(made.settingsOf(bytes('a:b:1'))).toBe(made.settingsOf(bytes('a:b:2')));
    expect(made.hasLww).toBe(true);
  });

  it('is the same as the longest of all that fit, whatever the prefixes', async () => {
    const prefix = fc.string({ unit: fc.constantFrom('a', 'b', '\x00', '\xff'), maxLength: 4 });
    await fc.assert(
      fc.property(fc.uniqueArray(prefix, { maxLength: 12 }), prefix, (prefixes, key) => {
        const made = prefixes.reduce((over, each) => set(each, {}, over), KeyspaceTable.EMPTY);
        const fit = prefixes.filter((each) => key.startsWith(each)).sort((a, b) => b.length - a.length);
        expect(Buffer.from(made.settingsOf(bytes(key)).prefix).toString('latin1')).toBe(fit[0] ?? '');
        expect(made.settingsOf(bytes(key)).version).toBe(fit.length === 0 ? 0 : 1);
      }),
    );
  });

  it('refuses a prefix that is too long, and more than 256 of them', () => {
    expect(codeOf(() => set('x'.repeat(257), {}))).toBe('REPLICATION_KEYSPACE_LIMIT');
    let full = KeyspaceTable.EMPTY;
    for (let i = 0; i < 256; i++) full = set(`p${i}`, {}, full);
    expect(codeOf(() => set('one more', {}, full))).toBe('REPLICATION_KEYSPACE_LIMIT');
    let large = KeyspaceTable.EMPTY;
    const fill = (): void => {
      for (let i = 0; i < 256; i++) large = set(String(i).padEnd(256, '-'), {}, large);
    };
    expect(codeOf(fill)).toBe('REPLICATION_KEYSPACE_LIMIT');
    expect(large.encode().length).toBeLessThanOrEqual(64 * 1024);
  });
});
