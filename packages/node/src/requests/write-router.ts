/**
 * The entry node's part of a write: it goes to the first node of the preference list that can be reached, which coordinates
 * it; when that node is lost or silent before it has answered, to the next one, under the same request id and with the time of its
 * first sending: by that the next one finds out whether it may run the write (replication repeated.ts).
 *
 * A write that its entry node coordinates comes here only if it has failed there (`takeOver`).
 *
 * - Every request ends with exactly one outcome. Once a coordinator may have begun, a request without an answer is
 *   `indeterminate`, never `failed`.
 * - A silent coordinator may wake up and run the write later than the one that took its place. So no client is told `ok`
 *   while another node may still run its request: run then, it would supersede what the client writes next. The entry waits
 *   until each node that has the request has answered, or is lost (it runs nothing that is older than FORWARD_AGE_MAX_MS, and
 *   a silent connection is closed later than that), or the request's time is over.
 */
import {
  type AddFloatOperation,
  type AddOperation,
  type Consistency,
  DeadlineQueue,
  type ForwardReplyMessage,
  type HybridTime,
  type Message,
  restsOnHeld,
  type Reachability,
  type RequestHeader,
  type Sending,
  type Wakeups,
  type WriteOperation,
  type WriteOutcome,
} from '@kvd/replication';

/** A silent coordinator is given up for the next one after this share of the request's time. */
const PATIENCE = 0.25;
const PATIENCE_MAX_MS = 1000;
/**
 * The patience with commands that write. They may change thousands of records; a second coordinator would repeat that
 * work, and the two results would have to be compared.
 */
const PATIENCE_WITH_COMMANDS_MS = 1500;
/**
 * How often a write is resent when its coordinator says that others have written since. After that it is run as a
 * repeated write.
 */
const LATE_MAX = 3;
/** A coordinator whose engine has no room is asked again after this time: it is writing out what it has taken. */
const BUSY_MS = 25;
/**
 * A forwarded write that is older than this is refused by its coordinator. More than the patience, and less than what it takes
 * a silent connection to be closed (3 s), with room for clocks that differ by up to a second.
 */
export const FORWARD_AGE_MAX_MS = 2000;

export interface RoutedWrite {
  readonly stream: number;
  readonly header: RequestHeader;
  readonly consistency: Consistency;
  readonly address: Uint8Array;
  readonly operation: WriteOperation;
  /** Owners, then (sloppy) fallbacks, in order of preference. */
  readonly candidates: readonly string[];
  /** Called once. */
  readonly done: (outcome: WriteOutcome) => void;
}

export interface RouterEffects extends Wakeups {
  send(to: string, message: Message): void;
  /** This node coordinates; `answer` must be called with the outcome. */
  coordinateHere(write: RoutedWrite, remainingMs: number, sending: Sending): void;
  /** The next time of this node's hybrid clock. */
  hybridNow(): HybridTime;
}

interface Routed {
  readonly write: RoutedWrite;
  readonly deadline: number;
  tried: readonly string[];
  /** Nodes that have the request and may still run it: neither answered nor lost. One, nearly always. */
  open: readonly string[];
  /** The node that was asked last. */
  at: string;
  giveUpAt: number;
  /** A node was lost without an answer: it may have begun. */
  doubtful: boolean;
  /** The node that was asked last while certainly nobody had run the write. */
  unwarned: string;
  /** Another node has answered, and it knew that the write may have been run elsewhere. */
  isMarked: boolean;
  /** When the write was first given to a node that may have run it. */
  since: HybridTime;
  /** How often it was late, and certainly not run. */
  lateCount: number;
  /** The answer that the client will be given, once no node may run the request any more. */
  answer: WriteOutcome | undefined;
  /**
   * The first failure of a coordinator that could not reach enough nodes. The client gets it if no other coordinator
   * can either.
   */
  shortage: WriteOutcome | undefined;
}

