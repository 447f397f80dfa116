/**
 * The versions in use and the MANIFEST behind them. The current version is replaced when an edit is on disk, never
 * before; a file may go when no version that anyone holds names it.
 */
import { strict as assert } from 'node:assert';
import { manifestFileName } from '../file-system/file-names.ts';
import type { DirectoryLock, Done, File, FileSystem } from '../file-system/file-system.ts';
import { isOutOfFiles, isPassing } from '../file-system/io-error.ts';
import type { FileRemover } from '../file-system/file-remover.ts';
import { prepareCurrent, switchCurrent } from './current-file.ts';
import { applyEdit, type EngineState, snapshotEdit } from './engine-state.ts';
import { ManifestWriter } from './manifest.ts';
import type { BlobMeta } from '../blob/blob-format.ts';
import { fileNameOf, type TableMeta, type Version } from './version.ts';
import type { VersionEdit } from './version-edit.ts';

/** A MANIFEST is started anew when it is this large and several times its snapshot. */
const MANIFEST_BYTES_MIN = 256 * 1024;
const MANIFEST_GROWTH_MAX = 8;

export interface VersionSetDependencies {
  readonly fileSystem: FileSystem;
  readonly directory: string;
  readonly lock: DirectoryLock;
  readonly remover: FileRemover;
  /** Called once no version names the table or blob file any more. */
  readonly onFileUnused: (number: number, name: string) => void;
  /** The MANIFEST that `state` was read from, as long as none was written. */
  readonly foundManifest?: number;
}

/** `isUndone`: the MANIFEST in force is the one before, and holds nothing of the edit. */
type EditDone = (error: Error | undefined, isUndone?: boolean) => void;

interface PendingEdit {
  readonly edit: VersionEdit;
  readonly done: Done;
}

export class VersionSet {
  readonly #dependencies: VersionSetDependencies;
  #state: EngineState;
  #nextFileNumber: number;
  #manifest: ManifestWriter | undefined;
  /** The file of a MANIFEST that is being written, not yet in force. */
  #unfinished: { readonly name: string; readonly file: File } | undefined;
  #snapshotBytes = 0;
  /** The first is being written. */
  readonly #edits: PendingEdit[] = [];
  /** The error that left the contents of the MANIFEST unknown. */
  #doubt: Error | undefined;
  readonly #versionUses = new Map<Version, number>();
  readonly #fileUses = new Map<number, number>();
  /** Called when nobody holds any version. */
  #onUnheld: () => void = () => {};

  /** `state` is what recovery found; the first `apply` writes it to a MANIFEST of its own. */
  constructor(state: EngineState, dependencies: VersionSetDependencies) {
    this.#dependencies = dependencies;
    this.#state = state;
    this.#nextFileNumber = state.nextFileNumber;
    this.retain(state.version);
  }

  get state(): EngineState {
    return this.#state;
  }

  get current(): Version {
    return this.#state.version;
  }

  get manifestNumber(): number {
    return this.#manifest?.number ?? this.#dependencies.foundManifest ?? 0;
  }

  /** A number that no file has had. */
  newFileNumber(): number {
    return this.#nextFileNumber++;
  }

  /** Holds the version's files until `release`. */
  retain(version: Version): void {
    const uses = this.#versionUses.get(version) ?? 0;
    this.#versionUses.set(version, uses + 1);
    if (uses > 0) return;
    for (const { number } of version.files()) this.#fileUses.set(number, (this.#fileUses.get(number) ?? 0) + 1);
  }

  release(version: Version): void {
    const uses = this.#versionUses.get(version) ?? 0;
    assert.ok(uses > 0, 'a version was released more often than it was retained');
    if (uses > 1) {
      this.#versionUses.set(version, uses - 1);
      return;
    }
    this.#versionUses.delete(version);
    for (const file of version.files()) this.#dropFile(file);
    if (this.#versionUses.size === 0) this.#onUnheld();
  }

  /** Takes the place of `earlier`, a set over the same files: they stay as long as anybody reads from a version of it. */
  replace(earlier: VersionSet): void {
    const { current } = this;
    this.retain(current);
    earlier.#onUnheld = () => {
      // Whoever looks at the earlier set again afterwards holds nothing of this one.
      earlier.#onUnheld = () => {};
      this.release(current);
    };
    earlier.release(earlier.current);
  }

  /** Versions that somebody holds, the current one included. */
  get versionsHeld(): number {
    return this.#versionUses.size;
  }

