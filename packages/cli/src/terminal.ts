import { Buffer } from 'node:buffer';
import { fchmodSync, fstatSync } from 'node:fs';
import type { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { EXIT_CODES } from './exit-codes.ts';

/** What a command gives back: results to `out`, everything else to `err`, and a code. Tests pass one that remembers. */
export interface Terminal {
  out(line: string): void;
  err(line: string): void;
  /** Writes raw bytes and a newline. If this method is absent, the value is decoded and given to `out`. */
  outBytes?(bytes: Uint8Array): void;
  /** Writes raw bytes without a newline. */
  outRaw?(bytes: Uint8Array): void;
  /** If standard output is an empty file that all users can read, as after a shell's `>`, restricts it to its owner. */
  keepOutputPrivate?(): void;
  /** All of standard input, to its end. */
  input?(): Promise<Buffer>;
  /** Standard input, for more than fits into memory. */
  inputStream?(): Readable;
  /** Asks the user, and resolves with the answer. Undefined if nobody is at the terminal. */
  ask?(question: string): Promise<string | undefined>;
  /** Calls back at the first Ctrl-C instead of ending; answers a function that puts things back. */
  onInterrupt?(callback: () => void): () => void;
  /** The exit code of a command that ends without an exception. */
  exitCode: number;
  /** Somebody watches `err`: progress may be drawn there. */
  readonly isWatched?: boolean;
  /** Fulfilled when `out` takes more without keeping it in memory. */
  drained?(): Promise<void>;
  /** True once nobody reads `out` any more, so more output is wasted work. */
  readonly isGone?: boolean;
}

export const processTerminal: Terminal = {
  out: (line) => void process.stdout.write(`${line}\n`),
  outBytes: (bytes) => void process.stdout.write(Buffer.concat([bytes, Buffer.from('\n')])),
  outRaw: (bytes) => void process.stdout.write(bytes),
  keepOutputPrivate,
  input: () => buffer(process.stdin),
  inputStream: () => process.stdin,
  ask,
  onInterrupt: (callback) => {
    process.once('SIGINT', callback);
    return () => void process.off('SIGINT', callback);
  },
  err: (line) => void process.stderr.write(`${line}\n`),
  exitCode: EXIT_CODES.ok,
  get isWatched() {
    return process.stderr.isTTY === true;
  },
  drained: waitForOutput,
  get isGone() {
    return process.stdout.destroyed || process.stdout.writableEnded;
  },
};

async function ask(question: string): Promise<string | undefined> {
  if (!process.stdin.isTTY || !process.stderr.isTTY) return undefined;
  const { createInterface } = await import('node:readline/promises');
  using lines = createInterface({ input: process.stdin, output: process.stderr });
  // Ctrl-C and Ctrl-D reject the question.
  return await lines.question(question).catch(() => '');
}

function keepOutputPrivate(): void {
  const stats = fstatSync(process.stdout.fd);
  if (!stats.isFile() || stats.size > 0 || (stats.mode & 0o004) === 0) return;
  try {
    fchmodSync(process.stdout.fd, 0o600);
  } catch {
    // The file belongs to another user, or its file system has no permissions.
  }
}

function waitForOutput(): Promise<void> {
  const { stdout } = process;
  if (!stdout.writableNeedDrain) return Promise.resolve();
  // The callback of a write also comes if the stream fails or closes.
  return new Promise((resolve) => stdout.write('', () => resolve()));
}

/**
 * Resolves when everything that was written has left the process, or after `limitMs`. `process.exit` discards what a
 * pipe has not taken yet.
 */
export function outputWritten(limitMs?: number): Promise<unknown> {
  const written = [process.stdout, process.stderr].map((stream) =>
    stream.writableLength === 0 ? undefined : new Promise((resolve) => stream.write('', resolve)),
  );
  return Promise.race([Promise.all(written), ...(limitMs === undefined ? [] : [sleep(limitMs)])]);
}

/**
 * A reader that goes away (`kvctl members | head -1`, or a supervisor killed outright) must not turn into a crash half-way
 * through a clean stop.
 */
export function ignoreBrokenPipes(): void {
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code === 'EPIPE') return;
    // Unlike a reader that has gone, a full disk is an error: the requested output is missing.
    process.stderr.write(`the output cannot be written: ${error.message}\n`);
    process.once('exit', () => {
      process.exitCode = EXIT_CODES.failed;
    });
  });
  process.stderr.on('error', () => {});
}
