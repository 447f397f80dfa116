import { existsSync, mkdirSync, readFileSync, rmdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { NodeSettings } from '../settings/settings.ts';

const NO_ROOM: ReadonlySet<unknown> = new Set(['ENOSPC', 'EDQUOT']);

/**
 * `kvd.pid` in the data directory, for `kill $(cat data/node-2/kvd.pid)`: in a clone, `$!` is npx, which does not pass
 * a signal on. The pid file of `kvd dev` is in the directory that holds the directories of its nodes.
 *
 * It guards nothing: the engine's lock does, or the ports do, and they are held by the time this file is written, so a second process on
 * the same directory never overwrites it.
 */
export function writePidFile(dataDirectory: string): void {
  try {
    writeFileSync(pidFilePath(dataDirectory), `${process.pid}\n`);
  } catch (error) {
    // A node must start and serve its data on a full disk. That matters more than this file.
    if (!NO_ROOM.has((error as { readonly code?: unknown }).code)) throw error;
  }
}

/**
 * Removes the file after a clean stop. After a crash it stays, and the next start overwrites it. The file of another
 * process is left alone.
 */
export function removePidFile(dataDirectory: string): void {
  const path = pidFilePath(dataDirectory);
  if (existsSync(path) && Number(readFileSync(path, 'utf8')) === process.pid) rmSync(path);
}

/**
 * Writes the pid file of a node without data that waits to join, which may take long. No other process can be using its
 * directory. Returns a function that undoes this, for a node that is not admitted.
 */
export function writePidFileToJoin({ data, join: joins }: Pick<NodeSettings, 'data' | 'join'>): () => void {
  if (joins === undefined || existsSync(join(data, 'engine'))) return () => {};
  const isMade = mkdirSync(data, { recursive: true }) !== undefined;
  writePidFile(data);
  return () => {
    removePidFile(data);
    try {
      if (isMade) rmdirSync(data);
    } catch {
      // The directory is no longer empty.
    }
  };
}

function pidFilePath(dataDirectory: string): string {
  return join(dataDirectory, 'kvd.pid');
}