  /**
   * Makes `edit` durable, then current, then calls `done`. One after another. After an error the MANIFEST may be in doubt:
   * the engine must take no more writes then, and every later edit gets the same error.
   */
  apply(edit: VersionEdit, done: Done): void {
    this.#edits.push({ edit, done });
    if (this.#edits.length === 1) this.#applyNext();
  }

  /** True when nobody knows what the MANIFEST holds. False after an error: that edit has failed, and later ones are taken. */
  get isInDoubt(): boolean {
    return this.#doubt !== undefined;
  }

  #applyNext(): void {
    const first = this.#edits[0] as PendingEdit;
    const edit = { ...first.edit, nextFileNumber: this.#nextFileNumber };
    const next = applyEdit(this.#state, edit);
    const finish: EditDone = (error, isUndone = false) => {
      if (error === undefined) this.#install(next);
      else if (!isUndone) this.#doubt = error;
      this.#edits.shift();
      const isNextHere = this.#edits.length > 0;
      first.done(error);
      // Otherwise the next edit that arrives starts itself.
      if (isNextHere) this.#applyNext();
    };
    if (this.#doubt !== undefined) return finish(this.#doubt);
    try {
      this.#checkLock();
      this.#write(edit, next, finish);
    } catch (error) {
      finish(error as Error);
    }
  }

  close(): void {
    this.#unfinished?.file.close();
    this.#manifest?.close();
    this.#unfinished = undefined;
    this.#manifest = undefined;
  }

  /** A temporary failure to open the lock file does not mean that another opener has it. */
  #checkLock(): void {
    try {
      this.#dependencies.lock.check();
    } catch (error) {
      if (!isOutOfFiles(error)) throw error;
    }
  }

  #write(edit: VersionEdit, next: EngineState, done: EditDone): void {
    const manifest = this.#manifest;
    const bringsInData = this.#bringsInData(edit);
    if (manifest !== undefined && !bringsInData && !this.#isGrown(manifest)) return manifest.append(edit, done);
    this.#startManifest(next, (error, isUndone = false) => {
      if (manifest === undefined || !isUndone) return done(error);
      this.#dropUnfinished();
      if (bringsInData) return done(error, true);
      // Keep the old MANIFEST until space is available again, or a file can be opened again.
      manifest.append(edit, done);
    });
  }

  #isGrown(manifest: ManifestWriter): boolean {
    return manifest.sizeBytes > Math.max(MANIFEST_BYTES_MIN, this.#snapshotBytes * MANIFEST_GROWTH_MAX);
  }

  /**
   * Whether the edit adds an ingested table. No log or other file knows of such a table, so nobody would notice if the
   * MANIFEST lost its end. The loss of a MANIFEST's beginning is always noticed.
   */
  #bringsInData({ added = [] }: VersionEdit): boolean {
    return added.some(({ table }) => table.globalSequence !== 0 && !this.#fileUses.has(table.number));
  }

  #startManifest(next: EngineState, done: EditDone): void {
    const { fileSystem, directory } = this.#dependencies;
    const number = this.newFileNumber();
    const name = manifestFileName(number);
    let isOldInForce = true;
    const fail = (error: unknown): void => done(error as Error, isOldInForce && isPassing(error));
    try {
      const file = fileSystem.open(`${directory}/${name}`, 'create');
      this.#unfinished = { name, file };
      const manifest = new ManifestWriter(file, number, next.features);
      manifest.append(snapshotEdit({ ...next, nextFileNumber: this.#nextFileNumber }), (error) => {
        if (error !== undefined) return fail(error);
        try {
          prepareCurrent(fileSystem, directory, number);
          isOldInForce = false;
          switchCurrent(fileSystem, directory);
          this.#replaceManifest(manifest);
        } catch (thrown) {
          return fail(thrown);
        }
        done(undefined);
      });
    } catch (error) {
      fail(error);
    }
  }

  /** Removes it at once: it may have taken the last room on the disk, and the next write needs some. */
  #dropUnfinished(): void {
    const unfinished = this.#unfinished;
    this.#unfinished = undefined;
    if (unfinished !== undefined) this.#dependencies.remover.removeNow(unfinished.name, () => unfinished.file.close());
  }

  /** The new MANIFEST is in force and durable: only now may the old one go. */
  #replaceManifest(manifest: ManifestWriter): void {
    const old = this.#manifest;
    this.#manifest = manifest;
    this.#unfinished = undefined;
    this.#snapshotBytes = manifest.sizeBytes;
    if (old === undefined) return;
    old.close();
    this.#dependencies.remover.remove(manifestFileName(old.number));
  }

  #install(next: EngineState): void {
    const before = this.#state.version;
    this.#state = next;
    if (next.version === before) return;
    this.retain(next.version);
    this.release(before);
  }

  #dropFile(file: TableMeta | BlobMeta): void {
    const { number } = file;
    const uses = (this.#fileUses.get(number) ?? 0) - 1;
    if (uses > 0) {
      this.#fileUses.set(number, uses);
      return;
    }
    this.#fileUses.delete(number);
    this.#dependencies.onFileUnused(number, fileNameOf(file));
  }
}
