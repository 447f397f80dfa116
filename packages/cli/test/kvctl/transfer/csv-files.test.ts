/** CSV files and compressed input, from a stream as from a pipe. */
import { Readable } from 'node:stream';
import { gzipSync } from 'node:zlib';
import { expect, test } from 'vitest';
import type { CsvOptions } from '../../../src/kvctl/transfer/import/files/csv-files.ts';
import { FileSource } from '../../../src/kvctl/transfer/import/files/file-source.ts';
import type { KeyData } from '../../../src/kvctl/transfer/key-data.ts';

async function read(input: string | Buffer, csv?: CsvOptions): Promise<string[]> {
  const terminal = { inputStream: () => Readable.from([Buffer.from(input)]) };
  const { signal } = new AbortController();
  const source = await FileSource.open(['-'], { terminal, signal, csv, allowsIncomplete: false, dropsSiblings: false });
  const lines: string[] = [];
  await source.forEach(async (found) => {
    const { database, key, type, elements } = found as KeyData;
    lines.push(
      `${database} ${key} ${type} ${Array.from(elements(), ({ name, value }) => `${name}=${value}`).join('&')}`,
    );
  });
  source.close();
  return lines;
}

const PLAIN = 'key,value\na,"1,5; ""é""\nb"\nc,\n';

test.each([
  ['commas', PLAIN],
  ['a byte order mark, CRLF and semicolons', '\ufeffKey;Value\r\na;"1,5; ""é""\nb"\r\nc;\r\n'],
  ['tabs in UTF-16', Buffer.from('\ufeffkey\tvalue\r\na\t"1,5; ""é""\nb"\r\nc\t\r\n', 'utf16le')],
  ['a line that names the delimiter', 'sep=;\r\nkey;value\r\na;"1,5; ""é""\nb"\r\nc'],
  ['empty rows and columns', ',,,\n,value,key,\n,"1,5; ""é""\nb",a,\n\n,,,\n,,c,\n'],
  ['gzip', gzipSync(PLAIN)],
])('a column of values gives strings, with %s', async (_, input) => {
  expect(await read(input)).toEqual(['0 a string =1,5; "é"\nb', '0 c string =']);
});

test('other columns give a hash for each row, and cells stay text', async () => {
  const csv = { keyColumn: 'id', keyPrefix: 'user:', database: 2 };
  expect(await read('name;ID;price, net\nAda;007;1,50\n', csv)).toEqual(['2 user:007 hash name=Ada&price, net=1,50']);
});

test('a file of many chunks loses no row', async () => {
  const rows = Array.from({ length: 5000 }, (_, i) => `${i},${'é'.repeat(20)}`);
  const lines = await read(gzipSync(`key,value\n${rows.join('\n')}`));
  expect(lines).toEqual(rows.map((row) => `0 ${row.replace(',', ' string =')}`));
});

test.each([
  ['has no column "key": its first row is ["a","1"]', 'a;1\nb;2\n'],
  ['several rows for the key "a"', 'key,value\na,1\nb,2\na,3\n'],
  ['line 3: column 3 has a value but no name', 'key,value\na,1\nb,2,5\n'],
  ['line 2: the cell "key" is empty', 'key,value\n,1\n'],
  ['two columns are named "x"', 'key,x,x\na,1,2\n'],
  ['no rows below its header', 'key,value\n'],
  ['Quote Not Closed', 'key,value\na,"1\n'],
  ['save it as "CSV UTF-8"', Buffer.from('key,value\na,é\n', 'latin1')],
  ['a workbook', 'PK\x03\x04\x14\0'],
  ['truncated or corrupted gzip file', gzipSync(PLAIN).subarray(0, -6)],
  ['standard input is empty', ''],
])('bad input is refused: %s', async (problem, input) => {
  await expect(read(input)).rejects.toMatchObject({ code: 'CLI_BAD_INPUT', message: expect.stringContaining(problem) });
});
