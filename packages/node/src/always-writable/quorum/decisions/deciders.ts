/** This node as a decider: it connects the machines of replication/src/decisions to the disk, the ring and the other nodes. */
import { decodeBundle } from '@kvd/replication';
import type { StableTime } from '../../../cluster/replicas/stable-time.ts';
import type { WriteBatch } from '@kvd/lsm';
import type { ReplicaStore } from '@kvd/replication';
import { type DecideMessage, decisions, FETCHED_SLOTS, firstAddressOf, SlotPulls } from '@kvd/replication/internal';
import { SLOT_COUNT } from '@kvd/ring';
import type { RingChanges } from '../../../cluster/consensus/ring-changes.ts';
import { decidersOf, isGone, slotsToEnrol, sourcesOf } from '../../../cluster/decider-sets.ts';
import { STREAM_GROUP, STREAM_READ } from '../../../cluster/driver/stream-ids.ts';
import type { ReplicaStates } from '../../../cluster/replicas/replica-states.ts';
import type { MemberVersions } from '../../../peers/member-versions.ts';
import type { DecisionStore } from '../../replica/decisions/decision-store.ts';
import { addressProblem } from '../../replica/records/known-address.ts';
import { failed, OTHER_RING, type Refusal, withoutMajority } from '../../requests/refusals.ts';
import { firstRequestNumber } from '../../retries/request-ids.ts';
import type { StageDependencies } from '../stage.ts';

/** The first peer protocol with exact decisions. */
export const DECISIONS_VERSION = 9;
/** A message leaves at once when its notes are this large. */
const MESSAGE_BYTES = 128 * 1024;
/** The memory for recent decisions. */
const RECENT_BYTES = 6 * 1024 * 1024;

export interface DecidersDependencies extends StageDependencies {
  readonly copies: ReplicaStates;
  readonly store: ReplicaStore;
  readonly versions: MemberVersions;
  readonly stable: StableTime;
  readonly changes: RingChanges;
}

/** What the queue of requests hears. */
export interface DeciderListener {
  ended(slot: number, outcome: decisions.RoundOutcome): void;
  lateVote(from: string, id: number, isStored: boolean): void;
  /** The slot may be ready for its next decision. */
  wake(slot: number): void;
}

interface Unsent {
  readonly notes: decisions.Note[];
  bytes: number;
}

export class Deciders {
  readonly chains: decisions.Chains;
  readonly recent = new decisions.RecentDecisions(RECENT_BYTES);
  readonly decider: decisions.Decider;
  readonly catchUp: decisions.CatchUp;
  readonly pulls: SlotPulls;
  readonly #deps: DecidersDependencies;
  readonly #enrolment: decisions.Enrolment;
  /** The notes of this turn, by receiver. */
  readonly #unsent = new Map<string, Unsent>();
  /** By the deciders of a slot, the others among them. */
  readonly #partners = new WeakMap<readonly string[], readonly string[]>();
  /** The ring that is being stored has withdrawn this node from slots. */
  #isRingChanging = false;

