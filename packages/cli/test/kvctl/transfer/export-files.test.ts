/** Unusual and invalid exports. The round trip of every type is in test/integration/import.test.ts. */
import { expect, onTestFinished, test } from 'vitest';
import { encodeCommand } from '../../../src/kvctl/transfer/channel.ts';
import { checkExport, exportFormatOf } from '../../../src/kvctl/transfer/import/files/export-files.ts';
import { ImportFile } from '../../../src/kvctl/transfer/import/files/import-file.ts';

const resp = (text: string): string =>
  text
    .split('; ')
    .map((command) => encodeCommand(command.split(' ')))
    .join('');
const json = (...lines: object[]): string =>
  lines.map((line) => JSON.stringify({ database: 0, key: 'k', type: 'string', ...line })).join('\n');

const START = String(encodeCommand(['ECHO', 'start of kvctl export']));
const END = String(encodeCommand(['ECHO', 'end of kvctl export']));

async function read(text: string, allowsIncomplete = false): Promise<string[]> {
  const file = ImportFile.temporary('file');
  onTestFinished(() => file.close());
  file.append(Buffer.from(text));
  const { keys, keyCount } = await checkExport(file, exportFormatOf(file), {
    signal: new AbortController().signal,
    allowsIncomplete,
  });
  expect([...keys()]).toHaveLength(keyCount);
  return [...keys()].map(
    ({ database, key, value }) => `${database} ${key} ${[...value.elements()].map((each) => each.value)}`,
  );
}

test('the parts of a large string are joined', async () => {
  expect(await read(resp('DEL k; SETRANGE k 3 z; SETRANGE k 0 ab; PEXPIREAT k 5'))).toEqual(['0 k ab\0z']);
  expect(await read(json({ value: 'ab' }, { valueBase64: 'Yw==', continued: true }))).toEqual(['0 k abc']);
});

test('the last copy of a key counts, and a collection without elements does not', async () => {
  const commands = 'DEL k; RPUSH k a; DEL gone; DEL k; RPUSH k b; RPUSH k c; SELECT 2; SET k d';
  expect(await read(resp(commands))).toEqual(['0 k b,c', '2 k d']);
});

test('exports in one file each begin in database 0', async () => {
  expect(await read(START + resp('SELECT 2; SET a 1') + END + START + resp('SET b 2') + END)).toEqual([
    '2 a 1',
    '0 b 2',
  ]);
});

test.each([
  START + resp('SET k v'),
  resp('SET k v') + END,
  START + START + resp('SET k v') + END,
  json({ value: 'v', first: true }),
  json({ value: 'v', last: true }),
  json({ value: 'u', first: true }, { value: 'v', first: true, last: true }),
])('truncated export %# is refused, unless that is allowed', async (text) => {
  await expect(read(text)).rejects.toThrow('is a truncated export');
  expect(await read(text, true)).toEqual(['0 k v']);
});

test.each([
  ['ends too early', resp('SET k value').slice(0, -4)],
  ['at byte 27, an export has no such FLUSHALL', resp('SET k v; FLUSHALL')],
  ['no such SET', resp('SET k v EX 5')],
  ['beginning of a key', resp('SET k v; RPUSH other a')],
  ['two types', resp('SET k v; RPUSH k a')],
  ['a score', resp('DEL k; ZADD k x a')],
  ['end of a stream', resp('DEL k; XADD k 1-1 a b')],
  ['longer than', resp('DEL k; SETRANGE k 9999999999 a')],
  ['JSON', json({ value: 'v' }).slice(0, -1)],
  ['"value"', json({ value: 1 })],
  ['"type"', json({ type: 'constructor' })],
  ['"member"', json({ type: 'set', elements: [null] })],
])('an invalid file is refused: %s', async (problem, text) => {
  await expect(read(text)).rejects.toMatchObject({ code: 'CLI_BAD_INPUT', message: expect.stringContaining(problem) });
});
