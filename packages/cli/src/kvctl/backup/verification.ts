/** Checks stored backups: their files against the checksums, their checkpoints as the engine would read them, and the archived changes. */
import { basename } from 'node:path';
import { Readable } from 'node:stream';
import { verifyDirectory } from '@kvd/node/engine';
import { type Chunk, chunksIn, entriesIn, follows, pathOf } from '../history/archive.ts';
import { bytesOf, filesOf, type Manifest, objectOf, type StoredCheckpoint, type StoredFile } from './manifest.ts';
import { StorageError } from './storage/object-storage.ts';
import type { BackupStore } from './store.ts';
import type { Steps } from './work.ts';

/** Told of the bytes that were just read. */
export type Advance = (bytes: number) => void;

const FILES_AT_ONCE = 4;
const NOT_MARKED =
  ', and cannot be marked as corrupt with these credentials; delete it, or new backups may refer to it';

/** One line for each file that is missing or has another size. Reads no file. */
export async function sizeProblems(store: BackupStore, manifest: Manifest): Promise<readonly string[]> {
  const { sizeProblemOf } = await store.listFiles();
  return filesOf(manifest).flatMap((file) => linesOf(file, sizeProblemOf(file)));
}

/** One line for each file that is missing or has changed. Reads every file, and marks those that have changed. */
export async function fileProblems(
  store: BackupStore,
  manifest: Pick<Manifest, 'checkpoints'>,
  advance: Advance,
): Promise<readonly string[]> {
  const { sizeProblemOf, isMarkedCorrupt } = await store.listFiles();
  const contentProblemOf = async (file: StoredFile): Promise<string | undefined> => {
    if (await store.isIntact(file)) {
      if (isMarkedCorrupt(file)) await store.mark(file, 'intact');
      return undefined;
    }
    const mayBeReused = !isMarkedCorrupt(file) && !(await store.mark(file, 'corrupt')) && store.isRemote;
    return `has a wrong checksum${mayBeReused ? NOT_MARKED : ''}`;
  };
  const check = async (file: StoredFile): Promise<readonly string[]> => {
    const problem = sizeProblemOf(file) ?? (await contentProblemOf(file));
    advance(file.sizeBytes);
    return linesOf(file, problem);
  };
  return Readable.from(filesOf(manifest)).flatMap(check, { concurrency: FILES_AT_ONCE }).toArray();
}

/** One line for each damaged chunk of changes, which it marks. With a backup, it reads only the chunks that follow that. */
export async function archiveProblems(
  store: BackupStore,
  backup: Manifest | undefined,
  steps: Steps,
): Promise<readonly string[]> {
  const chunks = (await chunksIn(store)).filter((chunk) => backup === undefined || follows(chunk, backup));
  const advance = steps.begin(bytesOf(chunks), 'MiB of changes');
  const check = async (chunk: Chunk): Promise<readonly string[]> => {
    const isIntact = (await entriesIn(store, chunk)) !== undefined;
    advance(chunk.sizeBytes);
    return isIntact ? [] : [`${pathOf(chunk)} ${chunk.problem ?? 'is missing or corrupt'}`];
  };
  return Readable.from(chunks).flatMap(check, { concurrency: FILES_AT_ONCE }).toArray();
}

function linesOf(file: StoredFile, problem: string | undefined): readonly string[] {
  return problem === undefined ? [] : [`files/${objectOf(file)} (${file.name}) ${problem}`];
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
  const fileSystem = await store.mount([checkpoint]);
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
  // A file that could not be fetched says nothing about the member.
  for (const { error } of problems) if (StorageError.within(error) !== undefined) throw error;
  return [...new Set(problems.map(({ file }) => `${basename(file)} of ${checkpoint.member} is corrupted`))];
}