  constructor(deps: DecidersDependencies, listener: DeciderListener) {
    const { self, placement, replica, status, copies, run, now, wakeAt } = deps;
    const stored = replica.decisions;
    let lastId = firstRequestNumber(deps.runtime.secrets);
    this.#deps = deps;
    this.chains = new decisions.Chains((slot) => listener.wake(slot));
    const context: decisions.DeciderContext = {
      ...{ self, wakeAt, chains: this.chains, recent: this.recent },
      disk: {
        log: (entry, durability, durable) => stored.log(entry, durability, () => run(durable)),
        apply: (entry, state, visible) => stored.apply(entry, state, () => run(visible)),
        discard: (entry, state, durable) => stored.discard(entry, state, () => run(durable)),
        save: (slot, state) => stored.save(slot, state),
      },
      send: (to, note) => this.#send(to, note),
      nextId: () => ++lastId,
      reachable: (node) => status.reachable(node),
      partnersOf: (slot) => this.partnersOf(slot),
      isEnrolled: (slot) => stored.isEnrolled(slot),
    };
    this.decider = new decisions.Decider({
      ...context,
      mayAgree: (from, note) => this.#mayAgree(from, note),
      hasLostVotes: (slot) => stored.unenrolled[slot] === decisions.UNENROLLED.lostVotes,
      isGone: (node) => isGone(placement.ring, node),
      onEnd: (slot, outcome) => listener.ended(slot, outcome),
      onLateVote: (from, { id, verdict }) => listener.lateVote(from, id, verdict === 'yes'),
      onGap: (slot) => this.catchUp.later(slot, now()),
    });
    this.pulls = new SlotPulls({
      ...{ self, random: deps.runtime.random, out: deps, reach: status, peers: () => [], options: { pauseMs: 0 } },
      store: deps.store,
      nextStream: () => deps.nextStream(STREAM_READ),
      header: (remainingMs) => deps.ids.header(remainingMs),
      ringEpoch: () => placement.ring.epoch,
    });
    this.catchUp = new decisions.CatchUp({
      ...context,
      leafOf: (slot) => this.#leafOf(slot),
      pull: (peer, slot, done) => {
        const group = placement.remoteDatacenterOf(peer) === undefined ? placement.ring.replicas : FETCHED_SLOTS;
        this.pulls.pull({ peer, slot, group }, now(), (isMerged) => run(() => done(isMerged)));
      },
      onProgress: (slot) => listener.wake(slot),
    });
    this.#enrolment = new decisions.Enrolment({
      ...context,
      catchUp: this.catchUp,
      unenrolled: stored.unenrolled,
      save: (table, durable) => stored.saveUnenrolled(table, () => run(durable)),
      ringEpoch: () => placement.ring.epoch,
      sourcesOf: memoizedByRun(deps, (slot) => sourcesOf(placement.ring, slot, self)),
      isOld: (node) => deps.versions.isBelow(node, DECISIONS_VERSION),
      isRebuilding: (slot) => copies.isMissing(slot),
    });
    this.#followLosses();
  }

  /** A lost copy and a new ring withdraw this node from slots, on disk no later than their cause is overcome. */
  #followLosses(): void {
    const { self, placement, replica, copies, run, now } = this.#deps;
    copies.onLost = (slots) => this.#withdraw(slots);
    replica.decisions.onIncomplete = (slot) => this.#withdraw([slot]);
    replica.decisions.onUnsaved = () => this.#withdraw([]);
    placement.onPrepare((change, batch) => {
      this.#isRingChanging = true;
      this.#enrolment.withdraw(slotsToEnrol(change, self), 'newDecider');
      replica.decisions.putUnenrolled(batch);
      return () => run(() => this.ringChanged(now()));
    });
  }

  #withdraw(slots: Iterable<number>): void {
    const { replica, run, now } = this.#deps;
    this.#enrolment.withdraw(slots, 'lostVotes');
    replica.decisions.saveUnenrolled(replica.decisions.unenrolled, () => {});
    run(() => this.#isRingChanging || this.#enrolment.start(now()));
  }

  /** Resumes what is on disk. Call it once, when all machines are built. */
  start(): void {
    const { replica, run, now } = this.#deps;
    const { logged, lost } = this.#load();
    for (const { slot, decision, partners } of logged) if (partners) replica.intents.begin(slot, decision.head.time, 0);
    if (lost.length > 0) this.#withdraw(lost);
    run(() => {
      this.decider.recover(logged, now());
      if (lost.length === 0) this.#enrolment.start(now());
      for (const { slot, gap } of this.chains.all()) if (gap !== undefined) this.catchUp.later(slot, now());
    });
  }

  #load(): ReturnType<DecisionStore['load']> {
    const { replica } = this.#deps;
    try {
      return replica.decisions.load(this.chains);
    } catch (error) {
      replica.unreadable(error);
      return { logged: [], lost: [...replica.decisions.unenrolled.keys()] };
    }
  }

  /** Writes everything again, because what is stored may be lost. */
  save(batch: WriteBatch): void {
    this.#deps.replica.decisions.saveAll(this.chains, batch);
  }

  /** While this is true, the failure of another node would stop decisions. */
  get isRecovering(): boolean {
    return this.#enrolment.isRecovering;
  }

  /** The slot's other deciders. Undefined if this node is none. */
  partnersOf(slot: number): readonly string[] | undefined {
    const { placement, self } = this.#deps;
    const all = decidersOf(placement.ring, slot);
    if (!all.includes(self)) return undefined;
    return this.#partners.get(all) ?? this.#partners.getOrInsert(all, all.toSpliced(all.indexOf(self), 1));
  }

  /**
   * Whether this node is the slot's only decider, so that its ordinary writes are exact. Beside other
   * data centres it keeps a chain all the same, which the next home merges.
   */
  isAlone(slot: number): boolean {
    const { replica, placement } = this.#deps;
    if (placement.ring.datacenters.size > 1) return false;
    return this.partnersOf(slot)?.length === 0 && replica.decisions.isEnrolled(slot) && !this.decider.isBusy(slot);
  }

  /** Why this node cannot propose in the slot now. */
  refusalOf(slot: number): Refusal | undefined {
    const { self, status, replica, placement } = this.#deps;
    const partners = this.partnersOf(slot);
    if (partners === undefined || (partners.length === 0 && placement.ring.datacenters.size < 2)) return OTHER_RING;
    if (partners.length > 0 && !partners.some((node) => status.reachable(node)))
      return withoutMajority([self, ...partners], [self]);
    if (replica.decisions.isEnrolled(slot)) return undefined;
    const absent = sourcesOf(placement.ring, slot, self)?.filter((node) => !status.reachable(node)) ?? [];
    const until =
      absent.length === 0 ? 'it has compared the slot with the others' : `it has heard from ${absent.join(' and ')}`;
    return failed('filling', `${self} has new data for the slot, and cannot decide until ${until}; nothing was done`);
  }

  #mayAgree(from: string, note: decisions.Proposal | decisions.Confirmation): boolean {
    const { keyspaces, replica, spread, fence, now } = this.#deps;
    const { slot } = note;
    if (!note.hasPreRead && fence.stops(from, slot, now())) return false;
    if (replica.awaitsLateWrites(undefined, slot)) return false;
    if (note.type === 'confirm') return true;
    const { bundle, hasOutlines } = note.decision;
    const problem = bundle.length === 0 ? '' : addressProblem(firstAddressOf(bundle), keyspaces);
    if (problem === 'generation') spread.exchangeWith(from);
    if (problem !== '' || (hasOutlines && !this.#hasValuesOf(bundle))) return false;
    fence.wrote(from, slot, now());
    return true;
  }

  #hasValuesOf(bundle: Uint8Array): boolean {
    try {
      return !decodeBundle(bundle).items.some((item) => this.#deps.replica.merges.lacksValue(item));
    } catch {
      return false;
    }
  }

  #leafOf(slot: number): ReturnType<ReplicaStore['leaf']> | undefined {
    const { store, placement } = this.#deps;
    try {
      return store.leaf(slot, placement.ring.replicas);
    } catch {
      return undefined;
    }
  }

  // Messages.

  #send(to: string, note: decisions.Note): void {
    const unsent = this.#unsent.getOrInsertComputed(to, noNotes);
    unsent.notes.push(note);
    if ((unsent.bytes += decisions.bytesOfNote(note)) >= MESSAGE_BYTES) this.#transmit(to);
    else this.#deps.flushSoon();
  }

  /** Sends the notes of this turn. */
  flush(): void {
    if (this.#unsent.size > 0) for (const to of this.#unsent.keys()) this.#transmit(to);
  }

  #transmit(to: string): void {
    const { versions, placement, send, nextStream } = this.#deps;
    const { notes = [], bytes = 0 } = this.#unsent.get(to) ?? {};
    this.#unsent.delete(to);
    if (versions.isBelow(to, DECISIONS_VERSION)) return;
    const [ringEpoch, areAllUpgraded] = [placement.ring.epoch, versions.lowest >= DECISIONS_VERSION];
    send(to, {
      kind: 'decide',
      stream: nextStream(STREAM_GROUP),
      ringEpoch,
      areAllUpgraded,
      notes: decisions.encodeNotes(notes, bytes),
    });
  }

  receive(from: string, { ringEpoch, areAllUpgraded, notes }: DecideMessage, now: number): void {
    const { versions, placement, changes, stable } = this.#deps;
    if (areAllUpgraded) versions.raise(DECISIONS_VERSION);
    if (ringEpoch !== placement.ring.epoch) changes.heard(from, ringEpoch, now);
    // The votes and the chains of an old directory are not to be trusted.
    if (stable.isOutdated(from)) return;
    for (const note of readable(notes))
      if (!('slot' in note) || note.slot < SLOT_COUNT) this.#dispatch(from, note, now);
  }

  #dispatch(from: string, note: decisions.Note, now: number): void {
    switch (note.type) {
      case 'propose':
        this.#deps.scheduler.clients.noteRequest(now);
        return this.decider.proposed(from, note);
      case 'confirm':
        return this.decider.askedToConfirm(from, note);
      case 'vote':
        return this.decider.voted(from, note, now);
      case 'catch-up':
        return this.catchUp.asked(from, note);
      case 'catch-up-reply':
        return this.catchUp.answered(from, note, now);
      case 'survey':
        return this.#enrolment.asked(from, note);
      case 'survey-reply':
        return this.#enrolment.answered(from, note, now);
    }
  }

  // Events of the driver.

  /** For a new connection in either direction. */
  connected(node: string, now: number): void {
    // A node that has just been upgraded may be unable to reach a member, and so to learn its release.
    if (this.#deps.versions.lowest >= DECISIONS_VERSION) this.#transmit(node);
    this.decider.connected(node, now);
    this.#enrolment.retry(now);
  }

  unreachable(node: string, now: number): void {
    this.decider.reconsider(now);
    this.catchUp.unreachable(node, now);
    this.pulls.unreachable(node);
  }

  ringChanged(now: number): void {
    this.#isRingChanging = false;
    this.decider.reconsider(now);
    this.#enrolment.start(now);
  }

  tick(now: number): void {
    for (const machine of [this.decider, this.catchUp, this.pulls, this.#enrolment]) machine.tick(now);
  }
}

function noNotes(): Unsent {
  return { notes: [], bytes: 0 };
}

/** No notes if they are malformed. Their sender asks again. */
function readable(encoded: Uint8Array): readonly decisions.Note[] {
  try {
    return decisions.decodeNotes(encoded);
  } catch {
    return [];
  }
}

/** All slots of a run have the same answer. */
function memoizedByRun<Answer>(
  { placement }: StageDependencies,
  answer: (slot: number) => Answer,
): (slot: number) => Answer {
  const answers = new WeakMap<object, Answer>();
  return (slot) => answers.getOrInsertComputed(placement.ring.run(slot), () => answer(slot));
}
