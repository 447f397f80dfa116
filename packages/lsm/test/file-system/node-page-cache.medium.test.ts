import { spawnSync } from 'node:child_process';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Engine } from '../../src/engine.ts';
import { cachedReader } from '../../src/file-system/node-page-cache.ts';

const KEYS = 5000;
const READER = `
  const { Engine } = await import(${JSON.stringify(import.meta.resolve('../../src/engine.ts'))});
  await using engine = await Engine.open(process.argv[1], { readOnly: true });
  const keys = Array.from({ length: ${KEYS} }, (_, i) => 'key' + i).reverse();
  const values = await engine.getMany(keys, { encoding: 'utf8' });
  const right = values.filter((value, i) => value === keys[i].padEnd(2000, '.')).length;
  console.log(JSON.stringify({ right, waited: engine.stats().reads.asyncReads > 0 }));
`;

test.runIf(cachedReader() !== undefined).each([
  ['with', []],
  ['without', ['--no-experimental-ffi']],
])('%s node:ffi, a program reads files that are not cached, and sees no warning', async (kind, flags) => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'kvd-cold-'));
  {
    await using engine = await Engine.open(directory.path, { codec: 'none' });
    await Promise.all(Array.from({ length: KEYS }, (_, i) => engine.put(`key${i}`, `key${i}`.padEnd(2000, '.'))));
    await engine.flush();
  }
  spawnSync('sh', ['-c', 'for file in *.blob; do dd if=$file iflag=nocache count=0; done'], { cwd: directory.path });
  const { stdout, stderr } = spawnSync(
    process.execPath,
    [...flags, '--input-type=module', '-e', READER, directory.path],
    { encoding: 'utf8' },
  );
  const isOnDisk = /^(ext2\/ext3|xfs|btrfs)\n/.test(String(spawnSync('stat', ['-fc%T', directory.path]).stdout));
  expect([stderr, JSON.parse(stdout)]).toEqual(['', { right: KEYS, waited: kind === 'with' && isOnDisk }]);
});
