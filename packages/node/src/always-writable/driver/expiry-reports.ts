/**
 * Reports expired keys and fields to tracking clients and as keyspace events.
 *
 * It follows the expiry index by the time that readers use. The removal of the data cannot do that job, because it stays
 * behind for minutes after a restart (peers/agreed-clock.ts). A record that is replaced first is reported at that moment.
 *
 * All owners see an expiry, and one publishes it. The others remember it for a moment, in case that one stops first.
 * Subscribers get it once, because both publish it under the same ID.
 */
import { Buffer } from 'node:buffer';
import {
  databaseOfAddress,
  decodeAddress,
  type DottedRecord,
  isElement,
  KEY_TYPES,
  keyAddressOf,
  shownUntilMs,
  slotOfAddress,
} from '@kvd/replication';
import { textOf } from '../../messaging/broker.ts';
import type { KeyEvent, KeyspaceEvents } from '../../messaging/keyspace-events.ts';
import type { Invalidations } from '../../messaging/tracking/invalidations.ts';
import type { DueRecord } from '../replica/records/expiry-index.ts';
import { Fifo } from '../../runtime/fifo.ts';
import type { DriverParts } from './driver-parts.ts';

const ENTRIES_PER_STEP = 128;
/** A few steps: a publisher may be a step behind when it stops, and this node notices that at its own next step. */
const KEPT_MS = 2500;
/** Far fewer than the IDs that the node of a subscriber remembers (messaging/broker.ts). */
const KEPT_MAX = 8192;
/** With KEPT_MAX, this bounds their memory. */
const KEPT_ADDRESS_BYTES_MAX = 1024;
const EXPIRED = { flag: 'x', name: 'expired' };
const FIELD_EXPIRED = { flag: 'h', name: 'hexpired' };
const DELETED = { flag: 'g', name: 'del' };

interface Expiry {
  readonly address: Uint8Array;
  readonly atMs: number;
  readonly event: Omit<KeyEvent, 'key'>;
}

export interface ExpiryReportsDependencies
  extends Pick<DriverParts, 'self' | 'placement' | 'keeper' | 'databases' | 'replica' | 'messages'> {
  readonly events: KeyspaceEvents;
  readonly invalidations: Invalidations;
  /** Whether the node is reachable, and has its data. */
  readonly isServing: (node: string) => boolean;
}

export class ExpiryReports {
  readonly #deps: ExpiryReportsDependencies;
  /** Before this time nobody listened, or this node was down and another owner reported. */
  #sinceMs: number;
  /** By database: the last entry that was reported, or the time of the first one that was not. */
  readonly #positions = new Map<number, DueRecord | number>();
  readonly #leftToOthers = new Fifo<Expiry & { publisher: string; readonly seenMs: number }>();

  constructor(dependencies: ExpiryReportsDependencies) {
    this.#deps = dependencies;
    this.#sinceMs = dependencies.replica.nowMs();
  }

