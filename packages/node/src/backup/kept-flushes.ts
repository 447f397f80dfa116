/**
 * The undo of FLUSHDB and FLUSHALL: checkpoints in `flushed/N` of the data directory, kept for `--keep-flushed`.
 *
 *   a flush ends a generation ─► note ─► checkpoint ─► the note names its folder ─► the generation may be deleted
 *
 * A flush only hides a generation, and nothing is written to it afterwards. So a checkpoint that is made after the flush
 * and before the deletion holds every write that this node has acknowledged, and no client has to wait for it.
 *
 * A crash in between loses nothing. The note of an always-writable database is stored in one batch with the new
 * generation, and a consistent database applies its log entry again. A note that is given up leaves the engine before
 * its generation is deleted or its folder is used again, so a note never stands for data that is gone.
 */
import { type DiskSpace, type Engine, WriteBatch } from '@kvd/lsm';
import { NextStep } from '../runtime/next-step.ts';
import type { Runtime } from '../runtime/runtime.ts';
import type { NodeConfig } from '../settings/config.ts';
import { type CheckpointFile, checkpointFiles, checkpointFolders, removeCheckpoint } from './checkpoint-folder.ts';
import {
  awaitsCheckpoint,
  deleteNote,
  type FlushNote,
  loadNotes,
  nameOfNote,
  ofLeastValuableFolder,
  putNote,
  surplusOf,
} from './flush-notes.ts';

const TICK_MS = 250;
/** A flushed shard waits this long for the others, so that they share a checkpoint. */
const GATHER_MS = 50;
/** A consistent database applies nothing while it waits, so a checkpoint that keeps failing is given up. */
const ATTEMPTS_MAX = 12;
/** Several checkpoints may hold this share of the disk together. */
const DISK_SHARE = 0.5;

export interface KeptFlushesDependencies {
  /** The node's own engine, which stores the notes. */
  readonly engine: Engine;
  readonly config: Pick<Required<NodeConfig>, 'dataDirectory' | 'keepFlushedMs'>;
  readonly runtime: Pick<Runtime, 'fileSystem' | 'timers' | 'log'>;
  readonly nowMs: () => number;
  /** With less free space than this, checkpoints are removed. */
  readonly freeBytesMin: () => number;
  /** Called when `oldestNeeded` may have risen. */
  readonly onReleased: () => void;
}

export interface KeptFlushStats {
  readonly count: number;
  /** The size of their files, including those that the live data still shares. */
  readonly bytes: number;
  /** Since the start: flushes that were given up before their time. */
  readonly dropped: number;
}

/** A checkpoint that is being read. Until it is released, only a full disk removes it. */
export interface BorrowedFlush {
  readonly path: string;
  readonly files: readonly CheckpointFile[];
  isKept(): boolean;
  release(): void;
}

/** Where the flushed data is. */
export interface FlushedData {
  readonly engine: Engine;
  /** Called when it may be deleted, whether or not it could be kept. */
  readonly done?: () => void;
  /** A shard's replica can be removed from an engine that stays open. */
  readonly isGone?: () => boolean;
}

interface Entry {
  note: FlushNote;
  /** Set while the checkpoint is due. */
  source: FlushedData | undefined;
  attempts: number;
  readers: number;
  /** It was given up, but its note may still be stored. */
  isDropped: boolean;
}

export class KeptFlushes {
  readonly #deps: KeptFlushesDependencies;
  readonly #directory: string;
  /** By the name of the note, oldest first. */
  readonly #entries = new Map<string, Entry>();
  /** The folders that have files. */
  readonly #folders = new Map<number, readonly CheckpointFile[]>();
  readonly #next: NextStep;
  #isStarted = false;
  #isMaking = false;
  #isRemoving = false;
  #bytes = 0;
  #dropped = 0;
  #lastDroppedId = '';

  constructor(dependencies: KeptFlushesDependencies) {
    this.#deps = dependencies;
    this.#directory = `${dependencies.config.dataDirectory}/flushed`;
    this.#next = new NextStep(dependencies.runtime.timers, () => this.#tick());
    try {
      this.#load();
    } catch (error) {
      dependencies.engine.report(error);
      dependencies.runtime.log('error', 'kept-flushes-unreadable', { error: (error as Error).message });
    }
  }

  /** Oldest first, including those that still wait for their checkpoint. */
  get notes(): readonly FlushNote[] {
    return this.#live.map(({ note }) => note);
  }

