/** Decides whether a directory may be opened. It only reads, because the engine writes a lock file as soon as it opens. */
import { Buffer } from 'node:buffer';
import { join } from 'node:path';
import { directoryKind, NodeFileSystem } from '@kvd/lsm';
import { LevelError } from './level-error.ts';

export interface DirectoryOptions {
  readonly errorIfExists: boolean;
}

/** LevelDB and RocksDB write only the name of the MANIFEST to CURRENT. The engine adds a checksum. */
const LEVELDB_CURRENT = /^MANIFEST-\d+\n$/;
const CURRENT_BYTES_MAX = 64;

/** Throws LEVEL_NOT_SUPPORTED for a LevelDB directory, LSM_IO, and classic-level's error for `errorIfExists`. */
export function checkDirectory(location: string, { errorIfExists }: DirectoryOptions): void {
  const kind = directoryKind(location);
  if (kind !== 'missing' && isLevelDb(location)) {
    throw new LevelError(
      'LEVEL_NOT_SUPPORTED',
      `${location} holds a LevelDB database, which @kvd/level cannot read. Nothing was changed. Copy its entries to a new directory: see "Moving from level" in the README of @kvd/level`,
    );
  }
  if (kind === 'engine' && errorIfExists) throw new Error(`${location} exists (errorIfExists is true)`);
}

function isLevelDb(location: string): boolean {
  const fileSystem = new NodeFileSystem();
  try {
    const names = fileSystem.readdir(location);
    if (!names.includes('CURRENT')) return names.some((name) => /^\d+\.ldb$/.test(name));
    const file = fileSystem.open(join(location, 'CURRENT'), 'read');
    try {
      const bytes = Buffer.alloc(Math.min(file.size(), CURRENT_BYTES_MAX));
      file.read(bytes, 0);
      return LEVELDB_CURRENT.test(bytes.toString('latin1'));
    } finally {
      file.close();
    }
  } catch (cause) {
    throw new LevelError('LEVEL_IO_ERROR', `cannot read ${location}: ${String(cause)}`, { cause });
  }
}
