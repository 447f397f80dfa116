/** Answers the requests that coordinators send to this node's replica: to store records, to show them, to scan, and probes. */
import type { Engine } from '@kvd/lsm';
import { ColdRead, DiskWait, overlapReads } from '@kvd/lsm/internal';
import {
  type Consistency,
  type FetchMessage,
  type HealthMessage,
  itemsOf,
  type RefusedItem,
  type ReplicaItem,
  type ReplicateMessage,
  type ScanMessage,
  type ScanReplyMessage,
  slotOfAddress,
  SLOT_MAX,
} from '@kvd/replication';
import { FENCED, isStoredDespite, MIXED, type ReadBatches } from '@kvd/replication/internal';
import { STREAM_READ, streamKind } from '../../cluster/driver/stream-ids.ts';
import type { MemberVersions } from '../../peers/member-versions.ts';
import type { WhenLoaded } from '../replica/grouped-merge.ts';
import { type FetchEvents, type Fetched, RecordFetch, readAtOnce } from '../replica/record-fetch.ts';
import type { Read } from '../requests/request.ts';
import { isAddress } from '../replica/records/known-address.ts';
import { refusedFetch, refusedScan } from '../replica/replica-contract.ts';
import { StillCounting } from '../replica/transactions/transaction-limits.ts';
import type { PeerWatch } from './routing/peer-watch.ts';
import type { StageDependencies } from './stage.ts';

/** From this version of the peer protocol on, a sender can divide a batch in two. */
const DIVIDES_VERSION = 9;
const NOTHING = new Uint8Array(0);

export interface ReplicaRequestsDependencies extends StageDependencies {
  readonly versions: Pick<MemberVersions, 'hasMemberBelow'>;
  readonly reads: Pick<ReadBatches<Read>, 'selfWaits'>;
  readonly engine: Engine;
}

export class ReplicaRequests {
  readonly #deps: ReplicaRequestsDependencies;
  readonly #watch: PeerWatch;

  constructor(deps: ReplicaRequestsDependencies, watch: PeerWatch) {
    this.#deps = deps;
    this.#watch = watch;
  }

  replicate(from: string, message: ReplicateMessage): void {
    const { waitingMerges } = this.#deps;
    // Background work must stay within the step that the scheduler has given it.
    if (message.purpose === 'handoff' || message.purpose === 'exchange') this.#replicate(from, message);
    else if (waitingMerges.isIdle || !waitingMerges.holdsAny(message.items))
      this.#replicate(from, message, this.#whenLoaded);
    else this.#whenLoaded(message.items, () => this.#replicate(from, message));
  }

