/** The folder of one checkpoint, for backups and for kept flushes. */
import type { FileSystem } from '@kvd/lsm';
import { isEngineFile } from '@kvd/lsm/internal';
import { readableNames } from '../runtime/files.ts';
import type { Runtime } from '../runtime/runtime.ts';

export interface CheckpointFile {
  readonly name: string;
  readonly sizeBytes: number;
}

/** Throws as the file system does. */
export function checkpointFiles(fileSystem: FileSystem, path: string): readonly CheckpointFile[] {
  return fileSystem.readdir(path).map((name) => ({ name, sizeBytes: fileSystem.size(`${path}/${name}`) ?? 0 }));
}

/** Leaves the folder, and any files that no engine has made. CURRENT goes first, so that a part is never taken for a checkpoint. Failures are logged. */
export async function removeCheckpoint(
  { fileSystem, log }: Pick<Runtime, 'fileSystem' | 'log'>,
  path: string,
): Promise<void> {
  const names = readableNames(fileSystem, path)
    .filter(isEngineFile)
    .toSorted((a, b) => Number(b === 'CURRENT') - Number(a === 'CURRENT'));
  for (const name of names) {
    const error = await new Promise<Error | undefined>((resolve) => fileSystem.unlinkAsync(`${path}/${name}`, resolve));
    if (error !== undefined) log('warn', 'checkpoint-not-removed', { path, error: error.message });
  }
}

/** The folders of checkpoints in the directory. Each is named by a number. */
export function checkpointFolders(fileSystem: FileSystem, directory: string): readonly string[] {
  return readableNames(fileSystem, directory).filter((name) => /^\d+$/.test(name));
}
