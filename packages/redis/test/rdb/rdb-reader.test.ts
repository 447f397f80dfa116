import { describe, expect, it, vi } from 'vitest';
import { Crc64 } from '../../src/rdb/crc64.ts';
import {
  buildDumpPayload,
  checkRdb,
  type RdbValue,
  readDumpPayload,
  readRdb,
  StringTooLarge,
} from '../../src/rdb/index.ts';
import { itemOfElement } from '../../src/rdb/stream-elements.ts';
import { sourceOfBuffer } from '../../src/rdb/rdb-cursor.ts';
import {
  bytes,
  length,
  little,
  MODULE_ID,
  mutated,
  payloadOf,
  SAMPLES,
  seeded,
  string,
  withChecksum,
} from './samples.ts';

const STRING_BYTES_MAX = 2 ** 30;
const KEYS = SAMPLES.map(([name, value]) => bytes(value.subarray(0, 1), string(name), value.subarray(1)));
const CONTENT = bytes(
  ...['REDIS0012', 250, string('redis-ver'), string('7.4.0'), 245, string('#!lua name=lib\n'), 247, MODULE_ID, 2, 1, 0],
  ...[254, 3, 251, 1, 1, 244, 1, 1, 1, 253, little(2_000_000_000, 4), 248, 9, 249, 9, ...KEYS, 255],
);
const FILE = withChecksum(CONTENT);

function elementsOf(value: RdbValue): string[] {
  if (value.type === 'stream') return [...value.elements()].map((element) => itemOfElement(element).kind);
  if (value.type === 'unsupported') return [];
  return Array.from(value.elements(), ({ name, value, score, expiresAtMs }) => {
    return `${name}=${score ?? value}${expiresAtMs === undefined ? '' : `@${expiresAtMs}`}`;
  });
}

function check(file: Buffer) {
  const steps = checkRdb(sourceOfBuffer(file), STRING_BYTES_MAX);
  for (let step = steps.next(); ; step = steps.next()) if (step.done) return step.value;
}

/** Returns `valid`, or the code of the error. */
function outcomeOf(file: Buffer): string {
  try {
    check(file);
    return 'valid';
  } catch (error) {
    return (error as { code?: string }).code ?? `${error} in ${file.toString('hex')}`;
  }
}

it('the checksum is CRC-64/Jones', () => {
  expect(new Crc64().update(bytes('1234')).update(bytes('56789')).digest().readBigUInt64LE()).toBe(0xe9c6d914c4b8d9can);
});

describe('a value', () => {
  it.each(SAMPLES)('%s is decoded, as often as asked, and survives a rebuild', (_, encoded, type, elements) => {
    const value = readDumpPayload(payloadOf(encoded), STRING_BYTES_MAX);
    expect([value.type, elementsOf(value), elementsOf(value)]).toEqual([type, elements, elements]);
    if (value.type === 'unsupported') return;
    expect(elementsOf(readDumpPayload(buildDumpPayload(value.type, [...value.elements()]), 100))).toEqual(elements);
  });

  it('of type 22 has another layout in Valkey 9', () => {
    const encoded = bytes(22, 2, string('f'), string('v'), little(5, 8), string('g'), string('w'), little(-1, 8));
    expect(elementsOf(readDumpPayload(payloadOf(encoded, 80), 100))).toEqual(['f=v@5', 'g=w']);
  });

  it.each([
    [16_383, [0x7f, 0xff]],
    [16_383, [0, 0xff, 0xff]],
    [2_097_151, [0x7f, 0xff, 0xff]],
    [2_097_151, [0, 0xff, 0xff, 0xff]],
  ])('with a listpack entry of %i bytes may store that length as %j', (size, backLength) => {
    const text = 'x'.repeat(size - 5);
    const entries = bytes(0xf0, little(text.length, 4), text, ...backLength, 7, 1, 255);
    const set = bytes(20, string(little(entries.length + 6, 4), little(2, 2), entries));
    expect(elementsOf(readDumpPayload(payloadOf(set), STRING_BYTES_MAX))).toEqual([`${text}=`, '7=']);
  });

  it('is not decompressed beyond the limit, or beyond what its input could yield', () => {
    const claiming = (sizeBytes: number) =>
      readDumpPayload(payloadOf(bytes(0, 0xc3, 2, length(sizeBytes), 0, 'a')), 100);
    expect(() => elementsOf(claiming(101))).toThrow(StringTooLarge);
    expect(() => elementsOf(claiming(2 ** 40))).toThrow('impossible length');
    expect(() => elementsOf(claiming(2))).toThrow('corrupted');
  });
});

