/**
 * Where an export goes: standard output, or a file that gets its name only once it is complete. Other users of the machine
 * can read neither.
 */
import { randomUUID } from 'node:crypto';
import { rmSync } from 'node:fs';
import { open, realpath, rename, rm, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { pipeline } from 'node:stream';
import { createGzip } from 'node:zlib';
import { CliError } from '../../../errors.ts';
import type { Terminal } from '../../../terminal.ts';
import { inPieces } from '../../backup/storage/object-storage.ts';

const OWNER_ONLY = 0o600;
const OTHERS = 0o007;
/** A write for each key would take several times as long as reading and encoding it. */
const BLOCK_BYTES = 256 * 1024;
/** The first Ctrl-C ends the chunks with an error. */
const ENDING_SIGNALS = ['SIGTERM', 'SIGHUP'] as const;

/** Returns false if the reader of standard output has gone. Throws CliError, and what the chunks do. */
export async function writeExport(
  chunks: AsyncIterable<Buffer>,
  path: string | undefined,
  terminal: Terminal,
): Promise<boolean> {
  const blocks = inPieces(chunks, BLOCK_BYTES);
  if (path !== undefined) return writeFile(path.endsWith('.gz') ? compressed(blocks) : blocks, path).then(() => true);
  terminal.keepOutputPrivate?.();
  for await (const block of blocks) {
    terminal.outRaw?.(block);
    await terminal.drained?.();
    if (terminal.isGone) return false;
  }
  return true;
}

/** The pipeline passes an error of the chunks on to the reader of its result. */
async function* compressed(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  yield* pipeline(chunks, createGzip(), () => {});
}

/** It replaces the target of a link, and keeps the permissions of the old file unless they admit all users. */
async function writeFile(chunks: AsyncIterable<Buffer>, path: string): Promise<void> {
  const fail = (cause: Error): never => {
    throw new CliError('CLI_COMMAND_FAILED', `${path} cannot be written: ${cause.message}`, { cause });
  };
  const target = await realpath(path).catch(() => path);
  const old = await stat(target).catch(() => undefined);
  if (old?.isFile() === false)
    throw new CliError(
      'CLI_BAD_USAGE',
      `${path} is not a regular file; name one, or leave out --output for standard output`,
    );
  const partial = `${target}.${randomUUID().slice(0, 8)}.partial`;
  const mode = old === undefined || old.mode & OTHERS ? OWNER_ONLY : old.mode;
  await using file = await open(partial, 'wx', mode).catch(fail);
  const terminate = (signal: NodeJS.Signals): void => {
    rmSync(partial, { force: true });
    process.kill(process.pid, signal);
  };
  for (const signal of ENDING_SIGNALS) process.once(signal, terminate);
  try {
    for await (const chunk of chunks) await file.writeFile(chunk).catch(fail);
    await file.sync().catch(fail);
    await rename(partial, target).catch(fail);
  } finally {
    for (const signal of ENDING_SIGNALS) process.off(signal, terminate);
    await rm(partial, { force: true });
  }
  // The new name must survive a power cut. Windows and some network file systems cannot sync a directory.
  await using directory = await open(dirname(target), 'r').catch(() => undefined);
  await directory?.sync().catch(() => {});
}
