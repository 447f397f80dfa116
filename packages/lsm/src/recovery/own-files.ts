/**
 * The proof that the engine has made a file that the MANIFEST does not list. A name such as `000002.sst` proves nothing,
 * because LevelDB, RocksDB and users choose such names too. A file without a proof is never removed or moved.
 *
 * A crash can leave a new log or MANIFEST empty, or without its magic. Such a file stays, and does no harm.
 */
import { Buffer } from 'node:buffer';
import { BLOB_MAGIC } from '../blob/blob-format.ts';
import { parseFileName } from '../file-system/file-names.ts';
import type { FileSystem } from '../file-system/file-system.ts';
import { withFile } from '../file-system/io-error.ts';
import { TABLE_MAGIC } from '../sstable/format.ts';
import { MANIFEST_MAGIC } from '../version/manifest.ts';
import { LOG_MAGIC } from '../wal/log-format.ts';

const MAGICS = { table: TABLE_MAGIC, blob: BLOB_MAGIC, log: LOG_MAGIC, manifest: MANIFEST_MAGIC };

/** False also for a file that is missing or cannot be read. The next open looks at it again. */
export function isOwnFile(fileSystem: FileSystem, directory: string, name: string): boolean {
  const { type } = parseFileName(name);
  if (type === 'unknown' || type === 'current') return false;
  if (type === 'temporary' || type === 'unfinished') return true;
  const path = `${directory}/${name}`;
  try {
    const size = fileSystem.size(path);
    if (type === 'marker') return size === 0;
    const magic = MAGICS[type];
    // Opening a named pipe would block. Its size is 0.
    if (size === undefined || size < magic.length) return false;
    const found = Buffer.alloc(magic.length);
    const position = type === 'table' || type === 'blob' ? size - magic.length : 0;
    withFile(fileSystem.open(path, 'read'), (file) => file.read(found, position));
    return found.equals(magic);
  } catch {
    return false;
  }
}
