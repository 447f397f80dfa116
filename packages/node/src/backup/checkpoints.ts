/**
 * The checkpoints that backups are reading, in `checkpoints/N` of the data directory. A checkpoint links the engine's
 * tables, so it takes space only as compactions replace them. It is removed when its owner is done, and at the next start.
 * The checkpoints of kept flushes are read in the same way, but only borrowed.
 *
 *   node-local area   `last-backup` → milliseconds since 1970, in decimal
 */
import { Buffer } from 'node:buffer';
import { type Engine, type File, type FileSystem, WriteBatch } from '@kvd/lsm';
import { DATABASES, FAMILY, localKey } from '@kvd/replication';
import { Refused } from '@kvd/redis';
import { SHARDS_MAX } from '@kvd/ring/internal';
import type { FileTransfer, PieceSource } from '../peers/file-transfer.ts';
import { sha256 } from '../runtime/node-mac.ts';
import type { Runtime } from '../runtime/runtime.ts';
import { type CheckpointFile, checkpointFiles, checkpointFolders, removeCheckpoint } from './checkpoint-folder.ts';
import type { BorrowedFlush, KeptFlushes } from './kept-flushes.ts';
import { FileChunks, type StoredFile } from './file-chunks.ts';

/** For each engine. A backup holds up to two at a time. */
const CHECKPOINTS_MAX = 4;
/** For each connection. At worst, each shard of a FLUSHALL has a checkpoint of its own. */
const OPEN_FLUSHES_MAX = DATABASES * SHARDS_MAX;
const LAST_BACKUP = localKey(FAMILY.nodeState, Buffer.from('last-backup'));

export interface Checkpoint {
  /** Valid for the owner only. */
  readonly number: number;
  /** Valid for every connection, and never used again. */
  readonly name: string;
  readonly files: readonly CheckpointFile[];
}

interface Held {
  readonly name: string;
  readonly owner: object;
  readonly path: string;
  /** One of these two is set. */
  readonly engine?: Engine;
  readonly flush?: BorrowedFlush;
  /** Settles when the checkpoint is made. */
  readonly made?: Promise<unknown>;
  files: readonly CheckpointFile[];
}

export interface CheckpointsDependencies {
  readonly engine: Engine;
  readonly flushes: KeptFlushes;
  readonly fileTransfer: FileTransfer;
  readonly runtime: Pick<Runtime, 'fileSystem' | 'timers' | 'log' | 'random'>;
}

export class Checkpoints {
  readonly #deps: CheckpointsDependencies;
  readonly #fileSystem: FileSystem;
  readonly #directory: string;
  readonly #held = new Map<number, Held>();
  /** The SHA-256 of tables and blob files, by name. While an engine is open, a name never stands for other bytes. */
  readonly #sums = new WeakMap<Engine, Map<string, string>>();
  readonly #cleaned: Promise<unknown>;

