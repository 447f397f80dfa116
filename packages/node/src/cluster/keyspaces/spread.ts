/**
 * Brings the keyspace tables of all members together.
 *
 *   change here ─► durable here ─► keyspaces(table) to all who can be reached ─► keyspaces-reply: durable there
 *   gossip, connection ─► digests differ ─► keyspaces(table) ─► keyspaces-reply(table of the other, if it has more)
 *
 * Invariants: a member is counted for a change only when it says that the change is durable there; each change is answered
 * once: when all members that can be reached hold it, or when its time is over. What is lost on the way gossip finds again.
 */
import {
  type GossipMessage,
  type GossipReplyMessage,
  type KeyspacesMessage,
  type KeyspacesReplyMessage,
  KeyspaceTable,
  type Millis,
  type Sender,
  type Wakeups,
} from '@kvd/replication';
import type { KeyspaceRegistry, TableChange } from './registry.ts';

/** A member that was sent the table is not sent the same one again before it could have answered. */
const AGAIN_MS = 1000;
const CATCH_UP_TIMEOUT_MS = 5000;

export interface KeyspaceSpreadDependencies {
  readonly registry: KeyspaceRegistry;
  readonly out: Sender & Wakeups;
  readonly reachable: (node: string) => boolean;
  /** All members but this one. */
  readonly others: () => readonly string[];
  /** Whether this node's directory is new, an old copy or corrupt, so that its table may be out of date. */
  readonly hasLostData: () => boolean;
  /** Called whenever this node is found to have all of a member's table. */
  readonly onCaughtUp: (member: string) => void;
  readonly nextStream: () => number;
  readonly now: () => Millis;
  /** Runs an engine callback as a separate event. */
  readonly run: (event: () => void) => void;
}

/** How far a change has come. */
export interface SpreadResult {
  readonly table: KeyspaceTable;
  /** Members that hold it durably, this node among them. */
  readonly holders: readonly string[];
  /** Members that are not known to hold it: out of reach, or silent. Gossip brings it to them. */
  readonly missing: readonly string[];
}

export type SpreadDone = (error: Error | undefined, result: SpreadResult) => void;

interface Push {
  readonly table: KeyspaceTable;
  /** The members whose answers are awaited, as long as they are reachable. */
  readonly members: readonly string[];
  readonly holders: Set<string>;
  readonly refused: Set<string>;
  readonly untilMs: Millis;
  readonly done: SpreadDone | undefined;
}

export class KeyspaceSpread {
  readonly counters = { sent: 0, received: 0, refused: 0 };
  readonly #deps: KeyspaceSpreadDependencies;
  /** By stream: changes of this node, and tables sent to one member, that have not been answered. */
  readonly #pushes = new Map<number, Push>();
  /** For each member, the table last sent to it outside of a change, and when. */
  readonly #offered = new Map<string, { readonly digest: string; readonly atMs: Millis }>();
  /** Set once this node has all that some other member knew. */
  #isConfirmed = false;
  /** The members whose tables this node has merged since it started. */
  readonly #heardFrom = new Set<string>();
  #hasHeardMajority = false;
  /** The members that `catchUp` need not ask: they were heard or asked since they last became reachable. */
  readonly #caughtUpWith = new Set<string>();
  readonly #catchingUp: (() => void)[] = [];

  constructor(dependencies: KeyspaceSpreadDependencies) {
    this.#deps = dependencies;
  }

