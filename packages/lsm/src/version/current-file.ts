/**
 * CURRENT names the MANIFEST in force: `MANIFEST-000007 89abcdef\n`, the name and its CRC-32 in hex. It is replaced by
 * rename, in an order that leaves, whatever the moment of a power failure, the old MANIFEST or the new one in force:
 *
 *   MANIFEST synced → directory synced → next CURRENT synced → renamed → directory synced → old MANIFEST removed
 */
import { Buffer } from 'node:buffer';
import { crc32 } from '../encoding/checksum.ts';
import { LsmError } from '../errors.ts';
import { CURRENT_FILE, CURRENT_TEMPORARY_FILE, manifestFileName, parseFileName } from '../file-system/file-names.ts';
import type { File, FileSystem } from '../file-system/file-system.ts';
import { withFile } from '../file-system/io-error.ts';

export function encodeCurrent(manifestNumber: number): Buffer {
  const name = manifestFileName(manifestNumber);
  return Buffer.from(`${name} ${crc32(Buffer.from(name)).toString(16).padStart(8, '0')}\n`);
}

/** The number of the MANIFEST; throws LSM_CORRUPTION (kind `manifest`) on anything but what `encodeCurrent` makes. */
export function decodeCurrent(bytes: Buffer, file: string): number {
  const name = parseFileName(bytes.toString('latin1').split(' ')[0] ?? '');
  if (name.type === 'manifest' && encodeCurrent(name.number).equals(bytes)) return name.number;
  throw new LsmError('LSM_CORRUPTION', `${file} names no MANIFEST`, { file, offset: 0, kind: 'manifest' });
}

/** Makes ready what `switchCurrent` puts in force: a MANIFEST that is already synced. When this throws, the old one is in force. */
export function prepareCurrent(fileSystem: FileSystem, directory: string, manifestNumber: number): void {
  fileSystem.syncDirectory(directory);
  const temporary = `${directory}/${CURRENT_TEMPORARY_FILE}`;
  if (fileSystem.size(temporary) !== undefined) fileSystem.unlink(temporary);
  withFile(fileSystem.open(temporary, 'create'), (file) => {
    file.write(encodeCurrent(manifestNumber), 0);
    file.syncNow();
  });
}

/** Throws what the file system throws: nobody knows then which MANIFEST is in force. */
export function switchCurrent(fileSystem: FileSystem, directory: string): void {
  fileSystem.rename(`${directory}/${CURRENT_TEMPORARY_FILE}`, `${directory}/${CURRENT_FILE}`);
  fileSystem.syncDirectory(directory);
}

/** The content of CURRENT, or the first bytes of a file that is too long to be one. */
export function currentBytes(file: File): Buffer {
  const bytes = Buffer.alloc(Math.min(file.size(), 256));
  file.read(bytes, 0);
  return bytes;
}
