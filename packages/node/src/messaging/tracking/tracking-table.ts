/**
 * Which clients of this node may have cached which keys. As in Redis, a key is tracked by its name in all databases.
 *
 * Invariant: a key is added before its read starts, and removed only with a message to the client.
 */
import { NextStep } from '../../runtime/next-step.ts';
import type { Timers } from '../../runtime/runtime.ts';
import type { Broker } from '../broker.ts';
import { type Change, type ChangeListener, Invalidations } from './invalidations.ts';
import type { Tracker } from './tracker.ts';

const CHECK_VIEW_MS = 250;
/** The memory that one client's entry for a key takes beside the name. */
const ENTRY_BYTES = 300;
/** A Map finds its first entry slowly after many deletions, so a full table evicts this share at once. */
const EVICTED_SHARE = 1 / 256;

export interface TrackingDependencies {
  readonly broker: Broker;
  readonly timers: Timers;
  readonly bytesMax: number;
  /**
   * Describes which nodes serve this node's reads. Other replicas may hold other values, so all keys are invalidated when
   * it changes. Undefined while reads are served by a node that cannot send notices here.
   */
  readonly view: () => string | undefined;
}

export class TrackingTable implements ChangeListener {
  readonly invalidations: Invalidations;
  readonly #deps: TrackingDependencies;
  /** By client ID. */
  readonly #trackers = new Map<number, Tracker>();
  readonly #broadcast = new Set<Tracker>();
  /** Oldest first. */
  readonly #byKey = new Map<string, Set<Tracker>>();
  readonly #check: NextStep;
  #bytes = 0;
  #isFlushDue = false;
  #view: string | undefined;

  constructor(dependencies: TrackingDependencies) {
    this.#deps = dependencies;
    this.invalidations = new Invalidations(dependencies.broker, dependencies.timers, this);
    this.#check = new NextStep(dependencies.timers, () => this.#checkView());
  }

  get counts(): Readonly<Record<'clients' | 'keys' | 'items' | 'prefixes', number>> {
    const trackers = [...this.#trackers.values()];
    const items = trackers.reduce((sum, { keys }) => sum + keys.size, 0);
    const prefixes = new Set(trackers.flatMap(({ options }) => options.prefixes)).size;
    return { clients: trackers.length, keys: this.#byKey.size, items, prefixes };
  }

  /** Calls back when the other nodes report their changes. */
  add(tracker: Tracker, done: () => void): void {
    if (this.#trackers.size === 0) {
      this.invalidations.setInterest(true);
      this.#view = this.#deps.view();
      this.#check.after(CHECK_VIEW_MS);
    }
    this.#trackers.set(tracker.client.id, tracker);
    if (tracker.options.mode === 'bcast') this.#broadcast.add(tracker);
    this.#deps.broker.whenAnnounced(() => {
      tracker.isActive = this.#trackers.get(tracker.client.id) === tracker;
      done();
    });
  }

  remove(tracker: Tracker): void {
    tracker.isActive = false;
    for (const key of tracker.keys) this.#forget(tracker, key);
    this.#broadcast.delete(tracker);
    if (!this.#trackers.delete(tracker.client.id) || this.#trackers.size > 0) return;
    this.invalidations.setInterest(false);
    this.#check.cancel();
  }

  track(tracker: Tracker, keys: Iterable<string>): void {
    for (const key of keys) this.#track(tracker, key);
    this.evict(tracker.client.keysMax());
  }

  read(clientId: number, keys: readonly string[]): void {
    const tracker = this.#trackers.get(clientId);
    if (tracker === undefined) return;
    if (tracker.options.redirect !== 0) for (const reads of tracker.scriptReads) for (const key of keys) reads.add(key);
    this.track(tracker, keys);
  }

  #track(tracker: Tracker, key: string): void {
    if (tracker.keys.has(key) || !tracker.isActive) return;
    tracker.keys.add(key);
    this.#byKey.set(key, (this.#byKey.get(key) ?? new Set<Tracker>()).add(tracker));
    this.#bytes += key.length + ENTRY_BYTES;
  }

  /** Invalidates the oldest keys while there are too many. With `keysMax` 0, only memory limits them. */
  evict(keysMax: number): void {
    const isFull = (): boolean => this.#bytes > this.#deps.bytesMax || (keysMax > 0 && this.#byKey.size > keysMax);
    if (!isFull()) return;
    let least = Math.floor(this.#byKey.size * EVICTED_SHARE);
    for (const [key, trackers] of this.#byKey) {
      if (least-- <= 0 && !isFull()) return;
      for (const tracker of trackers) this.invalidate(tracker, [key]);
    }
  }

  changed(changes: readonly Change[]): void {
    for (const change of changes)
      for (const tracker of this.#byKey.get(change.key) ?? [])
        if (tracker.hear(change)) this.invalidate(tracker, [change.key]);
    for (const tracker of this.#broadcast) {
      const keys = changes.filter((each) => tracker.hear(each) && tracker.client.mayRead(each)).map(({ key }) => key);
      this.invalidate(tracker, keys);
    }
  }

  /** Tells the client about those of the keys that it tracks. */
  invalidate(tracker: Tracker, keys: readonly string[]): void {
    if (!tracker.isActive) return;
    for (const key of keys) if (this.#forget(tracker, key)) tracker.client.invalidate([key]);
    for (const prefix of tracker.options.prefixes) {
      const matching = keys.filter((key) => key.startsWith(prefix));
      if (matching.length > 0) tracker.client.invalidate(matching);
    }
  }

  /** The calls of one turn make one message. */
  invalidateAll(): void {
    if (this.#isFlushDue || ![...this.#trackers.values()].some(({ isActive }) => isActive)) return;
    this.#isFlushDue = true;
    this.#deps.timers.defer(() => this.#flush());
  }

  #flush(): void {
    this.#isFlushDue = false;
    this.#byKey.clear();
    this.#bytes = 0;
    for (const tracker of this.#trackers.values()) tracker.keys.clear();
    for (const tracker of this.#trackers.values()) if (tracker.isActive) tracker.client.invalidate(null);
  }

  #forget(tracker: Tracker, key: string): boolean {
    if (!tracker.keys.delete(key)) return false;
    const trackers = this.#byKey.get(key) as Set<Tracker>;
    trackers.delete(tracker);
    if (trackers.size === 0) this.#byKey.delete(key);
    this.#bytes -= key.length + ENTRY_BYTES;
    return true;
  }

  #checkView(): void {
    const before = this.#view;
    this.#view = this.#deps.view();
    this.#check.after(CHECK_VIEW_MS);
    if (this.#view === undefined || this.#view !== before) this.invalidateAll();
  }
}
