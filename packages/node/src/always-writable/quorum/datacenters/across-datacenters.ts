/**
 * Handles requests that other data centres must answer too, and sends all writes to the other data centres.
 *
 *   write   read the remote records if the write depends on them ─► coordinate here ─► replicate ─► await the quorum
 *   read    read in each data centre as a local client would ─► merge ─► if strict, repair the stale data centres
 *
 * Everything else stays in its data centre: a request with scope `local` neither asks nor waits for another one.
 */
import {
  type Answer,
  buildsOnHeld,
  type ConflictRule,
  type Consistency,
  type ConsultMessage,
  type ConsultReplyMessage,
  DatacenterTally,
  type HeldThere,
  holdsState,
  isBehind,
  mergeAnswers,
  type Millis,
  type ReadOutcome,
  RemoteWrites,
  type RemoteWritesDependencies,
  type RequestHeader,
  slotOfAddress,
  type VersionVector,
  type WaitingHere,
  type WriteOperation,
  type WriteOutcome,
} from '@kvd/replication';
import type { MachineDependencies } from '../../../cluster/driver/effects.ts';
import { scopeOf } from '../../../cluster/keyspaces/consistency.ts';
import type { RemoteDatacenter } from '../../../database/node-stats.ts';
import { failed, type Refusal } from '../../requests/refusals.ts';

/** If a node of another data centre is silent for this share of the request's time, a second node is asked too. */
const PATIENCE = 0.25;

export interface AcrossDatacentersDependencies extends Omit<MachineDependencies, 'out'> {
  readonly keepHint: RemoteWritesDependencies['keepHint'];
  readonly out: RemoteWritesDependencies['out'] & {
    send(to: string, message: ConsultMessage): boolean;
  };
  /** Returns how many copies of the record the data centre has. */
  readonly copiesOf: (datacenter: string, address: Uint8Array) => number;
  /** Merges `record` into this data centre's replicas. The merge succeeds once a quorum of the owners holds it. */
  readonly mergeHere: (address: Uint8Array, record: Uint8Array, done: (outcome: WriteOutcome) => void) => void;
}

/** Receives another data centre's reply to a request for its record. */
type Consulted = (datacenter: string, reply: Pick<ConsultReplyMessage, 'status' | 'reason' | 'record'>) => void;

/** A request for which this node asks other data centres for their record. */
type Consultation = Pick<WriteAcross, 'header' | 'consistency' | 'address'>;

interface Question {
  readonly datacenter: string;
  readonly request: Consultation;
  readonly asked: Map<string, number>;
  readonly untilMs: Millis;
  againMs: Millis;
  readonly done: Consulted;
}

/** A write that this node coordinates, and that other data centres must hold, too. */
interface Awaited {
  readonly mode: Consistency['mode'];
  readonly tally: DatacenterTally;
  readonly untilMs: Millis;
  isSpread: boolean;
  outcome: (WriteOutcome & { readonly status: 'ok' }) | undefined;
  done: (outcome: WriteOutcome) => void;
}

export interface WriteAcross {
  readonly stream: number;
  readonly header: RequestHeader;
  readonly consistency: Consistency;
  readonly address: Uint8Array;
  readonly operation: WriteOperation;
}

export interface ReadAcross {
  readonly header: RequestHeader;
  readonly consistency: Consistency;
  readonly address: Uint8Array;
  readonly rule?: ConflictRule;
  /** If set, the read returns only a record whose context includes this version vector. */
  readonly includes: VersionVector | undefined;
  readonly done: (outcome: ReadOutcome) => void;
}

export class AcrossDatacenters {
  readonly writes: RemoteWrites;
  readonly #deps: AcrossDatacentersDependencies;
  readonly #questions = new Set<Question>();
  /** The pending query to another data centre that each message in flight belongs to, by stream. */
  readonly #byStream = new Map<number, Question>();
  /** The writes that wait for other data centres, by the coordinator's stream. */
  readonly #awaited = new Map<number, Awaited>();
  /** For each data centre, when one of its nodes was last reachable. */
  readonly #seenMs = new Map<string, Millis>();
  readonly #startedMs: Millis;

  constructor(dependencies: AcrossDatacentersDependencies) {
    this.#deps = dependencies;
    this.#startedMs = dependencies.now();
    this.writes = new RemoteWrites({
      ...dependencies,
      gatewayOf: (datacenter, slot) => this.gatewayOf(datacenter, slot),
    });
  }

  /** This node's data centre, or '' if the cluster has no data centres. */
  get here(): string {
    const { ring, self } = this.#deps;
    return ring().member(self)?.datacenter ?? '';
  }

