import { expect, test } from 'vitest';
import { writeExport } from '../../../src/kvctl/transfer/export/output.ts';
import type { Terminal } from '../../../src/terminal.ts';

test('an export of many small keys takes few writes, and keeps every byte in order', async () => {
  const lines = Array.from({ length: 20_000 }, (_, i) => `${i}`.padEnd(50, '.'));
  async function* chunks() {
    for (const line of lines) yield Buffer.from(line);
  }
  const writes: Uint8Array[] = [];
  const terminal = { outRaw: (bytes: Uint8Array) => void writes.push(bytes) } as unknown as Terminal;
  expect(await writeExport(chunks(), undefined, terminal)).toBe(true);
  expect(Buffer.concat(writes).toString()).toBe(lines.join(''));
  expect(writes.length).toBeLessThan(10);
});
