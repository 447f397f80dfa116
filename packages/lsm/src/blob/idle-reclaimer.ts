/**
 * Frees deleted and overwritten large values while few writes arrive. A delete takes a few bytes, so it may stay in the
 * memtable or an upper level indefinitely, and the sizes there do not show how much it hides.
 *
 *   quiet ─► sample the references in tables, by bytes ─► look their keys up ─► compact the tables with hidden values
 *
 * No value is read. A table is scanned once, and later checks only look up the same few keys.
 */
import { Buffer } from 'node:buffer';
import { HIDDEN_SHARE } from '../compaction/picking/overwrite-picker.ts';
import { sizeOf } from '../compaction/picking/picker.ts';
import { KIND_BLOB_REFERENCE, kindAt, sequenceAt, userKeyOf } from '../encoding/internal-key.ts';
import type { EngineParts } from '../engine-parts.ts';
import { called } from '../promises.ts';
import type { TimerHandle } from '../runtime/timers.ts';
import type { TableMeta, Version } from '../version/version.ts';
import { decodeReference } from './blob-format.ts';
import { blobBytesOf } from './table-references.ts';

const CHECK_MS = 10_000;
/** The engine is quiet if less than this was written since the last check. Less is not worth reclaiming either. */
const LITTLE_BYTES = 1024 * 1024;
const PROBES = 64;
const ENTRIES_PER_TURN = 1000;
/** The probes are shifted by multiples of the golden ratio, so that they do not fall in step with a pattern of deletes. */
const SHIFT = 0.618034;

interface Probe {
  readonly table: TableMeta;
  readonly key: Buffer;
  readonly sequence: number;
  readonly id: number;
}

/** The sampling of one table, between two of its steps. */
interface Sample {
  readonly table: TableMeta;
  readonly count: number;
  probes: readonly Probe[];
  /** The blob bytes of the entries that it has passed. */
  bytes: number;
  /** The internal key at which it goes on; undefined at the end. */
  next: Buffer | undefined;
}

export interface IdleReclaimerDependencies {
  readonly parts: () => EngineParts;
  readonly flush: () => Promise<void>;
  readonly compactRange: (range: Readonly<Record<'gte' | 'lte', Buffer>>) => Promise<void>;
}

export class IdleReclaimer {
  readonly #deps: IdleReclaimerDependencies;
  #timer: TimerHandle | undefined;
  /** The state at the last check. */
  #version: Version | undefined;
  #memtableBytes = 0;
  /** The sequence at which the probes of that version were last looked up. */
  #checkedSequence: number | undefined;
  #probes = new Map<TableMeta, readonly Probe[]>();

  constructor(dependencies: IdleReclaimerDependencies) {
    this.#deps = dependencies;
    this.#schedule();
  }