  /** The names of the other data centres. */
  get others(): readonly string[] {
    const { datacenters } = this.#deps.ring();
    if (datacenters.size < 2) return NONE;
    const { here } = this;
    return [...datacenters.keys()].filter((name) => name !== here);
  }

  /** Whether the request is answered by other data centres, too. */
  crosses(kind: 'read' | 'write', consistency: Consistency, address: Uint8Array): boolean {
    if (scopeOf(consistency) === 'local' || this.others.length === 0) return false;
    const tally = this.#tallyFor(kind, consistency, address);
    tally.answer(this.here);
    return tally.verdict() !== 'met';
  }

  /** The data centres with no reachable node. A write leaves a hint for each of them. */
  get absent(): readonly string[] {
    const { others } = this;
    return others.length === 0 ? others : others.filter((name) => !this.isReachable(name));
  }

  isReachable(datacenter: string): boolean {
    const there = this.#deps.ring().datacenters.get(datacenter);
    return there?.members.some(({ id }) => this.#deps.reachable(id)) === true;
  }

  status(): readonly RemoteDatacenter[] {
    const now = this.#deps.now();
    return this.others.map((name) => ({
      name,
      awayMs: this.isReachable(name) ? undefined : now - (this.#seenMs.get(name) ?? this.#startedMs),
      onTheirWay: this.writes.inFlightTo(name),
    }));
  }

  /** Returns the reachable node of `datacenter` to which the slot's data is sent. Owners of the slot are preferred. */
  gatewayOf(datacenter: string, slot: number): string | undefined {
    return this.#gateways(datacenter, slot)[0];
  }

  /** Returns the reachable nodes of the data centre: first the slot's owners in order, then the other members. */
  #gateways(datacenter: string, slot: number): readonly string[] {
    const { ring, reachable } = this.#deps;
    const there = ring().datacenters.get(datacenter);
    if (there === undefined) return NONE;
    return [...new Set([...there.row(slot), ...there.members.map(({ id }) => id)])].filter(reachable);
  }

  #tallyFor(kind: 'read' | 'write', consistency: Consistency, address: Uint8Array): DatacenterTally {
    const { datacenters, quorums } = this.#deps.ring();
    const copies = new Map([...datacenters.keys()].map((name) => [name, this.#deps.copiesOf(name, address)]));
    return new DatacenterTally(scopeOf(consistency) === 'each' ? 'each' : 'all', copies, quorums[kind]);
  }

  /**
   * Prepares a write that other data centres must answer too, before this node coordinates it. `go` gets the records
   * that the other data centres hold, or the reason why the write fails.
   */
  prepare(write: WriteAcross, go: (seen: readonly Uint8Array[], problem?: WriteOutcome) => void): void {
    const { stream, consistency, operation, header, address } = write;
    const possible = this.#tallyFor('write', consistency, address);
    for (const name of this.absent) possible.lose(name);
    if (possible.verdict() === 'impossible') return go(NONE, unreachable(possible));
    const tally = this.#tallyFor('read', consistency, address);
    tally.answer(this.here);
    const untilMs = this.#deps.now() + header.remainingMs;
    const awaited: Awaited = {
      mode: consistency.mode,
      tally: this.#tallyFor('write', consistency, address),
      untilMs,
      isSpread: false,
      outcome: undefined,
      done: () => {},
    };
    this.#deps.out.wakeAt(untilMs);
    const begin = (seen: readonly Uint8Array[]): void => {
      this.#awaited.set(stream, awaited);
      go(seen);
    };
    // Commands run on the local owners' data, because another data centre could return only a collection's key record
    // and not its elements.
    if (!buildsOnHeld(operation) || operation.type === 'commands' || tally.verdict() === 'met') return begin(NONE);
    const seen: Uint8Array[] = [];
    let isOver = false;
    this.#consultAll(write, (datacenter, reply) => {
      if (isOver) return;
      if (reply.status === 'ok') tally.answer(datacenter);
      else tally.lose(datacenter);
      if (reply.record !== undefined) seen.push(reply.record);
      const verdict = tally.verdict();
      if (verdict === 'pending') return;
      isOver = true;
      if (verdict === 'met') begin(seen);
      else go(NONE, reply.reason === 'generation' ? OUTDATED : unreachable(tally));
    });
  }

  /**
   * Sends the result of a write that this node coordinated to the other data centres. `hinted` lists the data centres
   * for which the write's batch has a hint.
   */
  spread(stream: number, address: Uint8Array, record: Uint8Array, hinted: readonly string[]): void {
    const { others } = this;
    if (others.length === 0) return;
    const now = this.#deps.now();
    const awaited = this.#awaited.get(stream);
    if (awaited !== undefined) awaited.isSpread = true;
    const waiting: WaitingHere | undefined = awaited && {
      mode: awaited.mode,
      told: (datacenter, isHeld) => {
        if (isHeld) awaited.tally.answer(datacenter);
        else awaited.tally.lose(datacenter);
        this.#judge(stream, awaited);
      },
    };
    for (const name of others) {
      if (hinted.includes(name) && !this.isReachable(name)) waiting?.told(name, false);
      else this.writes.spread(name, address, record, now, waiting);
    }
  }

  /** Called with the outcome from the local owners. Calls `done` once the other data centres have answered too. */
  settle(stream: number, outcome: WriteOutcome, done: (outcome: WriteOutcome) => void): void {
    const awaited = this.#awaited.get(stream);
    if (awaited === undefined) return done(outcome);
    // If nothing was written, there is nothing to wait for.
    if (outcome.status !== 'ok' || !awaited.isSpread) {
      this.#awaited.delete(stream);
      return done(outcome);
    }
    awaited.outcome = outcome;
    awaited.done = done;
    awaited.tally.answer(this.here);
    this.#judge(stream, awaited);
  }

  #judge(stream: number, { tally, outcome, done }: Awaited): void {
    if (outcome === undefined || !this.#awaited.has(stream)) return;
    const verdict = tally.verdict();
    if (verdict === 'pending') return;
    this.#awaited.delete(stream);
    done(verdict === 'met' ? outcome : notHeld(tally));
  }

  /**
   * Reads a record in this data centre and in the others, and merges the answers. `readHere` asks the owners of this
   * data centre.
   */
  read(request: ReadAcross, readHere: (consistency: Consistency, done: ReadAcross['done']) => void): void {
    const { here } = this;
    const { consistency, address, includes, done } = request;
    const tally = this.#tallyFor('read', consistency, address);
    const answers: Answer[] = [];
    let answered = 0;
    let isOver = false;
    let open = 1 + this.others.length;
    const take = (datacenter: string, record: Uint8Array | undefined, problem?: ReadOutcome): void => {
      open--;
      if (isOver) return;
      if (problem === undefined) {
        tally.answer(datacenter);
        answers.push({ node: datacenter, role: 'owner', record });
      } else tally.lose(datacenter);
      const verdict = tally.verdict();
      if (verdict === 'pending') return;
      if (verdict === 'impossible') {
        isOver = true;
        return done(problem ?? unreachable(tally));
      }
      const { record: merged } = mergeAnswers(answers, here, request.rule);
      const isShort = isBehind(merged, includes);
      // The merged record lacks writes that the client has seen. Keep waiting, because a data centre that has not
      // answered yet may have them.
      if (isShort && open > 0) return;
      isOver = true;
      if (isShort) return done(BEHIND);
      const outcome: ReadOutcome = { status: 'ok', record: merged, answered, degraded: false };
      if (consistency.mode === 'sloppy' || merged === undefined) done(outcome);
      else this.#give(request, merged, answers, (isHeld) => done(isHeld ? outcome : notTaken(tally)));
    };
    const quorum = Math.floor(consistency.n / 2) + 1;
    readHere({ ...consistency, r: Math.max(consistency.r, quorum) }, (outcome) => {
      if (outcome.status !== 'ok') return take(here, undefined, outcome);
      answered += outcome.answered;
      take(here, outcome.record);
    });
    this.#consultAll(request, (datacenter, { status, reason, record }) => {
      if (status === 'ok') answered++;
      take(datacenter, record, status === 'ok' ? undefined : refused(datacenter, reason));
    });
  }

  /** Writes the result of a strict read back until a quorum holds it, so that the next read finds it too. */
  #give(read: ReadAcross, merged: Uint8Array, answers: readonly Answer[], done: (isHeld: boolean) => void): void {
    const { address, consistency } = read;
    const tally = this.#tallyFor('write', consistency, address);
    const behind = answers.filter(({ record }) => !holdsState(record, merged)).map(({ node }) => node);
    for (const { node } of answers) if (!behind.includes(node)) tally.answer(node);
    const unasked = this.others.filter((name) => !answers.some(({ node }) => node === name));
    let isOver = false;
    const judge = (): void => {
      const verdict = tally.verdict();
      if (isOver || verdict === 'pending') return;
      isOver = true;
      done(verdict === 'met');
    };
    const told: HeldThere = (datacenter, isHeld) => {
      if (isHeld) tally.answer(datacenter);
      else tally.lose(datacenter);
      judge();
    };
    judge();
    if (isOver) return;
    for (const name of [...behind, ...unasked]) {
      if (name === this.here) this.#deps.mergeHere(address, merged, ({ status }) => told(name, status === 'ok'));
      else this.writes.spread(name, address, merged, this.#deps.now(), { mode: 'strict', told });
    }
  }

  #consultAll(request: Consultation, done: Consulted): void {
    const now = this.#deps.now();
    for (const datacenter of this.others) {
      const untilMs = now + request.header.remainingMs;
      const question = { datacenter, request, asked: new Map(), untilMs, againMs: now, done };
      this.#questions.add(question);
      this.#ask(question, now);
    }
  }

  /** Sends the question to the next node of `question.datacenter` that has not been asked yet. */
  #ask(question: Question, now: Millis): void {
    const { asked, untilMs } = question;
    const { header, address, consistency } = question.request;
    const to = this.#nextToAsk(question);
    question.againMs = to === undefined ? untilMs : Math.min(untilMs, now + header.remainingMs * PATIENCE);
    this.#deps.out.wakeAt(question.againMs);
    if (to === undefined) {
      if (asked.size === 0) this.#answered(question, UNREACHABLE);
      return;
    }
    const stream = this.#deps.nextStream();
    asked.set(to, stream);
    this.#byStream.set(stream, question);
    const remainingMs = Math.max(1, Math.floor(untilMs - now));
    const message = { kind: 'consult', stream, address, mode: consistency.mode } as const;
    if (!this.#deps.out.send(to, { ...message, header: { ...header, remainingMs } })) this.#lose(question, to, now);
  }

  #nextToAsk({ datacenter, request, asked }: Question): string | undefined {
    return this.#gateways(datacenter, slotOfAddress(request.address)).find((node) => !asked.has(node));
  }

  receive(from: string, reply: ConsultReplyMessage): void {
    const question = this.#byStream.get(reply.stream);
    if (question === undefined || question.asked.get(from) !== reply.stream) return;
    this.#answered(question, reply);
  }

  /** Gives up on an answer from `node`, and asks another node of the same data centre if one is left. */
  #lose(question: Question, node: string, now: Millis): void {
    const stream = question.asked.get(node);
    if (stream === undefined || !this.#byStream.delete(stream)) return;
    const isOpen = [...question.asked.values()].some((each) => this.#byStream.has(each));
    if (this.#nextToAsk(question) !== undefined) this.#ask(question, now);
    else if (!isOpen) this.#answered(question, UNREACHABLE);
  }

  #answered(question: Question, reply: Parameters<Consulted>[1]): void {
    if (!this.#questions.delete(question)) return;
    for (const stream of question.asked.values()) this.#byStream.delete(stream);
    question.done(question.datacenter, reply);
  }

  unreachable(node: string): void {
    this.writes.unreachable(node);
    const now = this.#deps.now();
    for (const question of [...this.#questions]) if (question.asked.has(node)) this.#lose(question, node, now);
  }

  tick(now: Millis): void {
    for (const name of this.others) if (this.isReachable(name)) this.#seenMs.set(name, now);
    this.writes.tick(now);
    for (const question of [...this.#questions]) {
      if (now >= question.untilMs) this.#answered(question, TOO_LATE);
      else if (now >= question.againMs) this.#ask(question, now);
    }
    for (const [stream, { untilMs, outcome, tally, done }] of [...this.#awaited]) {
      if (now < untilMs || outcome === undefined) continue;
      this.#awaited.delete(stream);
      done(notHeld(tally));
    }
  }

  stop(): void {
    this.writes.stop();
    for (const question of [...this.#questions]) this.#answered(question, UNREACHABLE);
    for (const { tally, outcome, done } of this.#awaited.values()) if (outcome !== undefined) done(notHeld(tally));
    this.#awaited.clear();
  }
}

const NONE: readonly never[] = Object.freeze([]);
const UNREACHABLE = { status: 'refused', reason: 'unreachable', record: undefined } as const;
const TOO_LATE = { status: 'refused', reason: 'timeout', record: undefined } as const;
const OUTDATED = failed(
  'outdated',
  'the database was emptied meanwhile, or a data centre has not heard of it yet; try again',
);

const BEHIND = failed('quorum', 'the data centres that answer are behind what this connection has seen');

function unreachable({ missing }: DatacenterTally): Refusal {
  return failed(
    'unreachable',
    `the request needs other data centres, and of ${missing.join(', ')} too few owners answer`,
  );
}

function refused(datacenter: string, reason: string): ReadOutcome {
  if (reason === 'generation') return OUTDATED;
  return failed('quorum', `the data centre ${datacenter} does not answer (${reason})`);
}

function notHeld(tally: DatacenterTally): WriteOutcome {
  const detail = `the local owners have stored it, but too few in ${tally.missing.join(', ')} acknowledged it in time`;
  return { status: 'indeterminate', reason: 'quorum', detail };
}

function notTaken({ missing }: DatacenterTally): Refusal {
  return failed('quorum', `too few owners in ${missing.join(', ')} stored the value of the read in time`);
}
