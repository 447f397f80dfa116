/**
 * The format number of a node's data directory. The file FORMAT holds it in decimal on its first line. Formats 1 and 2
 * have no such file.
 *
 * Formats 3, 4 and 6 also have an incompatible feature bit in the engine (node-engine.ts). The bit is durable before
 * the first write, so it protects the data even when this file is missing.
 */
import { Buffer } from 'node:buffer';
import type { FileSystem } from '@kvd/lsm';
import { withFile } from '@kvd/lsm/internal';
import { NodeError } from '../../errors.ts';
import { replaceFile } from '../../runtime/files.ts';

/** The format that this release writes. It also opens all earlier ones. */
export const DATA_FORMAT: number = 9;
export const FORMAT_FILE = 'FORMAT';
const READ_BYTES_MAX = 64;

export interface DataDirectory {
  readonly fileSystem: FileSystem;
  readonly path: string;
}

/**
 * Parses `text`, the content of the FORMAT file in `directory`. Throws NODE_NEWER_FORMAT if the format is newer than this
 * release or is not a number.
 */
export function parseFormat(text: string, directory: string): number {
  const file = `${directory}/${FORMAT_FILE}`;
  const digits = /^([1-9]\d*)\s*$/.exec(text.split('\n', 1)[0] ?? '')?.[1];
  if (digits === undefined) {
    throw new NodeError(
      'NODE_NEWER_FORMAT',
      `${file} holds no format number, so the directory may be newer than format ${DATA_FORMAT} of this release; nothing was changed. Restore the file from a backup, or remove it if no newer kvd has used the directory`,
    );
  }
  if (Number(digits) <= DATA_FORMAT) return Number(digits);
  throw new NodeError(
    'NODE_NEWER_FORMAT',
    `${directory} has data format ${digits}, and this release of kvd supports formats up to ${DATA_FORMAT}; nothing was changed. Run the newer kvd that wrote it, or restore a backup from before the upgrade`,
  );
}

/** Returns undefined if there is no FORMAT file. Writes nothing and takes no lock. Throws as `parseFormat` does. */
export function checkFormat({ fileSystem, path }: DataDirectory): number | undefined {
  if (fileSystem.size(`${path}/${FORMAT_FILE}`) === undefined) return undefined;
  return withFile(fileSystem.open(`${path}/${FORMAT_FILE}`, 'read'), (file) => {
    const bytes = Buffer.alloc(READ_BYTES_MAX);
    return parseFormat(bytes.toString('latin1', 0, file.read(bytes, 0)), path);
  });
}

/** Replaces the FORMAT file atomically, unless it is current. The caller must hold the engine's lock. */
export function recordFormat(directory: DataDirectory): void {
  if ((checkFormat(directory) ?? 0) >= DATA_FORMAT) return;
  replaceFile(directory.fileSystem, { directory: directory.path, name: FORMAT_FILE }, `${DATA_FORMAT}\n`);
}
