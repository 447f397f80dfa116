/** Small operations on a file system. They throw its errors. */
import { Buffer } from 'node:buffer';
import type { FileSystem } from '@kvd/lsm';
import { isEngineFile, withFile } from '@kvd/lsm/internal';

/** Replaces the file atomically and durably. A function gets the path of the new file, and returns its text. */
export function replaceFile(
  fileSystem: FileSystem,
  { directory, name }: { readonly directory: string; readonly name: string },
  text: string | ((path: string) => string),
): void {
  const temporary = `${directory}/${name}.tmp`;
  if (fileSystem.size(temporary) !== undefined) fileSystem.unlink(temporary);
  withFile(fileSystem.open(temporary, 'create'), (file) => {
    file.write(Buffer.from(typeof text === 'string' ? text : text(temporary)), 0);
    file.syncNow();
  });
  fileSystem.rename(temporary, `${directory}/${name}`);
  fileSystem.syncDirectory(directory);
}

/** None if the directory does not exist. */
export function namesIn(fileSystem: FileSystem, directory: string): readonly string[] {
  try {
    return fileSystem.readdir(directory);
  } catch (error) {
    if ((error as { code?: unknown }).code === 'ENOENT') return [];
    throw error;
  }
}

/** None if the directory cannot be listed, for whatever reason. */
export function readableNames(fileSystem: FileSystem, directory: string): readonly string[] {
  try {
    return fileSystem.readdir(directory);
  } catch {
    return [];
  }
}

/** The paths of the files that an engine has made in the directory and in its trash. None if the directory does not exist. */
export function engineFilesIn(fileSystem: FileSystem, directory: string): readonly string[] {
  const pathsIn = (folder: string): readonly string[] =>
    namesIn(fileSystem, folder)
      .filter(isEngineFile)
      .map((name) => `${folder}/${name}`);
  return [...pathsIn(directory), ...pathsIn(`${directory}/trash`)];
}
