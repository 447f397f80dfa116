/**
 * Removes what recovery has made superfluous, once the new MANIFEST is in force: older logs and MANIFESTs, temporary
 * files. Tables and blob files that no MANIFEST names go to `trash/`, where they stay until the next open.
 */
import { Buffer } from 'node:buffer';
import { CURRENT_FILE, manifestFileName, parseFileName, TRASH_DIRECTORY } from '../file-system/file-names.ts';
import type { FileRemover } from '../file-system/file-remover.ts';
import type { FileSystem } from '../file-system/file-system.ts';
import { decodeCurrent } from '../version/current-file.ts';
import { withFile } from '../file-system/io-error.ts';

export interface LiveFiles {
  /** The numbers of tables and blob files. */
  readonly data: ReadonlySet<number>;
  readonly logNumber: number;
  readonly manifestNumber: number;
  /** Names that only look like the engine's. */
  readonly foreign: ReadonlySet<string>;
}

/** Names that the engine does not make are left alone. */
export function cleanUp(fileSystem: FileSystem, directory: string, remover: FileRemover, live: LiveFiles): void {
  const trash = `${directory}/${TRASH_DIRECTORY}`;
  fileSystem.mkdir(trash);
  for (const name of fileSystem.readdir(trash)) {
    const file = parseFileName(name);
    // A file in the trash is older than the log that this open has begun.
    const isDiscarded = (file.type === 'table' || file.type === 'blob') && file.number < live.logNumber;
    if (isDiscarded) remover.remove(`${TRASH_DIRECTORY}/${name}`);
  }
  for (const name of fileSystem.readdir(directory)) {
    if (live.foreign.has(name)) continue;
    const file = parseFileName(name);
    if (file.type === 'table' || file.type === 'blob') {
      if (!live.data.has(file.number)) fileSystem.rename(`${directory}/${name}`, `${trash}/${name}`);
    } else if (isSuperfluous(file, live)) {
      remover.remove(name);
    }
  }
}

/**
 * Removes what an unfinished open has made, judged by the names that existed before. Those files would take the room
 * that the next open needs. Returns the names. A MANIFEST that is already in force stays, with all that it names.
 */
export function takeBack(
  fileSystem: FileSystem,
  directory: string,
  remover: FileRemover,
  before: ReadonlySet<string>,
): string[] {
  if (!isManifestAmong(before, fileSystem, directory)) return [];
  const isOurs = (name: string) => ['table', 'blob', 'log', 'manifest', 'temporary'].includes(parseFileName(name).type);
  const made = fileSystem.readdir(directory).filter((name) => !before.has(name) && isOurs(name));
  for (const name of made) remover.removeNow(name);
  return made;
}

/** Whether the MANIFEST that is in force is one of these files; true when none is in force. */
function isManifestAmong(names: ReadonlySet<string>, fileSystem: FileSystem, directory: string): boolean {
  const path = `${directory}/${CURRENT_FILE}`;
  if (fileSystem.size(path) === undefined) return true;
  return withFile(fileSystem.open(path, 'read'), (file) => {
    const bytes = Buffer.alloc(Math.min(256, file.size()));
    return names.has(manifestFileName(decodeCurrent(bytes.subarray(0, file.read(bytes, 0)), CURRENT_FILE)));
  });
}

function isSuperfluous(file: ReturnType<typeof parseFileName>, live: LiveFiles): boolean {
  if (file.type === 'log') return file.number !== live.logNumber;
  if (file.type === 'manifest') return file.number !== live.manifestNumber;
  return file.type === 'marker' || file.type === 'temporary';
}
