/**
 * A copy of the data as it is now, in a directory of its own: files are linked, so it takes no room until they differ,
 * and lies on the same file system. CURRENT comes last: a directory without it is an unfinished checkpoint, which nothing
 * opens.
 */
import { LsmError } from './errors.ts';
import { logFileName, manifestFileName } from './file-system/file-names.ts';
import type { File, FileSystem } from './file-system/file-system.ts';
import { typed, withFile } from './file-system/io-error.ts';
import { prepareCurrent, switchCurrent } from './version/current-file.ts';
import { type EngineState, snapshotEdit } from './version/engine-state.ts';
import { ManifestWriter } from './version/manifest.ts';
import { fileNameOf } from './version/version.ts';
import { RECORD_CLEAN_SHUTDOWN } from './wal/log-format.ts';
import { GroupBuffer, LogWriter } from './wal/log-writer.ts';

/** Tables linked in one turn. */
const TABLES_PER_TURN = 100;

export interface CheckpointSource {
  readonly fileSystem: FileSystem;
  readonly directory: string;
  /** Its tables must stay until the checkpoint is done. */
  readonly state: EngineState;
  readonly lastSequence: number;
  readonly turn: () => Promise<void>;
}

/** `target` must be missing or empty, and is empty again after an error. Throws LSM_OPTIONS if it is not, LSM_IO, LSM_NO_SPACE. */
export async function makeCheckpoint(source: CheckpointSource, target: string): Promise<void> {
  const { fileSystem } = source;
  try {
    fileSystem.mkdir(target);
    if (fileSystem.readdir(target).length > 0)
      throw new LsmError('LSM_OPTIONS', `${target} is not empty`, { file: target });
    try {
      await linkTables(source, target);
      writeState(source, target);
    } catch (error) {
      await removeFiles(fileSystem, target).catch(() => {});
      throw error;
    }
  } catch (error) {
    throw typed(error, 'make the checkpoint', target);
  }
}

/** Links keep the room of their tables. What cannot be removed stays: the error that led here matters more. */
async function removeFiles(fileSystem: FileSystem, directory: string): Promise<void> {
  const remove = (name: string): Promise<void> =>
    new Promise((resolve) => fileSystem.unlinkAsync(`${directory}/${name}`, () => resolve()));
  await Promise.all(fileSystem.readdir(directory).map(remove));
}

async function linkTables({ fileSystem, directory, state, turn }: CheckpointSource, target: string): Promise<void> {
  for (const [i, name] of state.version.files().map(fileNameOf).entries()) {
    if (i % TABLES_PER_TURN === TABLES_PER_TURN - 1) await turn();
    fileSystem.link(`${directory}/${name}`, `${target}/${name}`);
  }
}

function writeState({ fileSystem, state, lastSequence }: CheckpointSource, target: string): void {
  const number = writeLogAndManifest({ ...state, lastSequence }, (name, write) =>
    withFile(fileSystem.open(`${target}/${name}`, 'create'), write),
  );
  prepareCurrent(fileSystem, target, number);
  switchCurrent(fileSystem, target);
}

/** An empty log that says "closed", and a MANIFEST with the tables. Returns the number of the MANIFEST. */
export function writeLogAndManifest(
  state: EngineState,
  create: (name: string, write: (file: File) => void) => void,
): number {
  const log = { number: state.nextFileNumber, durableLength: 0 };
  create(logFileName(log.number), (file) => {
    log.durableLength = writeCleanLog(file, log.number, state.lastSequence);
  });
  const number = log.number + 1;
  const edit = snapshotEdit({ ...state, nextFileNumber: number + 1, logs: [log] });
  create(manifestFileName(number), (file) => new ManifestWriter(file, number, state.features).appendNow(edit));
  return number;
}

function writeCleanLog(file: File, logNumber: number, lastSequence: number): number {
  const header = { logNumber, previousLogNumber: 0, previousFinalLength: 0, previousDurableLength: 0 };
  const log = new LogWriter(file, header, new GroupBuffer(256));
  log.appendMark(RECORD_CLEAN_SHUTDOWN, lastSequence + 1);
  log.writeGroup();
  file.syncNow();
  return log.written;
}
