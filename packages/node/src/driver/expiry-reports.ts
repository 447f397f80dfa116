/**
 * Reports expired keys and fields to tracking clients and as keyspace events.
 *
 * It follows the expiry index by the time that readers use. The removal of the data cannot do that job, because it stays
 * behind for minutes after a restart (peers/agreed-clock.ts). A record that is replaced first is reported at that moment.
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
} from '@kvd/replication';
import { textOf } from '../messaging/broker.ts';
import type { KeyEvent, KeyspaceEvents } from '../messaging/keyspace-events.ts';
import type { Invalidations } from '../messaging/tracking/invalidations.ts';
import type { DueRecord } from '../replica/records/expiry-index.ts';
import type { NodeParts } from './node-parts.ts';

const ENTRIES_PER_STEP = 128;
const EXPIRED = { flag: 'x', name: 'expired' };
const FIELD_EXPIRED = { flag: 'h', name: 'hexpired' };
const DELETED = { flag: 'g', name: 'del' };

export interface ExpiryReportsDependencies
  extends Pick<NodeParts, 'self' | 'placement' | 'keeper' | 'databases' | 'replica'> {
  readonly events: KeyspaceEvents;
  readonly invalidations: Invalidations;
  /** Whether the node is reachable, and has its data. */
  readonly isServing: (node: string) => boolean;
  readonly holds: (database: number, key: Buffer) => boolean;
}

export class ExpiryReports {
  readonly #deps: ExpiryReportsDependencies;
  /** Before this time nobody listened, or this node was down and another owner reported. */
  #sinceMs: number;
  /** By database: the last entry that was reported, or the time of the first one that was not. */
  readonly #positions = new Map<number, DueRecord | number>();

  constructor(dependencies: ExpiryReportsDependencies) {
    this.#deps = dependencies;
    this.#sinceMs = dependencies.replica.nowMs();
  }

  /** Returns true if more is due. Throws what the engine throws. */
  step(): boolean {
    const { events, invalidations, databases, keeper, replica } = this.#deps;
    const nowMs = replica.nowMs();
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
    if (atMs < this.#sinceMs || atMs > replica.nowMs()) return;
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

  /** Only the first owner that serves publishes. It coordinates the key's writes, so it knows the latest TTL. */
  #publish(
    address: Uint8Array,
    atMs: number,
    event: Omit<KeyEvent, 'key'> = isElement(address) ? FIELD_EXPIRED : EXPIRED,
  ): void {
    const { events, placement, self, isServing, holds } = this.#deps;
    if (!events.isOn) return;
    const { slot, keyspace, key } = decodeAddress(address);
    const owners = placement.ring.row(slot);
    if ((owners.find(isServing) ?? owners[0]) !== self) return;
    // The fields of a deleted hash stay until they are swept.
    if (isElement(address) && !holds(keyspace, Buffer.from(key))) return;
    events.publish(keyspace, { ...event, key }, `${event.name} ${keyspace} ${atMs} ${textOf(key)}`);
  }
}
