/** What a transaction remembers about each record that it has read or written. */
import { Buffer } from 'node:buffer';
import {
  type DottedRecord,
  type KeyType,
  type LiveValue,
  type Reruns,
  rerunsIn,
  typeOfValue,
  VersionVector,
  winner,
  withoutFirstRuns,
} from '@kvd/replication';
import type { OrderId } from '../collections/order-cache.ts';
import { elementValue, removedAt } from '../collections/visibility.ts';
import type { StringDraft } from './string-draft.ts';
import type { Touched, TouchedOrder } from './touched-order.ts';

export const DELETE_HELD = { type: 'delete', supersedes: 'held', answer: 'presence' } as const;

/** The record of a key, and what is known of its collection. */
export class TouchedKey {
  readonly own: Touched;
  readonly address: Buffer;
  /** Its record before the commands, merged with what other owners hold. */
  readonly found: DottedRecord | undefined;
  /** The elements that were looked at, by `subkeyOf`. */
  readonly elements: Map<string, Touched> = new Map();
  /** An element is appended when it is first looked at, and with each change. */
  readonly log: Touched[] = [];
  /** The elements before this position of `log` were deleted with the key. */
  logStart = 0;
  /** The element that was last pushed to a list. It is the outermost on its side while `log` has that length. */
  lastPush: { readonly side: string; readonly name: Buffer; readonly logLength: number } | undefined;
  /** The names that follow the last popped element, the next one last. They hold until another element is changed. */
  lastPop: { readonly side: string; readonly names: Buffer[]; logLength: number } | undefined;
  /** Set on first use, like `size`. */
  orders: Map<OrderId, TouchedOrder> | undefined;
  size: number | undefined;
  /** How many of these are entries of a stream. Valid only while `size` is set and above 0. */
  entries: number | undefined;
  /**
   * `size` started from a count that may include hidden elements that are not swept yet. They have expired, or a lost
   * coordinator added them.
   */
  countsHidden = false;
  /**
   * No element of its collection is known, and too few owners could be asked. If there really is none, the next element
   * creates a new collection. If there is one, living too long is the smaller harm.
   */
  isFoundEmpty = false;
  /** The record goes to the other owners even if it is unchanged. */
  mustReplicate = false;
  isWatched = false;
  /** A joint write leaves it as it is. */
  isKept = false;
  /** The encoded context of a live value that other replicas hold. */
  seenLive: Uint8Array | undefined;
  /** Its header does not name the changed elements yet. */
  hasUnnamedElements = false;
  #draft: StringDraft | undefined;
  readonly #nowMs: number;
  /** The state of the record from which `#value` and `#removed` were derived. */
  #derivedFrom: DottedRecord | undefined;
  #value: LiveValue | undefined;
  #removed = VersionVector.EMPTY;
  /** A command asks for the same element several times, and a counter is costly to add up. */
  #lastElement: DottedRecord | undefined;
  #lastValue: LiveValue | undefined;

  constructor(own: Touched, nowMs: number) {
    this.own = own;
    this.found = own.record;
    this.address = own.address;
    this.#nowMs = nowMs;
  }

  /** The key's value, or the header of its collection. */
  get value(): LiveValue | undefined {
    this.#derive();
    return this.#value;
  }

  /** If set, it has later bytes than `value`. */
  get draft(): StringDraft | undefined {
    return this.#draft?.isBasedOn(this.value) ? this.#draft : undefined;
  }

  set draft(draft: StringDraft | undefined) {
    this.#draft = draft;
  }

  /** Whether the commands have written a value, a header or a tombstone. */
  get hasNewValue(): boolean {
    return this.own.record?.values.some(({ dot }) => !this.found?.context.covers(dot)) === true;
  }

  /** Whether a pre-read has shown writes to the key that the local copy lacks. */
  get isBehind(): boolean {
    return this.found?.context !== this.own.before?.context;
  }

  get type(): KeyType | undefined {
    const { value } = this;
    return value && typeOfValue(value);
  }

  /** The dots of the elements that were removed with the collection. */
  get removed(): VersionVector {
    this.#derive();
    return this.#removed;
  }

  /** Writes to the collection that two coordinators may have run. */
  get reruns(): Reruns {
    return rerunsIn(this.own.record?.values ?? []);
  }

  /** What readers see of an element with this record. */
  valueIn(element: DottedRecord | undefined): LiveValue | undefined {
    const { removed } = this;
    if (element !== this.#lastElement) this.#lastValue = elementValue(element, removed, this.#nowMs);
    this.#lastElement = element;
    return this.#lastValue;
  }

  /** The element's record without the first run of any write that another coordinator has run again. */
  withoutLostRuns(address: Buffer, element: DottedRecord | undefined): DottedRecord | undefined {
    const { reruns } = this;
    if (element === undefined || reruns.size === 0) return element;
    return withoutFirstRuns(element, reruns, address.subarray(this.address.length));
  }

  #derive(): void {
    const { record } = this.own;
    if (record === this.#derivedFrom) return;
    this.#derivedFrom = record;
    this.#lastElement = this.#lastValue = undefined;
    this.#value = record && winner(record, this.#nowMs);
    this.#removed = record === undefined ? VersionVector.EMPTY : removedAt(record, this.#nowMs);
  }
}

/** The type code and name of an element, one character per byte. */
export function subkeyOf(code: number, name: Uint8Array): string {
  return String.fromCharCode(code) + Buffer.prototype.latin1Slice.call(name);
}
