/**
 * A command that reads a whole collection runs on its coordinator's copy. Other nodes may have written to the key
 * without that node, if it is not the slot's first owner or has been away. Then the differences are fetched first, by
 * pages of names and hashes, as in anti-entropy.
 *
 *   owners that can be reached ─► exchange-keys, page by page ─► merged here ─► the command is run
 *
 * For a large collection, the slot's leaves are compared before each page. If they are equal, the whole slot is equal
 * and no more pages are needed. Usually the other owner has just received what differed.
 *
 * After that the copy is known to be up to date until a record of the key comes from elsewhere, because this node runs
 * all commands on it. If other nodes ran some too, the pre-read before each command would show it (replication
 * pre-reads.ts).
 */
import { Buffer } from 'node:buffer';
import {
  type ExchangeKeysMessage,
  type ExchangeKeysReplyMessage,
  type ExchangeLeavesMessage,
  type ExchangeLeavesReplyMessage,
  type Millis,
  type ReplicaStore,
  slotOfAddress,
} from '@kvd/replication';
import type { MachineDependencies } from '../../../cluster/driver/effects.ts';
import { SizedCache } from '../../../runtime/sized-cache.ts';
import { textOf } from '../../replica/collections/order-cache.ts';
import { MissedWrites } from './missed-writes.ts';

/** Less than 5 ms of work on either side. */
const KEYS_PER_PAGE = 500;
/** Up to this many records are compared directly, without checking the leaves. */
const SMALL = 16;
/** A node that is silent for this long is no longer waited for. */
const TIMEOUT_MS = 10_000;
/** The longest that a request waits. The comparison continues, and a later request finds it done. */
const WAIT_MS = 1000;
/** After this time, a request stops waiting for silent nodes if enough others have been compared. */
const SILENT_MS = 100;
/** A node that has connected to this one may deliver hints for this long before it is reachable itself. */
const DIAL_BACK_MS = 1000;
/** The most keys marked as behind. Beyond that, a key's whole slot is marked. */
const BEHIND_MAX = 10_000;
/** How long a slot stays marked: several rounds of anti-entropy at the default interval. */
const SLOT_BEHIND_MS = 600_000;
/** While this many comparisons run, no new one starts unless a request waits for it. */
const UNAWAITED_MAX = 16;
/** The memory for keys known to be up to date. An evicted key is compared again when a command reads it. */
const KNOWN_BYTES_MAX = 8 * 1024 * 1024;
const KNOWN_BYTES = 256;
/** A suffix that sorts after all parts of a key, and before the next key. */
const BEHIND = Buffer.from([0xff]);
const NOTHING = Buffer.alloc(0);

export interface CollectionSyncDependencies extends MachineDependencies {
  readonly store: ReplicaStore;
  /** The owners of the slot. */
  readonly owners: (slot: number) => readonly string[];
  /** The node's copy of the slot lacks data: it lost its disk, or is new. */
  readonly isRebuilding: (node: string, slot: number) => boolean;
  /** When the node made its connection to this one. */
  readonly calledAtMs: (node: string) => Millis;
  readonly probe: (name: string) => void;
}

/** Counts the nodes, including this one, whose data for the key is all held here. */
interface Compared {
  readonly nodes: number;
  /** How many of them have an in-sync copy. */
  readonly inSync: number;
}

/** The comparison takes longer than a request may wait. */
const NOT_YET: Compared = { nodes: 0, inSync: 0 };
/** The same, while pages keep arriving. */
export const ADVANCING: Compared = { ...NOT_YET };

type Done = (compared: Compared) => void;

interface Wanted {
  /** The number of compared nodes that this request needs. */
  readonly enough: number;
  /** The time that the request has left. */
  readonly withinMs: Millis;
}

interface Waiting extends Pick<Wanted, 'enough'> {
  readonly done: Done;
  readonly untilMs: Millis;
}

interface Place {
  /** The stream of the request in flight. */
  stream: number;
  after: Uint8Array;
  /** The end of the range that the request in flight covers. */
  until: Uint8Array;
  /** The leaf of the slot differed a moment ago: a page is next. */
  differs: boolean;
}

interface Job {
  readonly address: Buffer;
  readonly name: string;
  readonly begunMs: Millis;
  /** When another node last replied. */
  heardMs: Millis;
  waiting: Waiting[];
  /** Nodes that were compared to the end. */
  readonly by: Set<string>;
  /** The local copy lacked data when the job began. If it has lost data since then, everything is compared again. */
  readonly wasCorrupt: boolean;
  /** Others have written to the key since. */
  isOutdated: boolean;
  /** Records that were fetched for it are being merged here. */
  merging: number;
  /** For each node, how far the comparison has got. */
  readonly open: Map<string, Place>;
  compared: Compared;
}

