/**
 * Makes each request take effect once. The leader keeps a request until its entry node no longer lists it as open, and
 * ignores it from then on. The results of requests with effects are also stored, as receipts, in the same log entry as
 * the effects. So the next leader answers a resent request from its receipt, or knows that it never took effect.
 */
import type { Command } from '@kvd/redis';
import type { Holding } from '../../resources/memory-account.ts';
import type { List } from '../../resources/packed-list.ts';
import { ANSWER_BYTES_MAX } from '../../settings/transaction-sizes.ts';
import { TICK_MS } from '../context.ts';
import type { Partition } from '../log/replica-storage.ts';
import type { RawChange } from '../pages/page-effects.ts';
import type { Answer, OpenRequests, Request, Result, WaitRequest } from '../protocol.ts';
import { type ReceiptRecord, Receipts, type Stamp } from './receipts.ts';

const ABSENT_MS = 2000;
/** Far longer than a message is under way, or than a new member is unknown to this node. */
const OBSOLETE_MS = 3_600_000;
const LOCK_WAITS_MAX = 16;
const NONE: readonly never[] = [];

/** A request at the leader. */
export class Task {
  readonly session: Session;
  readonly id: number;
  kind: Request['kind'];
  /**
   * `running`: it goes on in a later step. `held`: it has run, and its batch is not committed yet. `closed`: its entry
   * node no longer wants it.
   */
  state: 'queued' | 'running' | 'waiting' | 'held' | 'done' | 'closed' = 'queued';
  wait: WaitRequest | undefined = undefined;
  results: readonly Result[] = NONE;
  /** What it has yet to publish. */
  messages: List<Command> = NONE;
  replyBytes = 0;
  /** The size of its replies and messages. */
  outputBytes = 0;
  /** The size of the messages of its latest transaction, until that is counted in `outputBytes`. */
  messageBytes = 0;
  /** When its answer was last sent, if that is large. Monotonic. */
  answeredAtMs = -Infinity;
  /** What a large request holds or waits for: its arguments if another node has sent them, and its run or its output. */
  forwarded: Holding | undefined = undefined;
  memory: Holding | undefined = undefined;
  hasEffects = false;
  /** How often it has met a lock. */
  lockWaits = 0;
  /** Of a scan: how many transactions the leader had prepared when it came. */
  preparesBefore: number | undefined = undefined;
  record: ReceiptRecord | undefined = undefined;

  constructor(session: Session, id: number, kind: Request['kind']) {
    this.session = session;
    this.id = id;
    this.kind = kind;
  }

  /** Counts one more wait for a lock. Returns true if the task has waited so often that it needs another way. */
  countLockWait(): boolean {
    return ++this.lockWaits > LOCK_WAITS_MAX;
  }

  /** Unique in the cluster. */
  get name(): string {
    return `${this.session.id} ${this.id}`;
  }
}

export class Session {
  readonly node: string;
  readonly id: number;
  tasks = new Map<number, Task>();
  unsent: Answer[] = [];
  silentMs = Infinity;
  obsoleteMs = 0;
  nextId = 0;
  /** The requests below this id were open when the entry node heard of this leader. Its predecessor may have had them. */
  firstNewId = Infinity;
  open: ReadonlySet<number> = new Set();

  constructor(node: string, id: number) {
    this.node = node;
    this.id = id;
  }

  /** Its blocked clients are passed over. */
  get isAbsent(): boolean {
    return this.silentMs > ABSENT_MS;
  }

  /** Removes and returns as many unsent answers as one message holds. */
  takeAnswers(): readonly Answer[] {
    let [count, bytes] = [0, 0];
    for (; count < this.unsent.length; count++) {
      bytes += this.unsent[count]?.replyBytes ?? 0;
      if (count > 0 && bytes > ANSWER_BYTES_MAX) break;
    }
    return this.unsent.splice(0, count);
  }

  isClosed(id: number): boolean {
    return id < this.nextId && !this.open.has(id);
  }
}

export class Sessions {
  readonly byId = new Map<number, Session>();
  readonly #onClosed: (task: Task) => void;
  readonly #receipts = new Receipts();

