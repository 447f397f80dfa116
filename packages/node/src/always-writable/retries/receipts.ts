/**
 * Remembers the latest commands that other coordinators have run in single-slot databases. If a coordinator is lost
 * before it answers, the entry node sends the request here, and one of three things is known:
 *
 * - Its receipt is here: the stored bundle is replicated again, and the client gets the reply of the first run.
 * - It has certainly not reached this copy: some commands may then run although their keys have changed (working-set.ts).
 * - Neither: it runs only if its keys hold nothing newer.
 *
 * Each receipt names the one before it, so a replica notices a missed bundle. That, a forgotten receipt and a record
 * that arrives without one make it unsure of all requests sent until then. Nothing here is stored.
 */
import { Buffer } from 'node:buffer';
import {
  databaseOfAddress,
  generationOfAddress,
  type HybridTime,
  keyAddressOf,
  murmur3,
  type Receipt,
  type RequestId,
  slotOfAddress,
} from '@kvd/replication';
import { onlySlotOf } from '../../cluster/databases/database-layout.ts';
import type { Received } from '../requests/stages.ts';

/** Between one and two times this much is kept. Only the requests that were in flight last are ever asked for. */
const KEPT_BYTES = 2 * 1024 * 1024;
/** What a kept bundle takes in the heap, beside its bytes. */
const ENTRY_BYTES = 256;
const BUNDLE_BYTES_MAX = 256 * 1024;
/** This many of the node's own runs are recognized when another coordinator replicates them again. */
const OWN_RUNS_MAX = 8192;
/** Keys that share a bucket only make each other's requests unsure. */
const KEY_BUCKETS = 1024;

export interface ReceivedRun {
  readonly bundle: Buffer;
  /** The run conflicts with a write of another coordinator, or is the second run of its request. */
  readonly isOvertaken: boolean;
}

interface SlotLog {
  /** By coordinator, the request number of its last receipt. */
  readonly last: Map<string, number>;
  /** A request that was sent until this time may have run unnoticed. */
  unsureUntil: HybridTime;
}

export class Receipts {
  /** No record that has arrived was made of a request sent after this time. */
  readonly #now: () => HybridTime;
  /** By slot, the request number of the last receipt that this node has issued. */
  readonly #issued = new Map<number, number>();
  /** By request, the hash of the bundle that this node has made of it; oldest first. */
  readonly #ownRuns = new Map<string, number>();
  readonly #slots = new Map<number, SlotLog>();
  /** When a key last changed without a receipt. */
  readonly #changedAt = new Float64Array(KEY_BUCKETS);
  #recent = new Map<string, ReceivedRun>();
  #older = new Map<string, ReceivedRun>();
  #recentBytes = 0;
  /** When the last of `#older` arrived. */
  #olderUntil: HybridTime = 0;
  #forgottenUntil: HybridTime = 0;

  constructor(now: () => HybridTime) {
    this.#now = now;
  }

  /** The receipt for a write that this node has run; undefined outside single-slot databases. */
  issue({ slot, address, origin, n }: Received, reply: Uint8Array): Receipt | undefined {
    if (!hasReceipts(address)) return undefined;
    const previous = this.#issued.get(slot) ?? 0;
    this.#issued.set(slot, n);
    return { entry: origin.id.entry, n, previous, reply };
  }

  /** Call it with the bundle that carries a receipt of this node. */
  ran(receipt: Receipt, bundle: Uint8Array): void {
    if (this.#ownRuns.size >= OWN_RUNS_MAX)
      for (const name of [...this.#ownRuns.keys()].slice(0, OWN_RUNS_MAX / 2)) this.#ownRuns.delete(name);
    this.#ownRuns.set(nameOf(receipt), hashOf(bundle));
  }

  isOwnRun(receipt: Receipt, bundle: Uint8Array): boolean {
    const hash = this.#ownRuns.get(nameOf(receipt));
    return hash !== undefined && hash === hashOf(bundle);
  }

  /** Call it when the bundle of a client's write has been merged. It copies the bundle. */
  received(coordinator: string, slot: number, receipt: Receipt, bundle: Uint8Array, isOvertaken: boolean): void {
    const log = this.#slots.get(slot) ?? { last: new Map(), unsureUntil: 0 };
    const isKept = bundle.length <= BUNDLE_BYTES_MAX;
    if (!isKept || log.last.get(coordinator) !== receipt.previous) log.unsureUntil = this.#now();
    log.last.set(coordinator, receipt.n);
    this.#slots.set(slot, log);
    if (!isKept) return;
    if (this.#recentBytes >= KEPT_BYTES) this.#forgetOlder();
    const isSecondRun = this.find(receipt) !== undefined;
    this.#recent.set(nameOf(receipt), { bundle: Buffer.from(bundle), isOvertaken: isOvertaken || isSecondRun });
    this.#recentBytes += bundle.length + ENTRY_BYTES;
  }

  /** Call it when a record has changed the copy without a receipt: a plain write, a hint or a repair. */
  changed(address: Uint8Array): void {
    if (hasReceipts(address)) this.#changedAt[bucketOf(keyAddressOf(address))] = this.#now();
  }

  /** Call it when any key of the slot may have changed without a receipt. */
  changedAll(slot: number): void {
    const log = this.#slots.get(slot);
    if (log !== undefined) log.unsureUntil = this.#now();
  }

  /** Call it when merged records may not have reached the engine. */
  clear(): void {
    this.#ownRuns.clear();
    this.#forgetOlder();
    this.#forgetOlder();
  }

  find(request: Pick<RequestId, 'entry' | 'n'>): ReceivedRun | undefined {
    const name = nameOf(request);
    return this.#recent.get(name) ?? this.#older.get(name);
  }

  /** Whether a request without a receipt, first sent at `since`, has certainly left no trace in the copy of the key. */
  isUnseen(keyAddress: Uint8Array, since: HybridTime): boolean {
    const unsureUntil = this.#slots.get(slotOfAddress(keyAddress))?.unsureUntil ?? Infinity;
    const changedAt = this.#changedAt[bucketOf(keyAddress)] as HybridTime;
    return hasReceipts(keyAddress) && since > Math.max(unsureUntil, changedAt, this.#forgottenUntil);
  }

  #forgetOlder(): void {
    [this.#older, this.#recent, this.#recentBytes] = [this.#recent, new Map(), 0];
    [this.#forgottenUntil, this.#olderUntil] = [this.#olderUntil, this.#now()];
  }
}

/** Receipts cost each write a copy of its reply and records, so only the databases of job queues have them. */
function hasReceipts(address: Uint8Array): boolean {
  return onlySlotOf(databaseOfAddress(address), generationOfAddress(address)) !== undefined;
}

function nameOf({ entry, n }: Pick<RequestId, 'entry' | 'n'>): string {
  return `${entry} ${n}`;
}

function hashOf(bytes: Uint8Array): number {
  return murmur3(bytes, bytes.length, 0)[0] >>> 0;
}

function bucketOf(keyAddress: Uint8Array): number {
  return hashOf(keyAddress) % KEY_BUCKETS;
}
