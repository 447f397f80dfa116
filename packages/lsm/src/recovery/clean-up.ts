/**
 * Removes what recovery has made superfluous, once the new MANIFEST is in force: older logs and MANIFESTs, temporary
 * files. Tables and blob files that no MANIFEST names go to `trash/`, where they stay until the next open.
 * Only files that the engine has provably made are touched (own-files.ts).
 */
import { Buffer } from 'node:buffer';
import {
  CURRENT_FILE,
  manifestFileName,
  parseFileName,
  TRASH_DIRECTORY,
  unfinishedName,
} from '../file-system/file-names.ts';
import type { FileRemover } from '../file-system/file-remover.ts';
import type { FileSystem } from '../file-system/file-system.ts';
import { decodeCurrent } from '../version/current-file.ts';
import { withFile } from '../file-system/io-error.ts';
import { isOwnFile } from './own-files.ts';

export interface LiveFiles {
  /** The numbers of tables and blob files. */
  readonly data: ReadonlySet<number>;
  readonly logNumber: number;
  /** The logs that recovery has read. Their records, or a reference to them, prove that they are the engine's. */
  readonly formerLogNumbers: readonly number[];
  readonly manifestNumber: number;
  /** Names that only look like the engine's. */
  readonly foreign: ReadonlySet<string>;
}

export function cleanUp(fileSystem: FileSystem, directory: string, remover: FileRemover, live: LiveFiles): void {
  const trash = `${directory}/${TRASH_DIRECTORY}`;
  fileSystem.mkdir(trash);
  const trashed = fileSystem.readdir(trash);
  for (const name of trashed) {
    const file = parseFileName(name);
    // A file in the trash is older than the log that this open has begun.
    const isDiscarded = (file.type === 'table' || file.type === 'blob') && file.number < live.logNumber;
    if (isDiscarded && isOwnFile(fileSystem, trash, name)) remover.remove(`${TRASH_DIRECTORY}/${name}`);
  }
  for (const name of fileSystem.readdir(directory)) {
    const file = parseFileName(name);
    if (live.foreign.has(name) || !isSuperfluous(file, live)) continue;
    const wasRead = file.type === 'log' && live.formerLogNumbers.includes(file.number);
    if (!wasRead && !isOwnFile(fileSystem, directory, name)) continue;
    const goesToTrash = (file.type === 'table' || file.type === 'blob') && !trashed.includes(name);
    if (goesToTrash) fileSystem.rename(`${directory}/${name}`, `${trash}/${name}`);
    else remover.remove(name);
  }
}

/** Removes a table or blob file of work that has failed, however far it was written. `close` is called first. */
export function removeOutput(
  { fileSystem, directory, remover }: { fileSystem: FileSystem; directory: string; remover: FileRemover },
  name: string,
  close?: () => void,
): void {
  // The work may have failed because another program's file has the name.
  remover.remove(isOwnFile(fileSystem, directory, name) ? name : unfinishedName(name), close);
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
  const isOurs = (name: string) => !['unknown', 'current', 'marker'].includes(parseFileName(name).type);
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
  if (file.type === 'table' || file.type === 'blob') return !live.data.has(file.number);
  if (file.type === 'log') return file.number !== live.logNumber;
  if (file.type === 'manifest') return file.number !== live.manifestNumber;
  return file.type === 'marker' || file.type === 'temporary' || file.type === 'unfinished';
}