  /** Loads the receipts. Throws what the engine does. */
  constructor(partition: Partition, onClosed: (task: Task) => void) {
    this.#onClosed = onClosed;
    for (const [addresses, receipts] of this.#receipts.load(partition)) {
      const record = { addresses, isReusable: false, tasks: 0 };
      if (receipts.length === 0) this.#receipts.release(record);
      for (const stored of receipts) {
        const session = this.of(stored.node, stored.session);
        record.tasks += stored.tasks.length;
        for (const receipt of stored.tasks) {
          const task = new Task(session, receipt.id, 'write');
          this.#dropReceipt(session.tasks.get(task.id));
          session.tasks.set(task.id, Object.assign(task, receipt, { state: 'done', record }));
        }
      }
    }
  }

  get stamp(): Stamp {
    return this.#receipts.stamp;
  }

  /**
   * A node's sessions are independent, because a relay may deliver a message of an earlier process after one of a later
   * process. The session that is still alive shows that with its next list of open requests.
   */
  of(node: string, id: number): Session {
    const known = this.byId.get(id);
    if (known !== undefined) return known;
    this.disconnected(node);
    const session = new Session(node, id);
    this.byId.set(id, session);
    return session;
  }

  disconnected(node: string): void {
    for (const session of this.byId.values()) if (session.node === node) session.silentMs = Infinity;
  }

  /** Forgets the sessions of earlier processes and former members. */
  tick(isMember: (node: string) => boolean): void {
    const present = new Set([...this.byId.values()].flatMap(({ node, isAbsent }) => (isAbsent ? [] : node)));
    for (const session of this.byId.values()) {
      const isObsolete = !isMember(session.node) || (session.isAbsent && present.has(session.node));
      session.silentMs += TICK_MS;
      session.obsoleteMs = isObsolete ? session.obsoleteMs + TICK_MS : 0;
      if (session.obsoleteMs <= OBSOLETE_MS) continue;
      for (const task of session.tasks.values()) this.close(task);
      this.byId.delete(session.id);
    }
  }

  acknowledge(session: Session, { nextId, ids }: OpenRequests): void {
    // A delayed list must not reopen a request, because a delayed copy of it would run again.
    if (nextId < session.nextId) return;
    session.open = new Set(ids.filter((id) => !session.isClosed(id)));
    session.nextId = nextId;
    session.firstNewId = Math.min(session.firstNewId, nextId);
    for (const task of session.tasks.values()) if (session.isClosed(task.id)) this.close(task);
    // An old Map with many deletions keeps its former values alive until a major garbage collection.
    session.tasks = new Map(session.tasks);
  }

  close(task: Task): void {
    this.#onClosed(task);
    task.state = 'closed';
    task.results = NONE;
    task.session.tasks.delete(task.id);
    if (task.record !== undefined) this.#dropReceipt(task);
  }

  #dropReceipt(task: Task | undefined): void {
    if (task?.record !== undefined && --task.record.tasks === 0) this.#receipts.release(task.record);
  }

  /** The changes that store the stamp and the receipts of a batch, and remove acknowledged ones. */
  changesFor(batch: readonly Task[], stamp: Record<keyof Stamp, number>): readonly RawChange[] {
    const stored: { readonly node: string; readonly session: number; readonly tasks: Task[] }[] = [];
    const options = { stamp, sizeHint: 48, replacesEarlier: false };
    const kept = batch.filter(({ hasEffects, state }) => hasEffects && state !== 'closed');
    for (const task of kept) {
      const { node, id } = task.session;
      const ofSession = stored.find(({ session }) => session === id);
      if (ofSession === undefined) stored.push({ node, session: id, tasks: [task] });
      else ofSession.tasks.push(task);
      options.sizeHint += 32 + task.outputBytes;
      if (task.record === undefined) continue;
      options.replacesEarlier = true;
      this.#dropReceipt(task);
    }
    const changes = this.#receipts.takeDeletions();
    if (kept.length === 0) return [...changes, this.#receipts.storeStamp(stamp)];
    const record = this.#receipts.store(changes, stored, options);
    record.tasks = kept.length;
    for (const task of kept) task.record = record;
    return changes;
  }
}