  get stats(): KeptFlushStats {
    const count = new Set(this.notes.flatMap(({ id, folder }) => (folder === undefined ? [] : id))).size;
    return { count, bytes: this.#bytes, dropped: this.#dropped };
  }

  /** Call it once the node knows the time. */
  start(): void {
    this.#isStarted = true;
    this.#wake();
  }

  stop(): void {
    this.#next.stop();
  }

  /** The oldest generation in the node's engine that must not be deleted yet; Infinity if there is none. */
  oldestNeeded(database?: number): number {
    let oldest = Infinity;
    for (const { note } of this.#entries.values()) {
      const isNeeded = awaitsCheckpoint(note) && note.pagedGeneration === undefined;
      if (isNeeded && note.database === (database ?? note.database)) oldest = Math.min(oldest, note.generation);
    }
    return oldest;
  }

  keep(note: FlushNote, source: FlushedData = { engine: this.#deps.engine }): void {
    const known = this.#entries.get(nameOfNote(note));
    if (known === undefined) this.#add(note, source);
    else if (known.source === undefined || note.isEmpty) source.done?.();
    else known.source = source;
    // If this write is lost, the next start makes a needless checkpoint.
    if (note.isEmpty && known === undefined)
      this.#deps.engine.commit(putNote(new WriteBatch().useReserve(), note), 'os', () => {});
    if (note.shard === undefined) this.#wake();
    // Empty shards do not wait, so their flushes could postpone the checkpoint for ever.
    else if (!note.isEmpty || !this.#next.isDue) this.#wake(GATHER_MS);
  }

  /** Undefined if there is no such checkpoint. */
  borrow(name: string): BorrowedFlush | undefined {
    const entry = this.#entries.get(name);
    if (entry?.note.folder === undefined || entry.isDropped) return undefined;
    entry.readers++;
    return {
      path: this.#pathOf(entry.note.folder),
      files: this.#folders.get(entry.note.folder) ?? [],
      isKept: () => !entry.isDropped,
      release: () => void entry.readers--,
    };
  }

  get #live(): readonly Entry[] {
    return [...this.#entries.values()].filter(({ isDropped }) => !isDropped);
  }

  #pathOf(folder: number): string {
    return `${this.#directory}/${folder}`;
  }

  #load(): void {
    const { engine, config, runtime } = this.#deps;
    const names = checkpointFolders(runtime.fileSystem, this.#directory);
    if (config.keepFlushedMs === 0 && names.length === 0) return;
    for (const folder of names.map(Number)) this.#measure(folder);
    for (const note of loadNotes(engine)) {
      const isLost =
        note.folder !== undefined && !this.#folders.get(note.folder)?.some(({ name }) => name === 'CURRENT');
      this.#add(note, { engine }).isDropped = isLost;
    }
    // This folder tells a start without the setting that there may be notes to remove.
    if (names.length === 0 && engine.state === 'open') runtime.fileSystem.mkdir(this.#pathOf(0));
  }

  #add(note: FlushNote, source: Entry['source']): Entry {
    const entry = {
      note,
      source: awaitsCheckpoint(note) ? source : undefined,
      attempts: 0,
      readers: 0,
      isDropped: false,
    };
    this.#entries.set(nameOfNote(note), entry);
    return entry;
  }

  #wake(delayMs = 0): void {
    if (!this.#isStarted || this.#entries.size + this.#folders.size === 0) return;
    this.#next.cancel();
    this.#next.after(delayMs);
  }

  /** Removals do not wait for a checkpoint, which may itself be waiting for space. */
  #tick(): void {
    if (this.#entries.size + this.#folders.size > 0 || this.#isMaking) this.#next.after(TICK_MS);
    this.#enforceLimits();
    if (!this.#isRemoving) void this.#removeDropped();
    const engine = this.#live.find(({ source }) => source !== undefined)?.source?.engine;
    if (engine !== undefined && !this.#isMaking) void this.#make(engine);
  }

  #enforceLimits(): void {
    const { config, nowMs } = this.#deps;
    const expiredUntilMs = config.keepFlushedMs === 0 ? Infinity : nowMs() - config.keepFlushedMs;
    const unread = (): readonly FlushNote[] => this.#live.flatMap(({ note, readers }) => (readers > 0 ? [] : note));
    for (const note of unread()) if (note.timeMs <= expiredUntilMs) this.#drop(note);
    for (const notes of Map.groupBy(unread(), ({ database }) => database).values())
      for (const note of surplusOf(notes)) this.#drop(note, 'larger or later flushes of the database are kept');
    // What is being removed may free enough.
    if (this.#unusedFolders().length > 0 || this.notes.every(({ isEmpty }) => isEmpty)) return;
    const { freeBytes = Infinity, totalBytes = Infinity } = this.#space() ?? {};
    if (freeBytes < this.#deps.freeBytesMin()) {
      for (const note of this.#folders.size > 0
        ? ofLeastValuableFolder(this.notes)
        : this.notes.filter(awaitsCheckpoint))
        this.#drop(note, 'the disk is nearly full');
    } else if (
      this.#folders.size > 1 &&
      this.stats.count > 1 &&
      this.#bytes > DISK_SHARE * totalBytes &&
      this.#live.every(({ readers }) => readers === 0)
    ) {
      for (const note of ofLeastValuableFolder(this.notes)) this.#drop(note, 'kept flushes hold half of the disk');
    }
  }

  #space(): DiskSpace | undefined {
    try {
      return this.#deps.runtime.fileSystem.space?.(this.#deps.config.dataDirectory);
    } catch {
      return undefined;
    }
  }

  /** `why` is given if the flush has not expired. */
  #drop(note: FlushNote, why?: string): void {
    const { id, database, isEmpty } = note;
    const entry = this.#entries.get(nameOfNote(note)) as Entry;
    entry.isDropped = true;
    this.#release(entry);
    if (why === undefined || isEmpty) return;
    // The shards of one flush count once.
    if (id === this.#lastDroppedId) return;
    this.#lastDroppedId = id;
    this.#dropped++;
    this.#deps.runtime.log('warn', 'flush-not-kept', { id, database, why });
  }

  #release(entry: Entry): void {
    const { source } = entry;
    entry.source = undefined;
    source?.done?.();
  }

  #unusedFolders(): readonly number[] {
    const used = new Set(this.notes.map(({ folder }) => folder));
    return [...this.#folders.keys()].filter((folder) => !used.has(folder));
  }

  async #removeDropped(): Promise<void> {
    const dropped = [...this.#entries.values()].flatMap(({ note, isDropped }) => (isDropped ? note : []));
    const folders = this.#unusedFolders();
    this.#isRemoving = true;
    try {
      if (dropped.length > 0) {
        await this.#write(dropped.reduce(deleteNote, new WriteBatch()));
        for (const note of dropped) this.#entries.delete(nameOfNote(note));
        if (!this.#next.isStopped) this.#deps.onReleased();
      }
    } catch {
      // The next tick tries again. On a full disk, the files have to go first.
    }
    for (const folder of folders) {
      if (this.#next.isStopped) return;
      await removeCheckpoint(this.#deps.runtime, this.#pathOf(folder));
      this.#setFiles(folder, []);
    }
    this.#isRemoving = false;
  }

  /** One checkpoint serves all flushes that wait for this engine, such as those of a FLUSHALL. */
  async #make(engine: Engine): Promise<void> {
    const { runtime } = this.#deps;
    const asked = this.#live;
    const waiting = (): readonly Entry[] => asked.filter(({ source }) => source?.engine === engine);
    const folder = this.#freeFolder();
    this.#isMaking = true;
    try {
      await removeCheckpoint(runtime, this.#pathOf(folder));
      await engine.checkpoint(this.#pathOf(folder));
      if (this.#next.isStopped) return;
      for (const { note, source } of waiting()) if (source?.isGone?.()) this.#drop(note, 'the replica was removed');
      await this.#write(waiting().reduce((batch, { note }) => putNote(batch, { ...note, folder }), new WriteBatch()));
      if (this.#next.isStopped) return;
      for (const [id, parts] of Map.groupBy(waiting(), ({ note }) => note.id)) {
        const [database, keys] = [parts[0]?.note.database, parts.reduce((sum, { note }) => sum + note.keys, 0)];
        runtime.log('info', 'flush-kept', { id, database, keys, undo: `kvctl restore --flushed --id ${id}` });
      }
      for (const entry of waiting()) {
        entry.note = { ...entry.note, folder };
        this.#release(entry);
      }
      this.#deps.onReleased();
      this.#wake();
    } catch (error) {
      if (this.#next.isStopped) return;
      for (const entry of waiting())
        if (++entry.attempts >= ATTEMPTS_MAX) this.#drop(entry.note, (error as Error).message);
    }
    this.#measure(folder);
    this.#isMaking = false;
  }

  #freeFolder(): number {
    const named = new Set(Array.from(this.#entries.values(), ({ note }) => note.folder));
    let folder = 0;
    while (named.has(folder) || this.#folders.has(folder)) folder++;
    return folder;
  }

  #write(batch: WriteBatch): Promise<void> {
    return this.#deps.engine.write(batch.useReserve(), { durability: 'sync' });
  }

  #measure(folder: number): void {
    try {
      this.#setFiles(folder, checkpointFiles(this.#deps.runtime.fileSystem, this.#pathOf(folder)));
    } catch {
      // The folder was not made, or cannot be read. It is emptied before its next use.
    }
  }

  #setFiles(folder: number, files: readonly CheckpointFile[]): void {
    if (files.length === 0) this.#folders.delete(folder);
    else this.#folders.set(folder, files);
    // Checkpoints of one engine share tables.
    const sizes = new Map(
      [...this.#folders.values()].flat().map(({ name, sizeBytes }) => [`${name} ${sizeBytes}`, sizeBytes]),
    );
    this.#bytes = [...sizes.values()].reduce((sum, sizeBytes) => sum + sizeBytes, 0);
  }
}
