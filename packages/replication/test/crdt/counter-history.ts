/**
 * Histories of a counter at three coordinators, beside a model that keeps each addition by itself and knows neither sums nor
 * marks: an addition counts until a SET or DEL that had seen it, and each request once.
 */
import * as fc from 'fast-check';
import { type Actor, makeActor } from '../../src/clocks/dot.ts';
import { hybridTimeOf } from '../../src/clocks/hybrid-clock.ts';
import type { DottedRecord } from '../../src/records/record-types.ts';
import type { WriteOperation } from '../../src/wire/messages.ts';
import { applyOperation } from '../../src/records/operation.ts';
import { mergeRecords, winner } from '../../src/records/record.ts';
import { encodeSeen, seenByWriter, seenIn } from '../../src/records/seen-context.ts';
import { VersionVector } from '../../src/clocks/version-vector.ts';

const COORDINATORS = 3;
const at = fc.nat({ max: COORDINATORS - 1 });

export const addStep = fc.record({ what: fc.constant('add'), at, amount: fc.integer({ min: -5, max: 9 }) });
export const mergeStep = fc.record({ what: fc.constant('merge'), at, from: at });
/** The request before that one, counted back, is given to another coordinator. */
export const repeatStep = fc.record({ what: fc.constant('repeat'), at, back: fc.nat({ max: 3 }) });
export const expireStep = fc.record({ what: fc.constant('expire'), at });
export const setStep = fc.record({ what: fc.constantFrom('set', 'delete'), at, amount: fc.nat({ max: 50 }) });
/** A client reads there, and later writes, anywhere, in place of what it has read, and of what it has written since. */
export const readStep = fc.record({ what: fc.constant('read'), at });
export const replaceStep = fc.record({ what: fc.constant('replace'), at, amount: fc.option(fc.nat({ max: 50 })) });
/** A request that two coordinators run, at once. */
export const twiceStep = fc.record({
  what: fc.constant('twice'),
  at,
  other: at,
  amount: fc.integer({ min: -5, max: 9 }),
});
/** As `read`, by a client that sees everything. */
export const readAllStep = fc.record({ what: fc.constant('read-all'), at });
/** All have heard of all, and everybody knows it. */
export const stableStep = fc.record({ what: fc.constant('stable'), at });
export type CounterStep =
  | { what: 'twice'; at: number; other: number; amount: number }
  | { what: 'add'; at: number; amount: number }
  | { what: 'merge'; at: number; from: number }
  | { what: 'repeat'; at: number; back: number }
  | { what: 'set' | 'delete'; at: number; amount: number }
  | { what: 'read' | 'read-all' | 'expire' | 'stable'; at: number }
  | { what: 'replace'; at: number; amount: number | null };

interface Event {
  readonly name: number;
  /** Of an addition: the request that it comes of. */
  readonly request: number | undefined;
  readonly amount: number | undefined;
  readonly superseded: ReadonlySet<number>;
}

interface Coordinator {
  actor: Actor;
  record: DottedRecord | undefined;
  readonly seen: Set<number>;
}

export class CounterHistory {
  readonly coordinators: Coordinator[] = [];
  readonly states: DottedRecord[] = [];
  readonly #events: Event[] = [];
  readonly #requests: number[] = [];
  #counter = 0;
  #stable = 0;
  #read = { context: VersionVector.EMPTY.encode(), names: new Set<number>() };

  constructor(steps: readonly CounterStep[]) {
    for (let i = 0; i < COORDINATORS; i++) {
      const actor = makeActor({ memberNumber: i, tenureHigh: 1, tenureLow: 1 });
      this.coordinators.push({ actor, record: undefined, seen: new Set() });
    }
    for (const step of steps) this.#step(step);
  }

