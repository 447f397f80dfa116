/**
 * Turns loaded keys into records. Their dots come from an actor that is used for one page and never again, so they need
 * no lease, and no other write can claim to have seen them before it has.
 */
import { Buffer } from 'node:buffer';
import { NOTHING, Refused } from '@kvd/redis';
import {
  type Actor,
  applyWrite,
  collectionHeaderBytes,
  type DottedRecord,
  elementAddress,
  encodeRecord,
  FAMILY,
  FOREVER_MS,
  type HybridTime,
  KEY_TYPES,
  rerunsIn,
  type Stamp,
  storageKey,
  VersionVector,
} from '@kvd/replication';
import { PlainRecord } from '@kvd/replication/internal';
import type { LoadedKey } from '../../../backup/load-format.ts';
import { scoreEntryOf } from '../../replica/collections/score-index.ts';
import { encodeSummary } from '../../replica/collections/summary.ts';
import { fitsEngine } from '../../replica/records/known-address.ts';
import type { CopiedElement } from '../../replica/store/contents.ts';
import { MARK_BYTES } from '../../replica/store/list-positions.ts';
import { checked, storedElements } from '../../replica/store/restored-values.ts';
import type { PageBuilder } from '../bootstrap/page-builder.ts';

const ELEMENTS_PER_YIELD = 64;

/** The same origin and keys give the same records. */
export interface Origin {
  readonly actor: Actor;
  readonly hybridTime: HybridTime;
  readonly nowMs: number;
  readonly valueBytesMax: number;
}

export interface PlacedKey {
  readonly loaded: LoadedKey;
  readonly address: Buffer;
  /** The key has this counter, and one more for each element. */
  readonly firstCounter: number;
}

export class NewRecords {
  readonly #origin: Origin;
  readonly #builder: PageBuilder;
  readonly #absent = new PlainRecord();
  readonly #listMark: Buffer;
  #counter = 0;

  constructor(origin: Origin, builder: PageBuilder) {
    this.#origin = origin;
    this.#builder = builder;
    this.#listMark = Buffer.from(`${origin.actor}\x01`.slice(-MARK_BYTES), 'latin1');
    this.#absent.readAbsent();
  }

  /** Yields where it may pause. Returns false, and adds nothing, if the key is invalid, too large or has expired. */
  *add({ loaded, address, firstCounter }: PlacedKey): Generator<void, boolean> {
    this.#counter = firstCounter;
    if (!fitsEngine(address) || !this.#isAhead(loaded.expiresAtMs)) return false;
    if (loaded.type === 'string') return this.#addString(address, loaded);
    const elements = this.#sortedElements(address, loaded);
    if (elements === undefined) return false;
    yield* this.#addCollection(address, loaded, elements);
    return true;
  }

  #isAhead(deadlineMs: number | undefined): boolean {
    return deadlineMs === undefined || (deadlineMs > this.#origin.nowMs && deadlineMs < FOREVER_MS);
  }

  #addString(address: Buffer, { elements, expiresAtMs: deadlineMs }: LoadedKey): boolean {
    const value = elements[0]?.value ?? NOTHING;
    if (value.length > this.#origin.valueBytesMax) return false;
    const { dot, hybridTime } = this.#stamp();
    const record =
      deadlineMs === undefined
        ? this.#absent.overwritten(dot, hybridTime, value)
        : encodeRecord(applyWrite(undefined, { dot, hybridTime, value, supersedes: 'held', deadlineMs }));
    this.#builder.addRecord(address, record);
    return true;
  }

  #sortedElements(address: Buffer, { type, elements }: LoadedKey): readonly CopiedElement[] | undefined {
    const stored = storedElements({ type, elements: () => elements }, () => this.#listMark);
    try {
      const sorted = [...checked({ type, elements: stored }, this.#origin.valueBytesMax)];
      sorted.sort((a, b) => a.name.compare(b.name));
      const longest = sorted.reduce((a, b) => (b.name.length > a.name.length ? b : a));
      const isValid = ({ name, deadlineMs }: CopiedElement, i: number): boolean =>
        this.#isAhead(deadlineMs) && !sorted[i + 1]?.name.equals(name);
      const fits = fitsEngine(elementAddress(address, KEY_TYPES.indexOf(type), longest.name));
      return fits && sorted.every(isValid) ? sorted : undefined;
    } catch (error) {
      if (error instanceof Refused) return undefined;
      throw error;
    }
  }

  *#addCollection(address: Buffer, loaded: LoadedKey, elements: readonly CopiedElement[]): Generator<void> {
    const [code, count] = [KEY_TYPES.indexOf(loaded.type), elements.length];
    const { actor } = this.#origin;
    const entries: { readonly key: Buffer; readonly value: Buffer }[] = [];
    this.#builder.addRecord(address, encodeRecord(this.#header(loaded, this.#counter + count)));
    for (const { name, value: given, deadlineMs } of elements) {
      const [{ dot, hybridTime }, value] = [this.#stamp(), loaded.type === 'set' ? NOTHING : given];
      const record = applyWrite(undefined, { dot, hybridTime, value, supersedes: 'held', deadlineMs });
      this.#builder.addRecord(elementAddress(address, code, name), encodeRecord(record));
      if (loaded.type === 'zset') entries.push(scoreEntryOf(address, { name, value }, dot));
      if (dot.counter % ELEMENTS_PER_YIELD === 0) yield;
    }
    const summary = encodeSummary({
      ...{ live: count, stored: count, entries: 0, types: 1 << code, mayCount: false, isVolatile: false },
      mayExpire: elements.some(({ deadlineMs }) => deadlineMs !== undefined),
      seen: VersionVector.EMPTY.with({ actor, counter: this.#counter - 1 }),
      removed: VersionVector.EMPTY,
      reruns: rerunsIn([]),
    });
    entries.push({ key: storageKey(address, FAMILY.parts), value: summary });
    this.#builder.addEntries({ address, entries });
  }

  /** Its dot follows those of the elements, so that a delete that has seen it removes them. */
  #header({ type, expiresAtMs }: LoadedKey, counter: number): DottedRecord {
    const { actor, hybridTime } = this.#origin;
    return applyWrite(undefined, {
      dot: { actor, counter },
      hybridTime,
      value: collectionHeaderBytes(KEY_TYPES.indexOf(type), this.#listMark.readUInt32BE()),
      collection: 'mark',
      supersedes: 'held',
      deadlineMs: expiresAtMs,
      isNew: true,
    });
  }

  #stamp(): Stamp {
    return { dot: { actor: this.#origin.actor, counter: this.#counter++ }, hybridTime: this.#origin.hybridTime };
  }
}