  /** Returns true if more is due. Throws what the engine throws. */
  step(): boolean {
    const { events, invalidations, databases, keeper, replica } = this.#deps;
    const nowMs = replica.nowMs();
    this.#takeOver(nowMs);
    const hasGoneBack = databases.list.some((database) => this.#nextMs(database) > nowMs + 1);
    if (hasGoneBack || !(events.isOn || invalidations.isWanted)) {
      this.#sinceMs = nowMs;
      this.#positions.clear();
      return false;
    }
    let isMore = false;
    for (const database of databases.list) {
      const from = this.#positions.get(database) ?? this.#sinceMs;
      const due = keeper.stores.expiry.between(database, { from, untilMs: nowMs }, ENTRIES_PER_STEP);
      this.#positions.set(database, due[ENTRIES_PER_STEP - 1] ?? nowMs + 1);
      isMore ||= due.length === ENTRIES_PER_STEP;
      for (const { address, atMs, endsKey } of due) {
        invalidations.stored(address, undefined);
        if (endsKey || isElement(address)) this.#publish(address, atMs);
      }
    }
    return isMore;
  }

  /** A write, or the removal of expired data, replaces a record that has an entry in the index. */
  replaced(address: Uint8Array, record: DottedRecord): void {
    const { events, keeper, replica } = this.#deps;
    if (!events.isOn) return;
    const atMs = shownUntilMs(record);
    if (atMs < this.#sinceMs || atMs > (replica.longWrites.effectiveMs ?? replica.nowMs())) return;
    if (!this.#isReported(address, atMs)) this.#publish(address, atMs);
    if (isElement(address) && keeper.stores.summaries.liveOf(keyAddressOf(address), KEY_TYPES.indexOf('hash')) === 0)
      this.#publish(address, atMs, DELETED);
  }

  /** The index has only the first deadline of a record, so a removal that ends no key may strip unreported values. */
  removed({ address, atMs, endsKey }: DueRecord): void {
    if (!endsKey || !this.#isReported(address, atMs)) this.#deps.invalidations.stored(address, undefined);
  }

  #nextMs(database: number): number {
    const position = this.#positions.get(database) ?? this.#sinceMs;
    return typeof position === 'number' ? position : position.atMs;
  }

  #isReported(address: Uint8Array, atMs: number): boolean {
    const position = this.#positions.get(databaseOfAddress(address)) ?? this.#sinceMs;
    if (typeof position === 'number') return atMs < position;
    return (atMs - position.atMs || Buffer.compare(address, position.address)) <= 0;
  }

  #publish(
    address: Uint8Array,
    atMs: number,
    event: Omit<KeyEvent, 'key'> = isElement(address) ? FIELD_EXPIRED : EXPIRED,
  ): void {
    const { events, self, replica } = this.#deps;
    if (!events.isOn) return;
    const publisher = this.#publisherOf(address);
    if (publisher === self) return this.#publishHere({ address, atMs, event });
    if (address.length > KEPT_ADDRESS_BYTES_MAX) return;
    this.#leftToOthers.push({ address: Buffer.from(address), atMs, event, publisher, seenMs: replica.nowMs() });
    if (this.#leftToOthers.length > KEPT_MAX) this.#leftToOthers.shift();
  }

  /** The first owner that serves. It coordinates the key's writes, so it knows the latest TTL. */
  #publisherOf(address: Uint8Array): string {
    const owners = this.#deps.placement.ring.row(slotOfAddress(address));
    return owners.find(this.#deps.isServing) ?? (owners[0] as string);
  }

  /** Publishes the recent events whose publisher has gone, because it may not have got to them. */
  #takeOver(nowMs: number): void {
    const { self, isServing, replica } = this.#deps;
    const kept = this.#leftToOthers;
    while (kept.first !== undefined && kept.first.seenMs < nowMs - KEPT_MS) kept.shift();
    const recent = kept.toArray();
    const gone = [...new Set(recent.map(({ publisher }) => publisher))].filter((node) => !isServing(node));
    if (gone.length === 0) return;
    for (const expiry of recent.filter(({ publisher }) => gone.includes(publisher))) {
      expiry.publisher = this.#publisherOf(expiry.address);
      if (expiry.publisher !== self) continue;
      // After a later write, the event would tell subscribers that an existing key is gone.
      const { keyspace, key } = decodeAddress(expiry.address);
      if (expiry.event === FIELD_EXPIRED || !replica.mayHold(keyspace, Buffer.from(key), nowMs))
        this.#publishHere(expiry);
    }
  }

  /** The events of the write that has set the TTL may still wait for its quorum. */
  #publishHere({ address, atMs, event }: Expiry): void {
    const { events, replica, messages } = this.#deps;
    const { slot, keyspace, key: view } = decodeAddress(address);
    const key = Buffer.from(view);
    // The fields of a deleted hash stay until they are swept.
    if (isElement(address) && !replica.mayHold(keyspace, key)) return;
    messages.afterWrites(slot, () =>
      events.publish(keyspace, { ...event, key }, `${event.name} ${keyspace} ${atMs} ${textOf(key)}`),
    );
  }
}
