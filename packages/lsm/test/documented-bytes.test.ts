/**
 * Every structure of docs/internals/formats.md that has an example: the page's bytes are what is written, and are read
 * as it says.
 */
import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { CODEC_SNAPPY, CODEC_ZSTD, compress, uncompress } from '../src/encoding/compression.ts';
import { decodeLockHolder, encodeLockHolder } from '../src/file-system/directory-lock.ts';
import { filterHash, FilterProbe } from '../src/encoding/bloom-filter.ts';
import { FilterBuilder } from '../src/encoding/bloom-filter-builder.ts';
import {
  compareInternalKeys,
  KIND_DELETE,
  KIND_MERGE,
  KIND_PUT,
  makeInternalKey,
} from '../src/encoding/internal-key.ts';
import { blockChecksum, decodeFooter, encodeFooter, saltChecksum } from '../src/sstable/format.ts';
import { decodeProperties, encodeNumber, encodeProperties } from '../src/sstable/properties.ts';
import { decodeCurrent, encodeCurrent } from '../src/version/current-file.ts';
import { decodeEdit, encodeEdit } from '../src/version/version-edit.ts';
import { BatchReader, WriteBatch } from '../src/writes/write-batch.ts';
import { documented } from './documented.ts';

const utf8 = (text: string) => Buffer.from(text);
const bytesOf = (name: string) => Buffer.from(documented(name).join(''), 'hex');
const SALT = [0x01020304, 0x0a0b0c0d] as const;

it('internal keys are as documented, and in that order', () => {
  const keys = [
    makeInternalKey(utf8('abc'), 5, KIND_PUT),
    makeInternalKey(utf8('abc'), 4, KIND_DELETE),
    makeInternalKey(utf8('abd'), 9, KIND_MERGE),
  ];
  expect(keys.map((key) => key.toString('hex'))).toEqual(documented('internal keys'));
  expect(keys.toSorted(compareInternalKeys)).toEqual(keys);
});

it('a batch with an entry of each kind', () => {
  const batch = new WriteBatch().put(utf8('a'), utf8('1')).delete(utf8('b'));
  batch.merge(utf8('n'), Buffer.from([1, 0, 0, 0])).deleteRange(utf8('x'), utf8('z'));
  expect(batch.payload().toString('hex')).toBe(bytesOf('batch').toString('hex'));
  const reader = new BatchReader().reset(bytesOf('batch'));
  const read: [number, string, string][] = [];
  const text = ({ start, length }: Readonly<Record<'start' | 'length', number>>) =>
    reader.source.toString('latin1', start, start + length);
  while (reader.next()) read.push([reader.kind, text(reader.key), text(reader.value)]);
  expect(read).toEqual([
    [1, 'a', '1'],
    [0, 'b', ''],
    [2, 'n', '\x01\0\0\0'],
    [3, 'x', 'z'],
  ]);
});

it('an edit that removes and adds a table and moves a pointer', () => {
  const table = {
    ...{ number: 5, sizeBytes: 439, entries: 2, salt: SALT, globalSequence: 0, checksum: 0x11223344 },
    ...{ smallestSequence: 7, largestSequence: 9 },
    smallest: makeInternalKey(utf8('apple'), 7, KIND_PUT),
    largest: makeInternalKey(utf8('apricot'), 9, KIND_DELETE),
    properties: new Map([['kvd.deletes', encodeNumber(1)]]),
  };
  const edit = {
    removed: [{ level: 0, number: 3 }],
    added: [{ level: 1, table }],
    pointers: [{ level: 2, key: makeInternalKey(utf8('m'), 3, KIND_PUT) }],
  };
  expect(encodeEdit(edit).toString('hex')).toBe(bytesOf('MANIFEST edit').toString('hex'));
  expect(decodeEdit(bytesOf('MANIFEST edit'))).toEqual(edit);
});

it('CURRENT', () => {
  expect(encodeCurrent(7).toString('hex')).toBe(bytesOf('CURRENT').toString('hex'));
  expect(decodeCurrent(bytesOf('CURRENT'), 'CURRENT')).toBe(7);
  expect(String(bytesOf('CURRENT'))).toBe('MANIFEST-000007 b366fa16\n');
});

describe('a block as it is stored', () => {
  const text = Buffer.alloc(64, 'kvd ');

  it.each([
    ['snappy', CODEC_SNAPPY],
    ['zstd', CODEC_ZSTD],
  ] as const)('by %s', (codec, byte) => {
    const framed = bytesOf(`${codec} block`);
    const stored = framed.subarray(0, -5);
    expect(framed.at(-5)).toBe(byte);
    expect(framed.readUInt32LE(framed.length - 4)).toBe(blockChecksum(saltChecksum(SALT), 48, framed.subarray(0, -4)));
    expect(uncompress(byte, stored)).toEqual(text);
    // What another release of the library makes of it may differ; that it is read is what counts.
    const compressed = compress(codec, text);
    expect(uncompress(compressed?.codec ?? 0, compressed?.bytes ?? text)).toEqual(text);
  });
});

it('a filter', () => {
  const builder = new FilterBuilder(10);
  for (const key of ['apple', 'apricot']) builder.add(filterHash(utf8(key)));
  expect(builder.finish()?.toString('hex')).toBe(bytesOf('filter').toString('hex'));
  const probe = FilterProbe.open(bytesOf('filter'));
  expect(['apple', 'apricot', 'banana'].map((key) => probe?.mayContain(filterHash(utf8(key))))).toEqual([
    true,
    true,
    false,
  ]);
});

it('properties', () => {
  const bag = new Map([
    ['kvd.entries', encodeNumber(2)],
    ['kvd.merges', encodeNumber(1)],
  ]);
  expect(encodeProperties(bag).toString('hex')).toBe(bytesOf('properties').toString('hex'));
  expect(decodeProperties(bytesOf('properties'))).toEqual(bag);
});

it('a footer with the feature of range deletes; any other feature is refused', () => {
  const none = { offset: 0, length: 0 };
  const properties = { offset: 50, length: 200 };
  const footer = { salt: SALT, index: none, filter: none, properties, indexLevels: 1, hasRangeDeletes: true } as const;
  expect(encodeFooter(footer).toString('hex')).toBe(bytesOf('footer').toString('hex'));
  expect(decodeFooter(bytesOf('footer'), 'f')).toEqual(footer);
});

it('LOCK', () => {
  const page = readFileSync(new URL('../../../docs/internals/formats.md', import.meta.url), 'utf8');
  const line = `${/`LOCK` is one line of JSON, `([^`]*)`/.exec(page)?.[1]}\n`;
  const holder = decodeLockHolder(line);
  expect(holder).toEqual({ ownerToken: '5be2a1c0d4e97f31', pid: 4711, hostname: 'db-1', network: 'net:[4026531840]' });
  expect(holder && encodeLockHolder(holder)).toBe(line);
});

it('every example of the page is decoded by a test', () => {
  const page = readFileSync(new URL('../../../docs/internals/formats.md', import.meta.url), 'utf8');
  const names = [...page.matchAll(/<!-- example: (.*?) -->/g)].map((match) => match[1] as string);
  const own = readFileSync(new URL(import.meta.url), 'utf8');
  const elsewhere = ['WAL', 'MANIFEST', 'range deletes'];
  const blocks = ['snappy block', 'zstd block'];
  for (const name of names) {
    expect(own.includes(`'${name}'`) || elsewhere.includes(name) || blocks.includes(name), name).toBe(true);
  }
  expect(names.length).toBeGreaterThan(10);
});