  readonly #whenLoaded: WhenLoaded = (items, resume) => {
    const bytes = items.reduce((sum, { record }) => sum + record.length, 0);
    this.#deps.waitingMerges.add(items.flatMap(addressesIn), bytes, resume);
  };

  #replicate(from: string, message: ReplicateMessage, whenLoaded?: WhenLoaded): void {
    const deps = this.#deps;
    const fenced = message.purpose === 'write' ? this.#fence(from, message) : [];
    const merged = (reason: string, items: readonly RefusedItem[]): void => {
      const refused = fenced.length === 0 ? items : [...fenced, ...items];
      const notStored = items.filter((item) => !isStoredDespite(item.reason));
      this.#watch.replicated(message, notStored, deps.now());
      const status = reason === '' ? 'stored' : 'refused';
      deps.reply(from, { kind: 'replicate-reply', stream: message.stream, status, reason, refused });
    };
    deps.replica.merges.replicate(from, message, merged, whenLoaded);
  }

  /** Notes who writes in the slots, and returns the items that the fence stops. */
  #fence(from: string, { items }: ReplicateMessage): readonly RefusedItem[] {
    const { fence } = this.#deps;
    const now = this.#deps.now();
    const fenced: RefusedItem[] = [];
    const isPassedOver = this.#deps.status.slow.portionsOf(from) > 0;
    for (let item = 0; item < items.length; item++) {
      const slot = slotOfAddress((items[item] as ReplicaItem).address);
      if (slot > SLOT_MAX) continue;
      if (isPassedOver && fence.stops(from, slot, now)) fenced.push({ item, reason: FENCED });
      fence.wrote(from, slot, now);
    }
    return fenced;
  }

  probe(from: string, { stream }: HealthMessage): void {
    const deps = this.#deps;
    const { durability } = deps.config.consistency as Consistency;
    deps.replica.settled(durability, () => deps.send(from, { kind: 'health-reply', stream }));
  }

  /** `mayWait`: the records have just been loaded, so the fetch reads all of them at once, whatever that takes. */
  fetch(from: string, message: FetchMessage, mayWait = false): void {
    const { engine, replica, waitingMerges } = this.#deps;
    if (!replica.longWrites.isIdle && this.#waitsForLongWrite(from, message)) return;
    if (!waitingMerges.isIdle && !mayWait && isPreRead(message) && waitingMerges.holdsAny(message.addresses))
      return this.#fetchAgain(from, message);
    const fetch = new RecordFetch(replica.fetchParts, message, from, this.#fetchEvents);
    if (mayWait) readAtOnce(fetch);
    else if (!overlapReads(engine, fetch)) this.#noteWait(fetch);
  }

  readonly #fetchEvents: FetchEvents<FetchMessage> = {
    answer: (fetch, fetched) => {
      if (fetch.hasWaited) this.#deps.run(this.#answerAfterWait.bind(this, fetch, fetched));
      else this.#answerFetch(fetch.from, fetch.request, fetched as Fetched);
    },
    isGivenUp: ({ from, request }, waited) => !isPreRead(request) && this.#divides(from, request, waited),
  };

  #noteWait(fetch: RecordFetch<FetchMessage>): void {
    const { self, reads, run, now } = this.#deps;
    fetch.hasWaited = true;
    if (fetch.from === self) run(() => reads.selfWaits(fetch.request.stream, now()));
  }

  /** The records of a pre-read, and the fence, must be from one moment. So a pre-read that has waited begins again. */
  #answerAfterWait({ from, request }: RecordFetch<FetchMessage>, fetched: Fetched | undefined): void {
    if (fetched === undefined || isPreRead(request)) this.#fetchAgain(from, request);
    else this.#answerFetch(from, request, fetched);
  }

  #fetchAgain(from: string, message: FetchMessage): void {
    const { waitingMerges } = this.#deps;
    const fetch = (): void => this.fetch(from, message, true);
    if (waitingMerges.holdsAny(message.addresses)) waitingMerges.add(message.addresses, 0, fetch);
    else fetch();
  }

  /** Asks the sender to divide the batch, so that the reads of cached records do not wait for a slow disk. */
  #divides(from: string, { stream, addresses }: FetchMessage, waited: readonly number[]): boolean {
    const { versions, run, reply } = this.#deps;
    if (waited.length === addresses.length || versions.hasMemberBelow(DIVIDES_VERSION)) return false;
    const records = addresses.map((_, at) => (waited.includes(at) ? undefined : NOTHING));
    run(() => reply(from, { kind: 'fetch-reply', stream, ...refusedFetch(MIXED), records }));
    return true;
  }

  /** A strict reader sees only what has reached the disk. */
  #answerFetch(from: string, message: FetchMessage, { status, reason, role, doubt, records }: Fetched): void {
    const { stream, addresses, durability } = message;
    const isFenced = status === 'ok' && this.#deps.status.slow.portionsOf(from) > 0 && this.#isFenced(from, addresses);
    const reply = {
      kind: 'fetch-reply',
      stream,
      status,
      reason: isFenced ? FENCED : reason,
      role,
      doubt,
      records,
    } as const;
    if (durability === undefined || reply.status === 'refused') return this.#deps.reply(from, reply);
    this.#deps.replica.settled(durability, (error) =>
      this.#deps.run(() =>
        this.#deps.reply(from, error === undefined ? reply : { ...reply, ...refusedFetch('failed') }),
      ),
    );
  }

  /** The sender splits a refused batch, so that only the reads of the held slot wait. */
  #waitsForLongWrite(from: string, message: FetchMessage): boolean {
    const {
      replica: { longWrites },
      run,
      reply,
    } = this.#deps;
    const slots = message.addresses.filter(isAddress).map(slotOfAddress);
    const held = slots.find((slot) => longWrites.holds(slot));
    if (held === undefined) return false;
    if (message.isBatch && slots.some((slot) => slot !== held))
      reply(from, { kind: 'fetch-reply', stream: message.stream, ...refusedFetch(MIXED) });
    else longWrites.wait(held, () => run(() => this.fetch(from, message)));
    return true;
  }

  #isFenced(from: string, addresses: readonly Uint8Array[]): boolean {
    const now = this.#deps.now();
    return addresses.some((address) => this.#deps.fence.stops(from, slotOfAddress(address), now));
  }

  /** A count of keys waits for the long writes that are queued now. It then runs before the next one begins. */
  scan(from: string, message: ScanMessage, diskWait: DiskWait = new DiskWait(this.#deps.engine)): void {
    const { longWrites } = this.#deps.replica;
    const held = message.counted && longWrites.lastHeldIn(message.counted);
    if (held === undefined) this.#scan(from, message, diskWait);
    else longWrites.wait(held, () => this.#deps.run(() => this.#scan(from, message, diskWait)));
  }

  #scan(from: string, message: ScanMessage, diskWait: DiskWait): void {
    let page: Omit<ScanReplyMessage, 'kind' | 'stream'>;
    try {
      page = diskWait.run(
        () => this.#scanned(message),
        () => message.counted === undefined,
      );
    } catch (error) {
      if (error instanceof StillCounting)
        return this.#deps.scheduler.later(() => this.#deps.run(() => this.scan(from, message, diskWait)));
      if (!(error instanceof ColdRead)) throw error;
      return diskWait.whenLoaded(() => this.#deps.run(() => this.scan(from, message, diskWait)));
    }
    this.#deps.reply(from, { kind: 'scan-reply', stream: message.stream, ...page });
  }

  #scanned(message: ScanMessage): Omit<ScanReplyMessage, 'kind' | 'stream'> {
    const { replica, placement } = this.#deps;
    const runs = message.counted ?? [{ from: message.fromSlot, to: message.toSlot }];
    if (runs.some(({ from, to }) => placement.isAnyOutdated(from, to, message.header.ringEpoch)))
      return refusedScan('epoch');
    return message.counted === undefined ? replica.scan(message) : replica.countKeys(message, message.counted);
  }
}

function isPreRead({ stream }: FetchMessage): boolean {
  return streamKind(stream) !== STREAM_READ;
}

function addressesIn(item: ReplicaItem): readonly Uint8Array[] {
  try {
    return itemsOf(item).map(({ address }) => address);
  } catch {
    // The merge refuses the malformed bundle.
    return [];
  }
}
