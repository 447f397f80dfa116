/**
 * The lock of a directory between processes, without flock, which Node does not have.
 *
 * - Linux: an abstract unix socket named from the device and inode of the directory decides. The kernel frees it when
 *   the process dies, however it dies, so whoever has the socket may take over a `LOCK` file left behind.
 * - Elsewhere: the `LOCK` file decides, created exclusively; one whose process is gone is taken over.
 * - Two containers on one volume do not see each other's sockets, and without sockets a living process with the holder's id may be
 *   another one, after a reboot for example. There the later opener asks the holder that the `LOCK` file names: it sets the file's time to
 *   1970, and a holder that lives sets it right within a second. One that does not for longer is taken for dead. If it
 *   was only paused, it finds another token in the file at its next check, and must stop.
 * - On a full disk the `LOCK` file cannot be written. Whoever has the socket may read all the same, and writes it at its next
 *   `check()`, unless it has become another's by then.
 */
import * as fs from 'node:fs';
import * as net from 'node:net';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { nodeTimers } from '../runtime/node-timers.ts';
import type { DirectoryLock } from './file-system.ts';
import {
  decodeLockHolder,
  directoryBusy,
  encodeLockHolder,
  LOCK_FILE_NAME,
  type LockHolder,
  mayBeLockFile,
} from './directory-lock.ts';
import { errorCode, fileError } from './file-error.ts';
import { CURRENT_FILE, unfinishedName } from './file-names.ts';

/** How often a holder checks whether it was asked, and whether the file is still its own. */
const LOOK_MS = 1000;
/** How long an opener waits for the holder's answer. */
const ANSWER_MS = 3500;
const ANSWER_POLL_MS = 100;

/** Directories locked by this thread (device and inode). Other threads of the process have a set of their own, and are asked like other processes. */
const heldHere = new Set<string>();

export class NodeDirectoryLock implements DirectoryLock {
  readonly #directory: string;
  readonly #identity: string;
  readonly #ownerToken: string;
  readonly #socket: net.Server | undefined;
  /** Set if there was no room to write the file. It says whose the file was then. */
  #unwritten: { readonly before: string | undefined } | undefined;
  #isReleased = false;
  #looks: NodeJS.Timeout | undefined;
  #onLost: (() => void) | undefined;

  /** Rejects with `EBUSY` when another opener, here or in another process, has the directory. */
  static async take(directory: string, ownerToken: string, abstractSockets: boolean): Promise<NodeDirectoryLock> {
    const identity = directoryIdentity(directory);
    if (heldHere.has(identity)) throw directoryBusy(directory, readHolder(directory));
    refuseLevelDb(directory);
    heldHere.add(identity);
    let socket: net.Server | undefined;
    try {
      if (abstractSockets) socket = await bindAbstractSocket(directory, identity);
      const isSilent = await refuseLiveHolder(directory, abstractSockets);
      const lock = new NodeDirectoryLock(directory, identity, ownerToken, socket);
      lock.#write();
      if (isSilent) await lock.#giveWay();
      // Start the checks now, not in `watch`: an open may take longer than another opener waits for an answer.
      lock.#looks = setInterval(() => lock.#look(), LOOK_MS).unref();
      return lock;
    } catch (error) {
      heldHere.delete(identity);
      socket?.close();
      throw error;
    }
  }

  private constructor(directory: string, identity: string, ownerToken: string, socket: net.Server | undefined) {
    this.#directory = directory;
    this.#identity = identity;
    this.#ownerToken = ownerToken;
    this.#socket = socket;
  }

  /** Calls `lost` at once when another has the directory already. */
  watch(lost: () => void): void {
    this.#onLost = lost;
    this.#look();
  }