describe('a file', () => {
  it('yields its keys with their database and expiry time, and names what belongs to no key', () => {
    const keys = [...readRdb(sourceOfBuffer(FILE), STRING_BYTES_MAX)].filter((entry) => entry.kind === 'key');
    expect(
      keys.map(({ database, key, expiresAtMs, value }) => [database, `${key}`, expiresAtMs, elementsOf(value)]),
    ).toEqual(SAMPLES.map(([name, , , elements], i) => [3, name, i === 0 ? 2e12 : undefined, elements]));
    const extras = ['the function library lib', 'the data of the module testtype1'];
    const libraries = new Map([[extras[0], { name: 'lib', code: Buffer.from('#!lua name=lib\n') }]]);
    expect(check(FILE)).toEqual({ libraries, keys: SAMPLES.length, hasFieldExpiry: true, isAofBase: false, extras });
  });

  it('names the metadata of modules once, and reads the keys that carry it', () => {
    const key = (name) => bytes(243, 1, 'spec', 5, string('data'), 0, 0, string(name), string('v'));
    const summary = check(withChecksum(bytes('REDIS0013', key('a'), key('b'), 255)));
    expect(summary).toMatchObject({ keys: 2, extras: ['the metadata that a module keeps with keys'] });
  });

  it('needs no checksum before version 5, or if its writer computed none', () => {
    expect([bytes('REDIS0004', 255), bytes(CONTENT, little(0, 8))].map(outcomeOf)).toEqual(['valid', 'valid']);
  });

  it('is refused if it uses a newer encoding, or if more follows its end', () => {
    expect(check(withChecksum(bytes('REDIS0017', 0, string('k'), string('v'), 255))).keys).toBe(1);
    expect(() => check(withChecksum(bytes('REDIS0017', 35, string('k'), 255)))).toThrow(
      /35 is unknown.*RDB version 17/,
    );
    expect(() => check(bytes(FILE, '*1'))).toThrow('2 bytes follow its end');
  });

  it('is refused wherever it is cut off, and whichever byte is changed', () => {
    const cut = Array.from(FILE, (_, at) => FILE.subarray(0, at));
    const changed = Array.from(FILE, (byte, at) => bytes(FILE.subarray(0, at), byte ^ 1, FILE.subarray(at + 1)));
    expect(new Set([...cut, ...changed].map(outcomeOf))).toEqual(new Set(['NODE_BAD_RDB']));
  });

  it('with random edits and a right checksum is read or refused, quickly and with small allocations', () => {
    const below = seeded(1);
    const allocate = vi.spyOn(Buffer, 'allocUnsafe');
    const outcomes = new Set<string>();
    let largestBytes = 0;
    for (let run = 0; run < 10_000; run++) {
      const content = run % 10 === 0 ? CONTENT : bytes('REDIS0012', KEYS[below(KEYS.length)] as Buffer, 255);
      outcomes.add(outcomeOf(withChecksum(bytes(content.subarray(0, 9), mutated(content.subarray(9), below)))));
      largestBytes = Math.max(largestBytes, ...allocate.mock.calls.map(([size]) => size));
      allocate.mockClear();
    }
    allocate.mockRestore();
    expect(outcomes).toEqual(new Set(['valid', 'NODE_BAD_RDB']));
    expect(largestBytes).toBeLessThan(88 * FILE.length);
  }, 20_000);
});