  /**
   * Makes a change here and sends it to all reachable members. Calls `done` once they hold it, or after `timeoutMs`. An
   * error means that the change was sent to nobody. After LSM_DURABILITY_LOST the log of this node may hold it.
   */
  change(change: TableChange, timeoutMs: number, done: SpreadDone): void {
    const untilMs = this.#deps.now() + timeoutMs;
    const { registry, others, run } = this.#deps;
    registry.change(change, (error, table) => {
      const push = this.#push(table, others(), untilMs, done);
      run(() => (error === undefined ? this.#start(push) : done(error, this.#resultOf(push))));
    });
  }

  /**
   * Whether a flush may have been completed that this node does not know of: it has lost data, and no other member
   * has told it anything yet. A write that it acknowledged alone would be dropped later. Its own table proves nothing: it
   * may be that of an old copy of the directory, or may have been changed here since.
   */
  mayHaveMissedFlush(): boolean {
    if (this.#isConfirmed) return false;
    const { others, hasLostData } = this.#deps;
    this.#isConfirmed = !hasLostData() || others().length === 0;
    return !this.#isConfirmed;
  }

  /** False while the table may lack a change that a majority stored before this node started. */
  hasHeardMajority(): boolean {
    if (this.#hasHeardMajority) return true;
    const others = this.#deps.others();
    this.#hasHeardMajority = 2 * others.filter((node) => this.#heardFrom.has(node)).length >= others.length;
    return this.#hasHeardMajority;
  }

  /** Whether this node has compared tables with the member since it last became reachable. */
  isCaughtUpWith(node: string): boolean {
    return this.#caughtUpWith.has(node) && this.#deps.reachable(node);
  }

  /** Calls back once this node has the changes that it missed while it was disconnected. That is usually at once. */
  catchUp(done: () => void): void {
    const { others, reachable } = this.#deps;
    const pending = others().filter((node) => !this.#caughtUpWith.has(node) && reachable(node));
    if (pending.length === 0) return done();
    if (this.#catchingUp.push(done) > 1) return;
    const finish = (): void => {
      for (const node of pending) if (reachable(node)) this.#caughtUpWith.add(node);
      for (const waiting of this.#catchingUp.splice(0)) waiting();
    };
    this.change((table) => table, CATCH_UP_TIMEOUT_MS, finish);
  }

  exchangeWithAll(): void {
    for (const node of this.#deps.others()) if (this.#deps.reachable(node)) this.exchangeWith(node);
  }

  /** Asks the member for what it knows, and gives it what this node knows. */
  exchangeWith(node: string): void {
    const { registry, now } = this.#deps;
    const digest = registry.table.digest();
    const last = this.#offered.get(node);
    if (last?.digest === digest && now() - last.atMs < AGAIN_MS) return;
    this.#offered.set(node, { digest, atMs: now() });
    this.#start(this.#push(registry.table, [node], now() + AGAIN_MS, undefined));
  }

  /** A member's gossip says which table it has. */
  heard(from: string, { keyspaces }: GossipMessage | GossipReplyMessage): void {
    if (keyspaces === this.#deps.registry.table.digest()) this.#confirm(from);
    else this.exchangeWith(from);
  }

  /** A member that has just connected may have missed a change, or may know a newer one. */
  connected(node: string): void {
    this.#caughtUpWith.delete(node);
    this.#offered.delete(node);
    if (this.#deps.registry.table !== KeyspaceTable.EMPTY) this.exchangeWith(node);
  }

  unreachable(node: string): void {
    this.#caughtUpWith.delete(node);
    this.#offered.delete(node);
    for (const [stream, push] of [...this.#pushes]) this.#endIfSettled(stream, push);
  }

  receive(from: string, message: KeyspacesMessage | KeyspacesReplyMessage): void {
    if (message.kind === 'keyspaces') this.#take(from, message);
    else this.#answered(from, message);
  }

  tick(now: Millis): void {
    for (const [stream, push] of [...this.#pushes]) if (now >= push.untilMs) this.#end(stream, push);
  }

  stop(): void {
    for (const [stream, push] of [...this.#pushes]) this.#end(stream, push);
  }

  #confirm(from: string): void {
    this.#isConfirmed = true;
    this.#heardFrom.add(from);
    this.#caughtUpWith.add(from);
    this.#deps.onCaughtUp(from);
  }

  #push(table: KeyspaceTable, members: readonly string[], untilMs: Millis, done: SpreadDone | undefined): Push {
    return { table, members, holders: new Set(), refused: new Set(), untilMs, done };
  }

  #start(push: Push): void {
    const { out, nextStream, reachable } = this.#deps;
    const stream = nextStream();
    this.#pushes.set(stream, push);
    out.wakeAt(push.untilMs);
    const table = push.table.encode();
    for (const node of push.members) {
      if (!reachable(node)) continue;
      this.counters.sent++;
      out.send(node, { kind: 'keyspaces', stream, table });
    }
    this.#endIfSettled(stream, push);
  }

  /** Another member's table: taken in, and answered with this node's own if that has more. */
  #take(from: string, { stream, table: bytes }: KeyspacesMessage): void {
    const { registry, out, run } = this.#deps;
    this.counters.received++;
    const theirs = decoded(bytes);
    const reply = (status: 'stored' | 'refused', table: Uint8Array | undefined): void => {
      if (status === 'refused') this.counters.refused++;
      run(() => out.send(from, { kind: 'keyspaces-reply', stream, status, table }));
    };
    if (theirs === undefined) return reply('refused', undefined);
    registry.merge(theirs, (error, table) => {
      if (error !== undefined) reply('refused', undefined);
      else reply('stored', table.equals(theirs) ? undefined : table.encode());
    });
  }

  /**
   * Merges the member's table before counting its reply, so that a caller who asks all members knows all that they
   * know.
   */
  #answered(from: string, { stream, status, table: bytes }: KeyspacesReplyMessage): void {
    const { registry, run } = this.#deps;
    const theirs = bytes === undefined ? undefined : decoded(bytes);
    if (theirs === undefined) this.#count(from, stream, status);
    else
      registry.merge(theirs, (error) => run(() => this.#count(from, stream, error === undefined ? status : 'refused')));
  }

  #count(from: string, stream: number, status: 'stored' | 'refused'): void {
    if (status === 'stored') this.#confirm(from);
    const push = this.#pushes.get(stream);
    if (push === undefined) return;
    (status === 'stored' ? push.holders : push.refused).add(from);
    this.#endIfSettled(stream, push);
  }

  #endIfSettled(stream: number, push: Push): void {
    const { members, holders, refused } = push;
    const isAwaited = (node: string): boolean => !holders.has(node) && !refused.has(node) && this.#deps.reachable(node);
    if (!members.some(isAwaited)) this.#end(stream, push);
  }

  #end(stream: number, push: Push): void {
    if (this.#pushes.delete(stream)) push.done?.(undefined, this.#resultOf(push));
  }

  #resultOf({ table, holders }: Push): SpreadResult {
    const { registry, others } = this.#deps;
    const known = others();
    return {
      table,
      holders: [registry.self, ...known.filter((node) => holders.has(node))],
      missing: known.filter((node) => !holders.has(node)),
    };
  }
}

function decoded(bytes: Uint8Array): KeyspaceTable | undefined {
  try {
    return KeyspaceTable.decode(bytes);
  } catch {
    return undefined;
  }
}