  constructor(dependencies: CheckpointsDependencies, dataDirectory: string) {
    this.#deps = dependencies;
    this.#fileSystem = dependencies.runtime.fileSystem;
    this.#directory = `${dataDirectory}/checkpoints`;
    this.#cleaned = Promise.all(
      checkpointFolders(this.#fileSystem, this.#directory).map((name) =>
        removeCheckpoint(dependencies.runtime, `${this.#directory}/${name}`),
      ),
    );
  }

  get flushes(): KeptFlushes {
    return this.#deps.flushes;
  }

  /** When this node last took part in a complete backup; 0 if it never has. */
  get lastBackupMs(): number {
    return Number(this.#deps.engine.getSync(LAST_BACKUP)?.toString() ?? 0);
  }

  recordBackup(nowMs: number): Promise<void> {
    return this.#deps.engine.write(new WriteBatch().useReserve().put(LAST_BACKUP, `${nowMs}`));
  }

  /** The checkpoint holds all that the engine held at the call. Rejects with Refused, or as the engine does. */
  async begin(owner: object, engine: Engine = this.#deps.engine): Promise<Checkpoint> {
    if ([...this.#held.values()].filter((held) => held.engine === engine).length >= CHECKPOINTS_MAX)
      throw new Refused('ERR kvd: other backups of this node are running; wait until they end');
    const { number, name } = this.#newIdentity();
    const path = `${this.#directory}/${number}`;
    const made = this.#cleaned.then(() => engine.checkpoint(path));
    const held: Held = { name, owner, path, engine, made: made.catch(() => {}), files: [] };
    this.#held.set(number, held);
    await made;
    held.files = checkpointFiles(this.#fileSystem, path);
    const present = new Set(held.files.map(({ name }) => name));
    this.#sums.set(engine, new Map([...(this.#sums.get(engine) ?? [])].filter(([name]) => present.has(name))));
    return { number, name, files: held.files };
  }

  /** Throws Refused. */
  openFlushed(owner: object, id: string): Checkpoint {
    if (
      [...this.#held.values()].filter((held) => held.owner === owner && held.flush !== undefined).length >=
      OPEN_FLUSHES_MAX
    )
      throw new Refused('ERR kvd: this connection has too many flushes open; send KVD.BACKUP END');
    const flush = this.flushes.borrow(id);
    if (flush === undefined) throw new Refused('ERR kvd: this member keeps no such flush; see KVD.BACKUP FLUSHES');
    const [{ number, name }, { path, files }] = [this.#newIdentity(), flush];
    this.#held.set(number, { name, owner, path, flush, files });
    return { number, name, files };
  }

  /** One chunk from the offset on, of at most `length` bytes. Only files that `begin` has listed can be read. */
  async read(owner: object, file: FileOfCheckpoint, offset: number, length: number = Infinity): Promise<Buffer> {
    const { sizeBytes, open } = this.#stored(owner, file);
    const head = { sizeBytes: Math.min(sizeBytes, offset + length), open };
    const bytes = await this.#transfer(new FileChunks(head, offset, (chunk) => chunk));
    const waitMs = this.#deps.fileTransfer.delayAfter(bytes.length);
    if (waitMs > 0) await new Promise<void>((resolve) => this.#deps.runtime.timers.set(waitMs, resolve));
    return bytes;
  }

  async sum(owner: object, file: FileOfCheckpoint): Promise<string> {
    const [{ name }, stored] = [file, this.#stored(owner, file)];
    const { engine } = this.#find(owner, file);
    const sums = engine && this.#sums.get(engine);
    const known = sums?.get(name);
    if (known !== undefined) return known;
    const hash = sha256();
    const take = (chunk: Buffer): string | undefined =>
      chunk.length === 0 ? hash.digest('hex') : void hash.update(chunk);
    const sum = await this.#transfer(new FileChunks(stored, 0, take));
    if (/\.(?:sst|blob)$/.test(name)) sums?.set(name, sum);
    return sum;
  }

  /** Removes the owner's checkpoints. Never rejects. */
  async end(owner: object): Promise<void> {
    for (const [number, held] of [...this.#held]) {
      if (held.owner !== owner) continue;
      // The number stays taken until its directory is empty.
      this.#held.set(number, { ...held, owner: this, files: [] });
      await held.made;
      if (held.flush === undefined) await removeCheckpoint(this.#deps.runtime, held.path);
      else held.flush.release();
      this.#held.delete(number);
    }
  }

  #newIdentity(): Omit<Checkpoint, 'files'> {
    const { random } = this.#deps.runtime;
    let number = 0;
    while (this.#held.has(number)) number++;
    return { number, name: `backup-${random.uint32()}-${random.uint32()}` };
  }

  #transfer<Piece>(source: PieceSource<Piece>): Promise<Piece> {
    return new Promise((resolve, reject) => this.#deps.fileTransfer.read(source, resolve, reject));
  }

  #stored(owner: object, file: FileOfCheckpoint): StoredFile {
    // The checkpoint may end between two chunks, and another may get its number.
    const open = (): File => this.#fileSystem.open(this.#find(owner, file).path, 'read');
    return { sizeBytes: this.#find(owner, file).sizeBytes, open };
  }

  #find(
    owner: object,
    { checkpoint, name }: FileOfCheckpoint,
  ): { path: string; sizeBytes: number; engine: Engine | undefined } {
    for (const [number, held] of this.#held) {
      if (held.name !== checkpoint && (number !== checkpoint || held.owner !== owner)) continue;
      if (held.flush?.isKept() === false)
        throw new Refused('ERR kvd: the kept flush was removed, because the disk is nearly full');
      const file = held.files.find((each) => each.name === name);
      if (file !== undefined) return { path: `${held.path}/${name}`, sizeBytes: file.sizeBytes, engine: held.engine };
    }
    throw new Refused('ERR kvd: this connection has no such checkpoint or file; send KVD.BACKUP BEGIN');
  }
}

export interface FileOfCheckpoint {
  /** Its number or its name. */
  readonly checkpoint: number | string;
  readonly name: string;
}
