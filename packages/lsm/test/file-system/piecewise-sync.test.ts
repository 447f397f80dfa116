import { expect, test, vi } from 'vitest';
import { SYNC_PIECE_BYTES, syncingInPieces } from '../../src/file-system/piecewise-sync.ts';
import { MemoryFileSystem } from '../../src/testing/memory-file-system.ts';

test.each([true, false])('a file is synced after each piece, if wanted: %s', (isWanted) => {
  const file = syncingInPieces(
    new MemoryFileSystem({ deferAsync: setImmediate }).open('/file', 'create'),
    () => isWanted,
  );
  const syncs = vi.spyOn(file, 'syncNow');
  const bytes = Buffer.alloc(3.5 * SYNC_PIECE_BYTES, 'pattern');
  file.write(bytes.subarray(0, 1000), 0);
  file.write(bytes.subarray(1000), 1000);
  const stored = Buffer.alloc(file.size());
  file.read(stored, 0);
  expect(stored.equals(bytes)).toBe(true);
  expect(syncs).toHaveBeenCalledTimes(isWanted ? 3 : 0);
});
