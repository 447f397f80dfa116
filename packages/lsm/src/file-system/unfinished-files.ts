/**
 * The magic of a table or blob file is at its end, so the content of a torn one does not show who made it. These files
 * are therefore written under a name that only the engine uses, and get their own name once they are synced.
 */
import { fileError } from './file-error.ts';
import { unfinishedName } from './file-names.ts';
import type { File, FileSystem } from './file-system.ts';

export function createUnfinished(fileSystem: FileSystem, directory: string, name: string): File {
  return fileSystem.open(`${directory}/${unfinishedName(name)}`, 'create');
}

/** The file must be synced. Its name is durable once the directory is synced. Throws EEXIST if the name is taken. */
export function nameFinished(fileSystem: FileSystem, directory: string, name: string): void {
  const path = `${directory}/${name}`;
  if (fileSystem.size(path) !== undefined) throw fileError('EEXIST', 'rename', path, 'another program made this file');
  fileSystem.rename(`${directory}/${unfinishedName(name)}`, path);
}
