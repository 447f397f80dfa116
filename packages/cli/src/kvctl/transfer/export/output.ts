/** Where an export goes: standard output, or a file that gets its name only once it is complete. */
import { rmSync } from 'node:fs';
import { open, realpath, rename, rm, stat } from 'node:fs/promises';
import { CliError } from '../../../errors.ts';
import type { Terminal } from '../../../terminal.ts';

/** Returns false if the reader of standard output has gone. Throws CliError, and what the chunks do. */
export async function writeExport(
  chunks: AsyncIterable<Buffer>,
  path: string | undefined,
  terminal: Terminal,
): Promise<boolean> {
  if (path !== undefined) return writeFile(chunks, path).then(() => true);
  for await (const chunk of chunks) {
    terminal.outRaw?.(chunk);
    await terminal.drained?.();
    if (terminal.isGone) return false;
  }
  return true;
}

/** It replaces the target of a link, and keeps the permissions of the file that it replaces. */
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
  const partial = `${target}.${process.pid}.partial`;
  await using file = await open(partial, 'w', old?.mode).catch(fail);
  const terminate = (): void => {
    rmSync(partial, { force: true });
    process.kill(process.pid, 'SIGTERM');
  };
  process.once('SIGTERM', terminate);
  try {
    for await (const chunk of chunks) await file.writeFile(chunk).catch(fail);
    await file.sync().catch(fail);
    await rename(partial, target).catch(fail);
  } finally {
    process.off('SIGTERM', terminate);
    await rm(partial, { force: true });
  }
}