export class WriteRouter {
  readonly counters = { forwarded: 0, rerouted: 0 };
  readonly #self: string;
  readonly #reach: Reachability;
  readonly #out: RouterEffects;
  readonly #routed = new Map<number, Routed>();
  readonly #deadlines: DeadlineQueue;
  #isStopped = false;

  constructor(self: string, reach: Reachability, out: RouterEffects) {
    this.#self = self;
    this.#reach = reach;
    this.#out = out;
    this.#deadlines = new DeadlineQueue(out, (stream, at) => this.#routed.get(stream)?.giveUpAt === at);
  }

  get inFlight(): number {
    return this.#routed.size;
  }

  start(write: RoutedWrite, now: number): void {
    this.#next(this.#enter(write, now), now);
  }

  /** Goes on with a write that this node began to coordinate at `begunMs`, and certainly has not run. */
  takeOver(
    write: RoutedWrite,
    begunMs: number,
    failure: WriteOutcome & { readonly status: 'failed' },
    now: number,
  ): void {
    if (this.#isStopped) return write.done(failure);
    const routed = this.#enter(write, begunMs);
    routed.at = this.#self;
    routed.tried = [this.#self];
    this.#failed(routed, this.#self, failure, now);
  }

  #enter(write: RoutedWrite, begunMs: number): Routed {
    const deadline = begunMs + write.header.remainingMs;
    const routed: Routed = {
      write,
      deadline,
      tried: NOBODY,
      open: NOBODY,
      at: '',
      giveUpAt: deadline,
      doubtful: false,
      unwarned: '',
      isMarked: false,
      since: 0,
      lateCount: 0,
      shortage: undefined,
      answer: undefined,
    };
    this.#routed.set(write.stream, routed);
    return routed;
  }

  /** A coordinator's answer, from here or from another node. */
  answer(from: string, stream: number, outcome: WriteOutcome, now: number): void {
    const routed = this.#routed.get(stream);
    if (routed === undefined || !close(routed, from)) return;
    if (outcome.status === 'failed') this.#failed(routed, from, outcome, now);
    else if (isRead(routed.write.operation)) this.#finish(routed, outcome);
    else {
      if (from !== routed.unwarned) routed.isMarked = true;
      if (certainty(outcome) > certainty(routed.answer)) routed.answer = outcome;
      this.#settle(routed, now);
    }
  }

  receive(from: string, message: ForwardReplyMessage, now: number): void {
    this.answer(from, message.stream, message.outcome, now);
  }

  unreachable(node: string, now: number): void {
    for (const routed of [...this.#routed.values()]) {
      if (!close(routed, node)) continue;
      routed.doubtful = true;
      // The lost node may have applied the write, although another node found nothing to do.
      if (certainty(routed.answer) === NOTHING_DONE) routed.answer = unknown(`the connection to ${node} was lost`);
      if (routed.answer !== undefined || routed.at !== node) this.#settle(routed, now);
      else this.#reroute(routed, now);
    }
  }

  tick(now: number): void {
    this.#deadlines.drain(now, (stream) => {
      const routed = this.#routed.get(stream);
      if (routed === undefined) return;
      if (now < routed.deadline) this.#reroute(routed, now);
      else this.#end(routed, `no coordinator answered in ${Math.round(routed.write.header.remainingMs)} ms`);
    });
  }

  stop(): void {
    this.#isStopped = true;
    for (const routed of [...this.#routed.values()]) {
      this.#finish(routed, { status: 'indeterminate', reason: 'stopping', detail: 'the node is stopping' });
    }
  }

  /** Certainly nothing happened at that node. */
  #failed(routed: Routed, from: string, outcome: WriteOutcome & { readonly status: 'failed' }, now: number): void {
    const isLast = routed.at === from && routed.answer === undefined;
    if (SHORTAGES.has(outcome.reason)) routed.shortage ??= outcome;
    if (outcome.reason === 'late' && isLast && !mayHaveRun(routed)) this.#sendAnew(routed, from, now);
    else if (isLast && isBusy(outcome) && this.#isToWaitFor(routed, now)) {
      routed.tried = without(routed.tried, from);
      this.#giveUp(routed, now + BUSY_MS);
    } else if (isLast && goesElsewhere(outcome.reason)) this.#next(routed, now, outcome.detail);
    else if (routed.open.length > 0 || routed.answer !== undefined) this.#settle(routed, now);
    else if (routed.doubtful) this.#end(routed, outcome.detail);
    else this.#finish(routed, outcome);
  }

