/** Checks stored backups: their files against the checksums, and their checkpoints as the engine would read them. */
import { basename } from 'node:path';
import { verifyDirectory } from '@kvd/node/engine';
import { type BackupStore, filesOf, type Manifest, type StoredCheckpoint, type StoredFile } from './store.ts';

/** Told of the bytes that were just read. */
export type Advance = (bytes: number) => void;

/** One line for each file that is missing or has changed. */
export async function fileProblems(
  store: BackupStore,
  manifest: Manifest,
  advance: Advance,
): Promise<readonly string[]> {
  const problems: string[] = [];
  for (const file of filesOf(manifest)) {
    const problem = await store.problemOf(file);
    if (problem !== undefined) problems.push(`files/${file.sha256} (${file.name}) ${problem}`);
    advance(file.sizeBytes);
  }
  return problems;
}

/**
 * Finds what was already corrupted on the member's disk, which checksums of the copy cannot show. Tables for which
 * `isKnownGood` holds are not read.
 */
export async function checkpointProblems(
  store: BackupStore,
  checkpoint: StoredCheckpoint,
  advance: Advance,
  isKnownGood: (file: StoredFile) => boolean = () => false,
): Promise<readonly string[]> {
  const fileSystem = store.mount([checkpoint]);
  const skip = new Set(checkpoint.files.filter(isKnownGood).map(({ name }) => name));
  let bytesSoFar = 0;
  const { problems } = await verifyDirectory(
    fileSystem.directories[0] as string,
    {
      skip,
      onProgress: ({ bytesRead }) => {
        advance(bytesRead - bytesSoFar);
        bytesSoFar = bytesRead;
      },
    },
    { fileSystem },
  );
  return [...new Set(problems.map(({ file }) => `${basename(file)} of ${checkpoint.member} is corrupted`))];
}