export class CollectionSync {
  readonly #deps: CollectionSyncDependencies;
  readonly #jobs = new Map<string, Job>();
  readonly #byStream = new Map<number, { readonly job: Job; readonly node: string }>();
  /** Keys of which this copy is up to date, and with which nodes it was compared. */
  readonly #known = new SizedCache<Pick<Job, 'compared' | 'by'> & { readonly isCaughtUp: boolean }>({
    bytesMax: KNOWN_BYTES_MAX,
  });
  /** Keys of which others were seen to know more. */
  readonly #behind = new Set<string>();
  /** Until when each key of a slot counts as behind, unless it has been compared since it last changed. */
  readonly #behindSlots = new Map<number, Millis>();
  readonly #missed = new MissedWrites(() => this.#deps.now());
  #isStopped = false;

  constructor(dependencies: CollectionSyncDependencies) {
    this.#deps = dependencies;
  }

  /**
   * Calls back once the copy of the collection is up to date with the reachable owners, or with NOT_YET when the request's
   * time is over, a second at most. `address` is the key's address.
   */
  ensure(address: Uint8Array, { enough, withinMs }: Wanted, done: Done): void {
    const known = this.#knownResult(address, enough);
    if (known !== undefined) return done(known);
    if (this.#isStopped) return done(NOT_YET);
    const untilMs = this.#deps.now() + Math.min(WAIT_MS, withinMs);
    this.#deps.out.wakeAt(untilMs);
    const running = this.#jobs.get(textOf(address));
    if (running === undefined) return this.#begin(address, [{ enough, done, untilMs }]);
    running.waiting.push({ enough, done, untilMs });
    this.#passSilent(running);
  }

  /**
   * Like `ensure`, for a caller that cannot wait. Returns how many in-sync copies hold nothing more of the collection
   * than this one, or undefined while that is being found out.
   */
  inSyncCopies(address: Uint8Array, enough: number): number | undefined {
    if (this.#isCorrupt(address)) return 0;
    const job = this.#jobs.get(textOf(address));
    const isFarEnough = job?.isOutdated === false && job.compared.nodes >= enough && !this.isArriving(address);
    const compared = isFarEnough ? job.compared : this.#knownResult(address, enough);
    if (compared === undefined) this.#deps.run(() => this.ensure(address, { enough, withinMs: WAIT_MS }, () => {}));
    return compared?.inSync;
  }

  /** Whether the latest comparison has fetched all that the owner holds of the collection. */
  wasComparedWith(address: Uint8Array, owner: string): boolean {
    const name = textOf(address);
    return (this.#known.get(name) ?? this.#jobs.get(name))?.by.has(owner) === true;
  }

  /** The result of an earlier comparison, if it still holds and covers enough nodes. */
  #knownResult(address: Uint8Array, enough: number): Compared | undefined {
    const known = this.#known.get(textOf(address));
    const isEnough = known !== undefined && (known.compared.nodes >= enough || this.#wereAllAsked(address, known.by));
    // What a corrupt copy was found to hold may be what it has lost.
    return isEnough && !this.#isCorrupt(address) && !this.isArriving(address) ? known.compared : undefined;
  }

  /** Ends all waits with NOT_YET. */
  stop(): void {
    this.#isStopped = true;
    for (const job of [...this.#jobs.values()]) for (const { done } of job.waiting.splice(0)) done(NOT_YET);
  }

  /**
   * Whether all reachable owners were compared. One that was silent for long is asked again. One that is being rebuilt
   * refuses, and is asked once it is in sync.
   */
  #wereAllAsked(address: Uint8Array, by: ReadonlySet<string>): boolean {
    const { owners, self, reachable, isRebuilding } = this.#deps;
    const slot = slotOfAddress(address);
    return owners(slot).every((node) => node === self || by.has(node) || !reachable(node) || isRebuilding(node, slot));
  }

  /** This node's own copy lacks data. */
  #isCorrupt(address: Uint8Array): boolean {
    return this.#deps.isRebuilding(this.#deps.self, slotOfAddress(address));
  }

  #begin(address: Uint8Array, waiting: Job['waiting']): void {
    const name = textOf(address);
    const { owners, self, reachable, now, out, probe } = this.#deps;
    const begunMs = now();
    const wasCorrupt = this.#isCorrupt(address);
    const job: Job = {
      address: Buffer.from(address),
      name,
      begunMs,
      heardMs: begunMs,
      waiting,
      by: new Set(),
      wasCorrupt,
      isOutdated: false,
      merging: 0,
      open: new Map(),
      compared: { nodes: 1, inSync: Number(!wasCorrupt) },
    };
    this.#jobs.set(name, job);
    out.wakeAt(begunMs + SILENT_MS);
    out.wakeAt(begunMs + TIMEOUT_MS);
    probe('collection-compared');
    const others = owners(slotOfAddress(address)).filter((node) => node !== self && reachable(node));
    // Inclusive: the record of the key itself is compared, too.
    for (const node of others)
      job.open.set(node, { stream: 0, after: address.subarray(0, -1), until: NOTHING, differs: false });
    for (const node of others) this.#ask(job, node);
    this.#settle(job);
  }

  /** Others know more of the key than this node: its copy is compared before the next command looks at it. */
  foundBehind(address: Uint8Array): void {
    this.changed(address);
    if (this.#behind.size < BEHIND_MAX) this.#behind.add(textOf(address));
    else this.#behindSlots.set(slotOfAddress(address), this.#deps.now() + SLOT_BEHIND_MS);
  }

  /** An element of the collection has arrived without the rest of its write. */
  foundMissed(address: Uint8Array, coordinator: string, ageMs: Millis): void {
    this.#missed.arrived(textOf(address), coordinator, ageMs);
  }

  /** Whether the copy may hold a part of a write, and a connected owner has all of it. */
  isArriving(address: Uint8Array): boolean {
    if (this.#missed.isIdle) return false;
    const { owners, self, reachable, calledAtMs, now } = this.#deps;
    return this.#missed
      .coordinatorsOf(textOf(address))
      .filter((node) => node !== self && owners(slotOfAddress(address)).includes(node))
      .some((node) => reachable(node) || now() < calledAtMs(node) + DIAL_BACK_MS);
  }

  isBehind(address: Uint8Array): boolean {
    if (this.isArriving(address)) return true;
    if (this.#behind.size > 0 && this.#behind.has(textOf(address))) return true;
    const untilMs = this.#behindSlots.get(slotOfAddress(address));
    return untilMs !== undefined && this.#deps.now() < untilMs && this.#known.get(textOf(address))?.isCaughtUp !== true;
  }

  /** False if `isBehind` is false for every key of the slot. */
  mayBeBehind(slot: number): boolean {
    return this.#behind.size > 0 || this.#behindSlots.has(slot) || !this.#missed.isIdle;
  }

  /**
   * Starts a background comparison of a key that is behind. Until it ends, each command on its parts asks the other
   * owners.
   */
  catchUp(address: Uint8Array): void {
    if (this.#jobs.size < UNAWAITED_MAX && this.isBehind(address) && !this.#jobs.has(textOf(address)))
      this.#begin(address, []);
  }

  /** A record of the key has come from elsewhere. */
  changed(address: Uint8Array): void {
    if (this.#known.size + this.#jobs.size === 0) return;
    const name = textOf(address);
    this.#known.delete(name);
    const job = this.#jobs.get(name);
    if (job?.merging === 0) job.isOutdated = true;
  }

  /** Called when the ring or the links between nodes have changed. */
  forget(): void {
    this.#known.clear();
  }

  /** Returns false if the reply does not belong to a request of this class. */
  receive(from: string, reply: ExchangeKeysReplyMessage | ExchangeLeavesReplyMessage): boolean {
    const asked = this.#byStream.get(reply.stream);
    if (asked === undefined || asked.node !== from) return false;
    this.#byStream.delete(reply.stream);
    const { job, node } = asked;
    job.heardMs = this.#deps.now();
    const place = job.open.get(node);
    if (place === undefined) return true;
    if (reply.status === 'refused') this.#lose(job, node);
    else if (reply.kind === 'exchange-leaves-reply') {
      place.differs = reply.differing.length > 0;
      if (place.differs) this.#ask(job, node);
      else this.#isCompared(job, node);
    } else {
      const next = reply.covered.length > 0 ? reply.covered : place.until;
      job.merging++;
      this.#deps.store.merge(reply.items, (error) =>
        this.#deps.run(() => {
          job.merging--;
          // The node was given up meanwhile, and the job may have ended without it.
          if (job.open.get(node) !== place) return;
          if (error !== undefined) return this.#lose(job, node);
          place.after = next;
          place.differs = false;
          if (Buffer.compare(next, endOf(job)) < 0) this.#ask(job, node);
          else this.#isCompared(job, node);
        }),
      );
    }
    return true;
  }

  /** Notes that all of the node's data for the key is now held here. */
  #isCompared(job: Job, node: string): void {
    job.open.delete(node);
    job.by.add(node);
    this.#missed.forget(job.name, node);
    const isInSync = !this.#deps.isRebuilding(node, slotOfAddress(job.address));
    job.compared = { nodes: job.compared.nodes + 1, inSync: job.compared.inSync + Number(isInSync) };
    this.#passSilent(job);
    this.#settle(job);
  }

  unreachable(node: string): void {
    for (const job of [...this.#jobs.values()]) if (job.open.has(node)) this.#lose(job, node);
  }

  tick(now: Millis): void {
    for (const job of [...this.#jobs.values()]) {
      this.#passSilent(job);
      const late = job.waiting.filter(({ untilMs }) => now >= untilMs);
      if (late.length > 0) job.waiting = job.waiting.filter(({ untilMs }) => now < untilMs);
      for (const { done } of late)
        done(job.heardMs > Math.max(job.begunMs + SILENT_MS, now - WAIT_MS) ? ADVANCING : NOT_YET);
      if (now < job.heardMs + TIMEOUT_MS) {
        this.#deps.out.wakeAt(job.heardMs + TIMEOUT_MS);
        continue;
      }
      for (const node of [...job.open.keys()]) this.#lose(job, node);
    }
  }

  /** Answers the requests that have enough compared nodes, once the other nodes are slow or have been silent for a while. */
  #passSilent(job: Job): void {
    if (this.isArriving(job.address)) return;
    const isEnough = job.waiting.length > 0 && job.waiting.every(({ enough }) => enough <= job.compared.nodes);
    const open = [...job.open.keys()];
    if (isEnough && open.length > 0 && open.every((node) => this.#deps.isSlow?.(node) === true)) {
      for (const node of open) this.#lose(job, node);
      return;
    }
    if (job.isOutdated || this.#hasLostData(job) || this.#deps.now() < job.begunMs + SILENT_MS) return;
    const { compared, waiting } = job;
    job.waiting = waiting.filter(({ enough }) => enough > compared.nodes);
    for (const { enough, done } of waiting) if (enough <= compared.nodes) done(compared);
  }

  #hasLostData({ address, wasCorrupt }: Job): boolean {
    return !wasCorrupt && this.#isCorrupt(address);
  }

  #lose(job: Job, node: string): void {
    this.#byStream.delete(job.open.get(node)?.stream ?? 0);
    job.open.delete(node);
    this.#missed.forget(job.name, node);
    this.#settle(job);
  }

  #ask(job: Job, node: string): void {
    const { store, ring, nextStream, out } = this.#deps;
    const place = job.open.get(node);
    if (place === undefined) return;
    const slot = slotOfAddress(job.address);
    const end = endOf(job);
    const { epoch: ringEpoch, replicas: group } = ring();
    const question = { stream: nextStream(), ringEpoch, group };
    let message: ExchangeKeysMessage | ExchangeLeavesMessage;
    try {
      const limit = place.differs ? KEYS_PER_PAGE : SMALL;
      const { keys, complete } = store.list(slot, { after: place.after, until: end, limit });
      if (complete || place.differs) {
        place.until = complete ? end : (keys.at(-1)?.address ?? end);
        message = { kind: 'exchange-keys', ...question, slot, after: place.after, until: place.until, keys };
      } else {
        const leaves = [{ slot, leaf: store.leaf(slot, group) }];
        message = { kind: 'exchange-leaves', ...question, fromSlot: slot, toSlot: slot, width: 1, leaves };
      }
    } catch {
      return this.#lose(job, node);
    }
    place.stream = question.stream;
    this.#byStream.set(question.stream, { job, node });
    out.send(node, message);
  }

  #settle(job: Job): void {
    if (job.open.size > 0 || this.#jobs.get(job.name) !== job) return;
    this.#jobs.delete(job.name);
    const { waiting } = job;
    // Each callback is called once, whatever still arrives for this job.
    job.waiting = [];
    if (this.#hasLostData(job)) return this.#begin(job.address, waiting);
    const isCaughtUp = !job.isOutdated && this.#wereAllAsked(job.address, job.by);
    this.#known.set(job.name, { compared: job.compared, by: job.by, isCaughtUp }, KNOWN_BYTES);
    if (isCaughtUp) this.#behind.delete(job.name);
    for (const { done } of waiting) done(this.isArriving(job.address) ? NOT_YET : job.compared);
  }
}

function endOf({ address }: Job): Buffer {
  return Buffer.concat([address, BEHIND]);
}