  /** Call it when the engine closes. A check that is running ends at its next step. */
  stop(): void {
    if (this.#timer !== undefined) this.#deps.parts().dependencies.timers.clearTimer(this.#timer);
  }

  #schedule(): void {
    const { dependencies, health, options, background } = this.#deps.parts();
    if (health.status === 'closed' || options.readOnly) return;
    this.#timer = dependencies.timers.setIdleTimer?.(CHECK_MS, () => {
      this.#timer = undefined;
      // Flushes and compactions report their own failures, which leaves tables that cannot be read.
      void this.#check()
        .catch((error: unknown) => health.refusal ?? background.quarantine(error))
        .then(() => this.#schedule());
    });
  }

  async #check(): Promise<void> {
    const { tree, versions, snapshots, options } = this.#deps.parts();
    const [{ bytesUsed }, sequence] = [tree.active, snapshots.oldest ?? tree.lastSequence];
    // While a sealed memtable waits for its flush, the tables are unchanged, and the active memtable seems to have shrunk.
    const isQuiet = this.#isUnchanged && tree.sealed.length === 0 && bytesUsed - this.#memtableBytes < LITTLE_BYTES;
    [this.#version, this.#memtableBytes] = [versions.current, bytesUsed];
    if (!isQuiet) this.#checkedSequence = undefined;
    if (!isQuiet || sequence === this.#checkedSequence) return;
    const tables = versions.current.tables();
    const blobBytes = blobBytesOf(tables);
    const allowedBytes = Math.max(LITTLE_BYTES, (sizeOf(tables) + blobBytes) * HIDDEN_SHARE.usual);
    // Large values that were deleted before their flush are still in the log.
    if (tree.active.valueBytesFrom(options.blobValueBytesMin || Infinity) > allowedBytes) return this.#deps.flush();
    const hidden = blobBytes > allowedBytes ? await this.#hiddenProbes(tables, sequence) : [];
    if (this.#isUnchanged && (hidden.length / PROBES) * blobBytes > allowedBytes)
      for (const { smallest, largest } of new Set(hidden.map(({ table }) => table)))
        await this.#deps.compactRange({ gte: userKeyOf(smallest), lte: userKeyOf(largest) });
    this.#checkedSequence = sequence;
  }

  /** Whether the tables are those of the last check, and can all be compacted. Their files stay while this is true. */
  get #isUnchanged(): boolean {
    const { health, versions, background } = this.#deps.parts();
    return health.refusal === undefined && versions.current === this.#version && background.damaged.tables.size === 0;
  }

  /** The probes whose values no reader at `sequence` or later can see. */
  async #hiddenProbes(tables: readonly TableMeta[], sequence: number): Promise<readonly Probe[]> {
    const [known, hidden] = [this.#probes, [] as Probe[]];
    const [stepBytes, { reads }] = [blobBytesOf(tables) / PROBES, this.#deps.parts()];
    this.#probes = new Map();
    let bytes = 0;
    for (const table of tables) {
      const before = Math.round(bytes / stepBytes);
      bytes += blobBytesOf([table]);
      const count = Math.round(bytes / stepBytes) - before;
      if (count === 0) continue;
      const kept = known.get(table);
      const probes = kept?.length === count ? kept : await this.#sample(table, count);
      this.#probes.set(table, probes);
      if (!(await this.#nextTurn())) return [];
      const isHidden = (probe: Probe): boolean =>
        this.#isUnchanged && probe.sequence <= sequence && reads.referenceOf(probe.key, sequence)?.id !== probe.id;
      await this.#overlap(probes.length, (at) => isHidden(probes[at] as Probe) && hidden.push(probes[at] as Probe));
      if (!this.#isUnchanged) return [];
    }
    return hidden;
  }

  /** Each probe stands for the same share of the table's blob bytes. There are fewer if the tables change meanwhile. */
  async #sample(table: TableMeta, count: number): Promise<readonly Probe[]> {
    const sample: Sample = { table, count, probes: [], bytes: 0, next: table.smallest };
    await new Promise((loaded) => this.#deps.parts().loader.load([{ table, from: 0, until: table.sizeBytes }], loaded));
    while (sample.next !== undefined && (await this.#nextTurn()))
      await this.#overlap(1, () => this.#isUnchanged && this.#sampleSome(sample));
    return sample.probes;
  }

  /** Looks at the next entries. It changes the sample only at its end, because any read may interrupt it. */
  #sampleSome(sample: Sample): void {
    const { table, count } = sample;
    const [stepBytes, probes] = [blobBytesOf([table]) / count, [...sample.probes]];
    const entries = this.#deps.parts().tables.get(table).iterator({ fillCache: false });
    const nextAt = (): number => stepBytes * (probes.length + (((table.number + probes.length) * SHIFT) % 1));
    let { bytes } = sample;
    entries.seek(sample.next as Buffer);
    for (let seen = 0; entries.valid() && probes.length < count && seen < ENTRIES_PER_TURN; seen++, entries.next()) {
      const key = entries.key();
      if (kindAt(key, key.length) !== KIND_BLOB_REFERENCE) continue;
      const { id, recordBytes } = decodeReference(entries.value());
      bytes += recordBytes;
      while (nextAt() < bytes)
        probes.push({ table, key: Buffer.from(userKeyOf(key)), sequence: sequenceAt(key, key.length), id });
    }
    const next = entries.valid() && probes.length < count ? Buffer.from(entries.key()) : undefined;
    Object.assign(sample, { probes, bytes, next });
  }

  /** Runs the reads while the event loop goes on. */
  #overlap(count: number, work: (index: number) => unknown): Promise<void> {
    const read = (index: number): boolean => {
      work(index);
      return true;
    };
    return called((done) =>
      this.#deps.parts().overlapped.run({ count, read, done: (error) => done(error as Error | undefined) }),
    );
  }

  /** Lets other work run. Returns false if the check must end. */
  async #nextTurn(): Promise<boolean> {
    await new Promise<void>((resolve) => this.#deps.parts().dependencies.timers.defer(resolve));
    return this.#isUnchanged;
  }
}
