import { resolveOptions } from '@kvd/lsm';
import { describe, expect, it } from 'vitest';
import { CONNECTIONS_MAX } from '../../src/settings/client-limits.ts';
import { heapFlags, MAX_MEMORY_BYTES, MAX_MEMORY_BYTES_LEAST, memoryShares } from '../../src/settings/memory-shares.ts';

const MEBIBYTE = 1024 * 1024;
/** Code, stacks, the youngest objects, and what the allocator holds: as measured on a busy node. */
const PROGRAM_BYTES = 110 * MEBIBYTE;

describe('the shares of a node’s memory', () => {
  it.each([MAX_MEMORY_BYTES_LEAST, MAX_MEMORY_BYTES, 4096 * MEBIBYTE])('stay within %i bytes together', (most) => {
    const { heapBytes, threadHeapBytes, replyBytes, requestBytes, engine } = memoryShares(most);
    const { sealedMemtablesMax, memtableSizeBytes, blockCacheSizeBytes, openTablesSizeBytes } = resolveOptions(engine);
    const memtables = memtableSizeBytes * (sealedMemtablesMax + 1);
    const ofEngine = memtables + blockCacheSizeBytes + openTablesSizeBytes;
    // Requests wait while replies are not read, so that both are not at their bounds at once.
    // Memtables beyond their number hold what was written by requests that are not answered yet.
    const overdraft = memtableSizeBytes * sealedMemtablesMax;
    const clients = Math.max(replyBytes, requestBytes + overdraft);
    expect(PROGRAM_BYTES + heapBytes + threadHeapBytes + ofEngine + clients).toBeLessThanOrEqual(most);
  });

  it('are what the engine takes, however much there is (above 128 GiB a node did not start)', () => {
    const gibibytes = [16, 200, 4096].map((count) => resolveOptions(memoryShares(count * 1024 * MEBIBYTE).engine));
    for (const { memtableSizeBytes } of gibibytes) expect(memtableSizeBytes).toBe(64 * MEBIBYTE);
  });

  it('are told to V8 in its own unit', () => {
    expect(heapFlags(MAX_MEMORY_BYTES)).toEqual([
      '--max-old-space-size=320',
      '--initial-old-space-size=120',
      '--max-semi-space-size=16',
      '--heap-growing-percent=130',
      '--no-parallel-scavenge',
      '--no-allocation-site-pretenuring',
      '--v8-pool-size=1',
      '--expose-gc',
      '--disable-warning=ExperimentalWarning',
    ]);
  });
});

it("with TLS, the memory that V8 counts for the most clients stays far below twice the heap's limit", () => {
  const [flag = ''] = heapFlags(MAX_MEMORY_BYTES_LEAST, '14.6', { hasTls: true });
  const reportedMebibytes = (CONNECTIONS_MAX * 50) / 1024;
  expect(Number(flag.split('=')[1])).toBeGreaterThan(reportedMebibytes);
});
