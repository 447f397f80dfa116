/**
 * Recognizes other programs' files by a number that is far too large, such as `20270108.log`. Recovery does not read
 * them, and their numbers do not count as issued.
 *
 * The engine issues file numbers one by one, so its files are close to the MANIFEST's next number. Only a long series of
 * failed jobs can leave a gap, and a log beyond such a gap is still known by its magic.
 */
import { Buffer } from 'node:buffer';
import { parseFileName } from '../file-system/file-names.ts';
import type { FileSystem } from '../file-system/file-system.ts';
import { openToRead, withFile } from '../file-system/io-error.ts';
import { LOG_MAGIC } from '../wal/log-format.ts';

const UNRECORDED_NUMBERS_MAX = 50_000;

export function foreignFiles(
  fileSystem: FileSystem,
  directory: string,
  names: readonly string[],
  nextFileNumber: number,
): ReadonlySet<string> {
  const hasLogMagic = (name: string): boolean =>
    withFile(openToRead(fileSystem, `${directory}/${name}`, name), (file) => {
      const bytes = Buffer.alloc(LOG_MAGIC.length);
      file.read(bytes, 0);
      return bytes.equals(LOG_MAGIC);
    });
  const isForeign = (name: string): boolean => {
    const file = parseFileName(name);
    if (!('number' in file) || file.number < nextFileNumber + UNRECORDED_NUMBERS_MAX) return false;
    return file.type !== 'log' || !hasLogMagic(name);
  };
  return new Set(names.filter(isForeign));
}