  /**
   * Whether to wait for the busy coordinator, for a limited time. Other writes continue there, and a second coordinator
   * would not see them.
   */
  #isToWaitFor({ write, deadline }: Routed, now: number): boolean {
    return restsOnHeld(write.operation) && deadline - now > write.header.remainingMs / 2;
  }

  /** No node has run the write, so the same node may get it again, as a newly sent write. */
  #sendAnew(routed: Routed, node: string, now: number): void {
    routed.lateCount++;
    routed.tried = without(routed.tried, node);
    this.#next(routed, now, `${node} has been written to by others meanwhile`);
  }

  /** The node that was asked last is silent or gone. */
  #reroute(routed: Routed, now: number): void {
    this.counters.rerouted++;
    this.#next(routed, now, `${routed.at} did not answer`);
  }

  /** Gives the answer, or waits for the nodes that may still run the request. */
  #settle(routed: Routed, now: number): void {
    if (routed.open.length === 0) this.#end(routed, 'the connection to the coordinator was lost');
    else if (routed.giveUpAt < routed.deadline && routed.answer !== undefined) this.#giveUp(routed, routed.deadline);
    else if (now >= routed.deadline) this.#end(routed, 'no coordinator answered in time');
  }

  #next(routed: Routed, now: number, detail = 'none was asked'): void {
    const { write, deadline } = routed;
    if (now >= deadline) return this.#end(routed, detail);
    const node = write.candidates.find((id) => !routed.tried.includes(id) && this.#reach.reachable(id));
    if (node === undefined) {
      this.#noneLeft(routed, now, detail);
      return;
    }
    const mayHaveBegun = mayHaveRun(routed);
    if (!mayHaveBegun) {
      routed.since = this.#out.hybridNow();
      routed.unwarned = node;
    }
    const sending = { since: routed.since, repeated: mayHaveBegun || routed.lateCount > LATE_MAX };
    routed.at = node;
    routed.tried = [...routed.tried, node];
    routed.open = [...routed.open, node];
    const remainingMs = deadline - now;
    // This node answers by itself in any case; another one is given up when it is silent.
    const patience = node === this.#self ? remainingMs : patienceWith(write.operation, remainingMs);
    this.#giveUp(routed, now + patience);
    const asked = mayHaveBegun ? { ...write, operation: repeated(write.operation) } : write;
    if (node === this.#self) this.#out.coordinateHere(asked, remainingMs, sending);
    else this.#forward(node, asked, remainingMs, sending);
  }

  #giveUp(routed: Routed, at: number): void {
    routed.giveUpAt = at;
    this.#deadlines.schedule(at, routed.write.stream);
  }

  #forward(node: string, write: RoutedWrite, remainingMs: number, sending: Sending): void {
    this.counters.forwarded++;
    this.#out.send(node, {
      kind: 'forward',
      stream: write.stream,
      header: { ...write.header, remainingMs: Math.max(1, Math.floor(remainingMs)) },
      consistency: write.consistency,
      address: write.address,
      operation: write.operation,
      sending,
    });
  }

  /** Nobody else can be asked. Those who have the request may still answer. */
  #noneLeft(routed: Routed, now: number, detail: string): void {
    if (routed.tried.length === 0) {
      const names = routed.write.candidates.join(', ');
      this.#finish(routed, { status: 'failed', reason: 'unreachable', detail: `none of ${names} can be reached` });
    } else if (routed.open.length > 0 && now < routed.deadline) {
      this.#giveUp(routed, routed.deadline);
    } else if (routed.doubtful || routed.open.length > 0) {
      this.#end(routed, `${detail}, and no other coordinator can be reached`);
    } else if (isBusy(routed.shortage) && now + BUSY_MS < routed.deadline) {
      // Certainly nobody has run it: all are asked anew.
      routed.tried = NOBODY;
      routed.shortage = undefined;
      this.#giveUp(routed, now + BUSY_MS);
    } else {
      this.#finish(routed, routed.shortage ?? { status: 'failed', reason: 'refused', detail });
    }
  }

  /**
   * Ends with the known answer. The outcome is indeterminate if there is none, or if one node found nothing to do and
   * another may still apply the write.
   */
  #end(routed: Routed, detail: string): void {
    const { answer, open } = routed;
    // The lost node may come back with an addition that no node knows to be a duplicate.
    const mayAddAgain = routed.doubtful && !routed.isMarked && isAddition(routed.write.operation);
    const isKnown = answer !== undefined && !mayAddAgain && (open.length === 0 || certainty(answer) !== NOTHING_DONE);
    this.#finish(routed, isKnown ? answer : unknown(detail));
  }

  #finish(routed: Routed, outcome: WriteOutcome): void {
    if (this.#routed.delete(routed.write.stream)) routed.write.done(outcome);
  }
}

