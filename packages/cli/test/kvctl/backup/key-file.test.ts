import { hash } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { readKeyFile } from '../../../src/kvctl/backup/key-file.ts';

/** Its last byte is a newline. */
const KEY = hash('sha256', 'key', 'buffer').fill(10, 31);

function read(content) {
  const directory = mkdtempSync(join(tmpdir(), 'kvd-key-'));
  writeFileSync(join(directory, 'key'), content);
  return readKeyFile(join(directory, 'key')).finally(() => rmSync(directory, { recursive: true }));
}

test('every spelling gives the same key', async () => {
  const [hex, base64] = [KEY.toString('hex'), KEY.toString('base64')];
  const raw = [KEY, Buffer.concat([KEY, Buffer.from('\n')])];
  const fromWindows = Buffer.from(`\ufeff${hex.toUpperCase()}\r\n`, 'utf16le');
  for (const content of [...raw, hex, `${hex}\n`, fromWindows, `${base64.slice(0, 20)}\n${base64.slice(20)}\n`])
    expect(await read(content)).toEqual(KEY);
});

test.each(['', 'ab'.repeat(16), 'a passphrase that is longer than 32 bytes\n'])('%j is no key', async (content) => {
  await expect(read(content)).rejects.toThrow('openssl rand');
});