  #step(step: CounterStep): void {
    const here = this.coordinators[step.at] as Coordinator;
    if (step.what === 'merge') this.merge(here, this.coordinators[step.from] as Coordinator);
    else if (step.what === 'add') this.#add(here, this.#requests.push(step.amount) - 1, false);
    else if (step.what === 'repeat') this.#add(here, this.#requests.length - 1 - step.back, true);
    else if (step.what === 'twice') {
      const request = this.#requests.push(step.amount) - 1;
      this.#add(here, request, false);
      if (step.other !== step.at) this.#add(this.coordinators[step.other] as Coordinator, request, true);
    } else if (step.what === 'read-all') {
      this.settle();
      this.#readAt(here);
    } else if (step.what === 'stable') {
      this.settle();
      this.#stable = hybridTimeOf(this.#counter + 1);
    } else if (step.what === 'read') this.#readAt(here);
    else if (step.what === 'expire')
      this.#run(here, { type: 'expire', atMs: 1e9 + this.#counter } as WriteOperation, 1e7 + this.#counter);
    else if (step.what === 'replace') this.#set(here, step.amount ?? undefined, this.#read);
    else this.#set(here, step.what === 'set' ? step.amount : undefined);
    if (here.record !== undefined) this.states.push(here.record);
  }

  merge(here: Coordinator, there: Coordinator): void {
    if (there.record === undefined) return;
    here.record = here.record === undefined ? there.record : mergeRecords(here.record, there.record);
    for (const name of there.seen) here.seen.add(name);
  }

  #add(here: Coordinator, request: number, repeated: boolean): void {
    const amount = this.#requests[request];
    if (amount === undefined) return;
    const operation = { type: 'add', delta: BigInt(amount), ...(repeated && { repeated: true }) } as const;
    if (this.#run(here, operation, request)) this.#happened(here, { request, amount, superseded: new Set() });
  }

  #readAt({ record, seen }: Coordinator): void {
    if (record !== undefined) this.#read = { context: encodeSeen(seenIn(record)), names: new Set(seen) };
  }

  #set(here: Coordinator, amount: number | undefined, read?: { context: Uint8Array; names: Set<number> }): void {
    const value = Buffer.from(String(amount));
    const supersedes = read?.context ?? 'held';
    const operation: WriteOperation =
      amount === undefined ? { type: 'delete', supersedes } : { type: 'put', value, supersedes };
    const superseded = new Set(read?.names ?? here.seen);
    const before = here.record;
    if (!this.#run(here, operation, 1e6 + this.#counter)) return;
    const name = this.#happened(here, { request: undefined, amount, superseded });
    if (read === undefined) return;
    const context = encodeSeen(seenByWriter(operation, before, here.record as DottedRecord));
    this.#read = { context, names: new Set([...superseded, name, ...this.#goneAt(here)]) };
  }

  #goneAt({ seen }: Coordinator): ReadonlySet<number> {
    return new Set([...seen].flatMap((name) => [...(this.#events[name] as Event).superseded]));
  }

  /** True when there was something to write. */
  #run(here: Coordinator, operation: WriteOperation, n: number): boolean {
    const before = here.record;
    const stamp = () => ({
      dot: { actor: here.actor, counter: ++this.#counter },
      hybridTime: hybridTimeOf(this.#counter),
    });
    const requestId = { entry: 'n1', incarnation: 1, n };
    const applied = applyOperation(before, operation, {
      stamp,
      nowMs: 0,
      requestId,
      valueBytesMax: 100,
      stable: this.#stable,
    });
    if ('rejected' in applied) throw new Error(applied.rejected);
    here.record = applied.record ?? before;
    return applied.record !== undefined && applied.record !== before;
  }

  #happened(here: Coordinator, event: Omit<Event, 'name'>): number {
    const name = this.#events.push({ ...event, name: this.#events.length }) - 1;
    for (const each of event.superseded) here.seen.add(each);
    here.seen.add(name);
    return name;
  }

  /** By the model, what a reader of this coordinator's state is shown; undefined: absent. */
  expected(coordinator: Coordinator): string | undefined {
    const events = [...coordinator.seen].sort((left, right) => left - right).map((name) => this.#events[name] as Event);
    const gone = this.#goneAt(coordinator);
    const standing = events.filter(({ name }) => !gone.has(name));
    const additions = new Map<number, number>();
    for (const { request, amount } of standing) if (request !== undefined) additions.set(request, amount as number);
    const base = standing.filter(({ request }) => request === undefined).at(-1)?.amount;
    if (base === undefined && additions.size === 0) return undefined;
    return String([...additions.values()].reduce((sum, amount) => sum + amount, base ?? 0));
  }

  shown({ record }: Coordinator): string | undefined {
    const value = record === undefined ? undefined : winner(record);
    return value === undefined ? undefined : Buffer.from(value.bytes).toString();
  }

  /** All have all. */
  settle(): void {
    for (const here of this.coordinators) for (const there of this.coordinators) this.merge(here, there);
    for (const here of this.coordinators) for (const there of this.coordinators) this.merge(here, there);
  }
}