function patienceWith(operation: WriteOperation, remainingMs: number): number {
  if (operation.type !== 'commands' || operation.isReadOnly) return Math.min(remainingMs * PATIENCE, PATIENCE_MAX_MS);
  return Math.min(remainingMs / 2, PATIENCE_WITH_COMMANDS_MS);
}

const NOBODY: readonly string[] = [];

function without(nodes: readonly string[], node: string): readonly string[] {
  return nodes.length === 1 && nodes[0] === node ? NOBODY : nodes.filter((each) => each !== node);
}

/** The node will not run the request any more. False: it did not have it. */
function close(routed: Routed, node: string): boolean {
  if (!routed.open.includes(node)) return false;
  routed.open = without(routed.open, node);
  return true;
}

function unknown(detail: string): WriteOutcome {
  return { status: 'indeterminate', reason: 'quorum', detail };
}

const NOTHING_DONE = 1;

/** Ranks outcomes. If two coordinators have run one write, the client gets the outcome with the higher rank. */
function certainty(outcome: WriteOutcome | undefined): number {
  if (outcome === undefined) return 0;
  if (outcome.status !== 'ok') return 2;
  return outcome.result.applied ? 3 : NOTHING_DONE;
}

/** Some node has the write, or had it when it was lost. */
function mayHaveRun({ doubtful, open }: Routed): boolean {
  return doubtful || open.length > 0;
}

/**
 * Marks an addition as repeated: the counter must remember for a long time that the request may also be in another
 * coordinator's sum.
 */
function repeated(operation: WriteOperation): WriteOperation {
  return isAddition(operation) ? { ...operation, repeated: true } : operation;
}

function isAddition(operation: WriteOperation): operation is AddOperation | AddFloatOperation {
  return operation.type === 'add' || operation.type === 'add-float';
}

function isBusy(outcome: WriteOutcome | undefined): boolean {
  return outcome?.status === 'failed' && outcome.reason === 'busy';
}

/** Read-only commands are harmless when they run twice, or late. */
function isRead(operation: WriteOperation): boolean {
  return operation.type === 'commands' && operation.isReadOnly;
}

/**
 * Failures after which another node is tried: nothing happened, and another node may accept the write or reach more
 * peers.
 */
const GOES_ELSEWHERE: ReadonlySet<string> = new Set([
  'refused',
  'engine',
  'stopping',
  'overload',
  'busy',
  'unreachable',
  'filling',
]);
const SHORTAGES: ReadonlySet<string> = new Set(['unreachable', 'overload', 'busy', 'filling']);

function goesElsewhere(reason: string): boolean {
  return GOES_ELSEWHERE.has(reason);
}