  #look(): void {
    try {
      this.check();
      if (isAsked(this.#directory)) touch(this.#directory, new Date());
    } catch (error) {
      // A temporary read error does not mean that the disk was replaced.
      if (errorCode(error) !== 'EBUSY' || this.#onLost === undefined) return;
      clearInterval(this.#looks);
      this.#onLost();
    }
  }

  check(): void {
    if (this.#unwritten !== undefined) this.#writeLate(this.#unwritten.before);
    const holder = readHolder(this.#directory);
    if (holder?.ownerToken !== this.#ownerToken) throw directoryBusy(this.#directory, holder);
  }

  #write(): void {
    const before = readHolder(this.#directory)?.ownerToken;
    try {
      writeLockFile(this.#directory, this.#holder());
    } catch (error) {
      if (this.#socket === undefined || !isFull(error)) throw error;
      this.#unwritten = { before };
    }
  }

  /** Two openers may have waited for the same dead holder until the same moment. The one that wrote last has the directory. */
  async #giveWay(): Promise<void> {
    await pause();
    if (this.#unwritten === undefined) this.check();
  }

  #writeLate(before: string | undefined): void {
    const holder = readHolder(this.#directory);
    if (holder?.ownerToken !== before) throw directoryBusy(this.#directory, holder);
    writeLockFile(this.#directory, this.#holder());
    this.#unwritten = undefined;
  }

  #holder(): LockHolder {
    return { ownerToken: this.#ownerToken, pid: process.pid, hostname: hostname(), network: networkHere() };
  }

  /**
   * The file goes before the socket: once the socket is free the file may be the next opener's. A file that cannot be removed does not keep the
   * directory locked.
   */
  async release(): Promise<void> {
    if (this.#isReleased) return;
    this.#isReleased = true;
    clearInterval(this.#looks);
    try {
      if (readHolder(this.#directory)?.ownerToken === this.#ownerToken) {
        fs.rmSync(join(this.#directory, LOCK_FILE_NAME), { force: true });
      }
    } finally {
      const socket = this.#socket;
      if (socket !== undefined) await new Promise<void>((resolve) => socket.close(() => resolve()));
      heldHere.delete(this.#identity);
    }
  }
}

function directoryIdentity(directory: string): string {
  const { dev, ino } = fs.statSync(directory, { bigint: true });
  return `${dev}-${ino}`;
}

/** LevelDB and RocksDB have an empty `LOCK`, which looks like a torn one of the engine. Their CURRENT has no checksum. */
function refuseLevelDb(directory: string): void {
  const path = join(directory, CURRENT_FILE);
  const stats = fs.statSync(path, { throwIfNoEntry: false });
  if (!stats?.isFile() || stats.size > 64 || !/^MANIFEST-\d+\n$/.test(fs.readFileSync(path, 'latin1'))) return;
  throw fileError('EEXIST', 'lock', directory, 'it holds a LevelDB or RocksDB database; choose an empty directory');
}

function bindAbstractSocket(directory: string, identity: string): Promise<net.Server> {
  const server = net.createServer((connection) => connection.destroy());
  return new Promise((resolve, reject) => {
    server.once('error', (error) => {
      reject(errorCode(error) === 'EADDRINUSE' ? directoryBusy(directory, readHolder(directory)) : error);
    });
    server.listen({ path: `\0kvd-lsm-${identity}`, exclusive: true }, () => resolve(server));
    server.unref();
  });
}

/** Asks a holder that this process cannot see whether it is alive. True if it was asked and has not answered. */
async function refuseLiveHolder(directory: string, hasSocket: boolean): Promise<boolean> {
  const holder = readHolder(directory);
  if (holder === undefined || isGone(holder, hasSocket)) return false;
  touch(directory, NEVER);
  for (let waitedMs = 0; waitedMs < ANSWER_MS; waitedMs += ANSWER_POLL_MS) {
    await pause();
    if (readHolder(directory) === undefined) return false;
    if (!isAsked(directory)) throw directoryBusy(directory, readHolder(directory));
  }
  return true;
}

/** True when the holder has certainly ended. */
function isGone(holder: LockHolder, hasSocket: boolean): boolean {
  if (holder.hostname !== hostname() || holder.network !== networkHere()) return false;
  return hasSocket || !isAlive(holder.pid);
}

function pause(): Promise<void> {
  return new Promise((resolve) => void nodeTimers.setTimer(ANSWER_POLL_MS, resolve));
}

const NEVER = new Date(0);

function isAsked(directory: string): boolean {
  return fs.statSync(join(directory, LOCK_FILE_NAME)).mtimeMs === NEVER.getTime();
}

function touch(directory: string, at: Date): void {
  fs.utimesSync(join(directory, LOCK_FILE_NAME), at, at);
}

/** The network namespace. Processes that share it see each other's abstract sockets. */
function networkHere(): string {
  try {
    return fs.readlinkSync('/proc/self/ns/net');
  } catch {
    return '';
  }
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return errorCode(error) !== 'ESRCH';
  }
}

/** Exclusive first; a file left behind is replaced whole by a rename, so that readers never see half of one. */
function writeLockFile(directory: string, holder: LockHolder): void {
  const path = join(directory, LOCK_FILE_NAME);
  const text = encodeLockHolder(holder);
  try {
    writeWhole(path, text, 'wx');
  } catch (error) {
    if (errorCode(error) !== 'EEXIST') throw error;
    if (!mayBeLockFile(fs.readFileSync(path, 'utf8')))
      throw fileError('EEXIST', 'lock', path, 'another program made this file; choose an empty directory');
    const temporary = join(directory, unfinishedName(`${LOCK_FILE_NAME}.${process.pid}.tmp`));
    writeWhole(temporary, text, 'w');
    fs.renameSync(temporary, path);
  }
}

/** Writes the whole file or leaves none. A full disk may accept the name but not the bytes. */
function writeWhole(path: string, text: string, flag: 'w' | 'wx'): void {
  try {
    fs.writeFileSync(path, text, { flag, mode: 0o600 });
  } catch (error) {
    if (isFull(error)) fs.rmSync(path, { force: true });
    throw error;
  }
}

function isFull(error: unknown): boolean {
  return ['ENOSPC', 'EDQUOT'].includes(errorCode(error) ?? '');
}

function readHolder(directory: string): LockHolder | undefined {
  try {
    return decodeLockHolder(fs.readFileSync(join(directory, LOCK_FILE_NAME), 'utf8'));
  } catch (error) {
    if (errorCode(error) === 'ENOENT') return undefined;
    throw error;
  }
}
