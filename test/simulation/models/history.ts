/**
 * What clients asked for and were told, and what became of it as the stores show it. Everything that is checked about a key is
 * checked against this.
 *
 * Values are unique texts, so that a value names the write that it comes from. A write that was routed to a second coordinator may
 * have happened twice: then it has two dots.
 */
import { DecisionHistory } from './decisions.ts';
import { Workload } from '../consistent/workload.ts';
import { SerialReplay } from '../replay/serial-replay.ts';
import {
  type Consistency,
  type DottedRecord,
  type DottedValue,
  formatDot,
  VersionVector,
  winner,
} from '@kvd/replication';
import { cellsOf } from './cells.ts';
import { Flushes } from './flushes.ts';
import { Forgotten } from './forgotten.ts';
import { examined } from '../observers/examined.ts';
import { InvariantViolation } from '../invariant.ts';
import type { BlockedPop, PushedElement } from '../final/blocked-clients.ts';
import type { AddedEntry } from '../final/streams.ts';
import type { ScriptCall } from '../final/scripts.ts';
import type { CollectionCall } from '../final/collections.ts';
import { isLookedAtApart, isOfKind, keyOfName } from './key-names.ts';
import type { RegisterCall } from './linearizability.ts';

export type WriteResult = 'pending' | 'ok' | 'failed' | 'indeterminate';

export interface Birth {
  readonly dot: DottedValue['dot'];
  /** Of the record when this dot was first seen in it. */
  readonly context: VersionVector;
  /** Of the database, where it was seen. */
  readonly generation: number;
}

/** Of a value or a tombstone. */
export interface ValueBirth extends Birth {
  readonly hybridTime: number;
  /** Writes that had begun when it was first seen. */
  readonly begun: number;
}

export interface WriteRecord {
  readonly number: number;
  readonly key: string;
  readonly type: 'put' | 'delete' | 'expire' | 'add' | 'append' | 'set-range';
  /** Of a put, and what an append or set-range adds. */
  readonly value: string | undefined;
  /** Of a put or expire; FOREVER_MS: never. 'keep': as the value before. */
  readonly deadlineMs: number | 'keep' | undefined;
  /** Of an addition. */
  readonly amount: number | undefined;
  /** Of an addition whose client has named it: as deltas remember it. */
  readonly requestId: string | undefined;
  readonly supersedes: 'held' | 'nothing' | VersionVector;
  /** Of a put. */
  readonly condition: 'absent' | 'present' | undefined;
  /** It may share a decision with later writes of its key. Its own value is then never stored. */
  readonly decides?: boolean;
  /** It is a part of an MSET across slots. Its result is the time of a rival, and not the former value. */
  readonly isJoint?: boolean;
  /** The generation of its database in which it was made, or tried last. */
  readonly madeIn: { readonly generation: number };
  readonly entry: number;
  readonly consistency: Consistency;
  readonly startMs: number;
  endMs: number;
  result: WriteResult;
  detail: string;
  /** As the acknowledgement told it. */
  context: VersionVector | undefined;
  readonly births: ValueBirth[];
  /** All disks that held it were taken away: no promise is left. */
  excused: boolean;
}

/** A deadline that was set after the value it is of. */
export interface DeadlineBirth extends Birth {
  readonly atMs: number;
  /** Dots of the values that were seen with it. */
  readonly values: Set<string>;
}

export interface ReadRecord {
  readonly key: string;
  readonly entry: number;
  readonly startMs: number;
  readonly endMs: number;
  readonly result: string;
}

const READS_KEPT_PER_KEY = 40;
const NO_WRITES: readonly WriteRecord[] = [];

export class History {
  readonly flushes: Flushes;
  readonly forgotten: Forgotten;
  /** What clients saw of the keys that are only used strictly, by key. */
  readonly registers: Map<string, RegisterCall[]> = new Map();
  readonly consistent = new Workload();
  readonly replay = new SerialReplay();
  /** The replies about keys that nobody else uses. `text` describes one that Redis would not have given. */
  readonly ownReplies: { readonly key: string; readonly atMs: number; readonly text: string | undefined }[] = [];
  /** The races of workloads/pipelines.ts. `text` says what was seen out of order or half written, if anything was. */
  readonly races: {
    readonly invariant: 'I37 order' | 'I38 one moment';
    readonly key: string;
    readonly atMs: number;
    readonly text: string | undefined;
  }[] = [];
  /** What clients did to collections that others use, too. */
  readonly collections: CollectionCall[] = [];
  readonly scripts: ScriptCall[] = [];
  readonly blocked = { pops: [] as BlockedPop[], pushes: [] as PushedElement[] };
  /** The entries that producers have added, and the jobs that consumers have got and have tried to delete. */
  readonly streams = { added: [] as AddedEntry[], delivered: new Set<string>(), deleted: new Set<string>() };
  /** What was acknowledged to keys that only grow. */
  readonly decisions = new DecisionHistory();
  readonly appended: { readonly key: string; readonly cell: string }[] = [];
  /** Jobs and values that workers have won. */
  readonly claims: { readonly key: string; readonly what: string; readonly atMs: number }[] = [];
  /** When the run began to cut nodes off from the core. Workers on both sides may win from then on. */
  cutAtMs = Infinity;
  readonly #writes = new Map<string, WriteRecord[]>();
  #byValue = new Map<string, WriteRecord>();
  readonly #reads = new Map<string, ReadRecord[]>();
  readonly #tombstones = new Map<string, ValueBirth[]>();
  readonly #deltas = new Map<string, ValueBirth[]>();
  readonly #deadlines = new Map<string, DeadlineBirth[]>();
  readonly #byRequest = new Map<string, WriteRecord[]>();
  #count = 0;

  constructor(flushes = new Flushes(), forgotten = new Forgotten()) {
    this.flushes = flushes;
    this.forgotten = forgotten;
  }

  /** Writes so far; each bears the number of those before it. */
  get begun(): number {
    return this.#count;
  }

  get keys(): readonly string[] {
    return [...this.#writes.keys()].sort();
  }

  get all(): readonly WriteRecord[] {
    return [...this.#writes.values()].flat();
  }

  writesOf(key: string): readonly WriteRecord[] {
    return this.#writes.get(key) ?? [];
  }

  begin(
    write: Omit<WriteRecord, 'number' | 'endMs' | 'result' | 'detail' | 'context' | 'births' | 'excused'>,
  ): WriteRecord {
    const record: WriteRecord = {
      ...write,
      number: this.#count++,
      endMs: Number.POSITIVE_INFINITY,
      result: 'pending',
      detail: '',
      context: undefined,
      births: [],
      excused: false,
    };
    const list = this.#writes.get(write.key);
    if (list === undefined) this.#writes.set(write.key, [record]);
    else list.push(record);
    if (write.value !== undefined) this.#byValue.set(write.value, record);
    if (write.requestId !== undefined) push(this.#byRequest, write.requestId, record);
    return record;
  }

  /**
   * A value was seen for the first time, with what the writes had written that are in it. In a row of cells those are new which the
   * record had not seen before; a plain value may have been written twice, by two coordinators.
   */
  noteValue(writes: readonly WriteRecord[], birth: ValueBirth): void {
    for (const write of writes) {
      if (writes.length > 1 && write.births.some(({ dot }) => birth.context.covers(dot))) continue;
      write.births.push(birth);
    }
  }

  /** A tombstone was seen for the first time. Nothing in it says which delete it is of, and one may have been run twice. */
  noteTombstone(key: string, birth: ValueBirth): void {
    push(this.#tombstones, key, birth);
  }

  /**
   * A delta was seen for the first time: of a run that began with the counter `start`, with the ids of the requests that it
   * remembers. One that had been superseded may have been run again since, in a new run.
   */
  noteDelta(
    key: string,
    birth: ValueBirth,
    { start, ids }: { readonly start: number; readonly ids: readonly string[] },
  ): void {
    push(this.#deltas, key, birth);
    for (const id of ids) {
      for (const write of this.#byRequest.get(id) ?? []) {
        if (write.births.some(({ dot }) => dot.actor === birth.dot.actor && dot.counter >= start)) continue;
        write.births.push(birth);
      }
    }
  }

  /**
   * A member that had missed a flush has copied a value of the key into this generation. Any earlier write of the key may be
   * part of that value, and none is promised to be.
   */
  noteCopied(key: string, generation: number): void {
    for (const write of this.writesOf(key)) {
      if (write.madeIn.generation >= generation) continue;
      write.excused = true;
      Object.assign(write.madeIn, { generation });
    }
    for (const births of [this.#tombstones, this.#deltas, this.#deadlines])
      for (const birth of births.get(key) ?? [])
        if (birth.generation < generation) Object.assign(birth, { generation });
  }

  /** The commit in which these were seen was refused: they are nowhere, and have taken the place of nothing. */
  forget(key: string, births: ReadonlySet<ValueBirth>): void {
    const lists = [
      this.#tombstones.get(key),
      this.#deltas.get(key),
      ...this.writesOf(key).map((write) => write.births),
    ];
    for (const list of lists) {
      for (let i = (list?.length ?? 0) - 1; i >= 0; i--) if (births.has(list?.[i] as ValueBirth)) list?.splice(i, 1);
    }
  }

  /** A deadline that is not its value's first, seen with that value. */
  noteDeadline(key: string, deadline: Omit<DeadlineBirth, 'values'>, valueDot: string): void {
    const known = this.deadlinesOf(key).find(({ dot }) => isSame(dot, deadline.dot));
    if (known !== undefined) known.values.add(valueDot);
    else push(this.#deadlines, key, { ...deadline, values: new Set([valueDot]) });
  }

  deadlinesOf(key: string): readonly DeadlineBirth[] {
    return this.#deadlines.get(key) ?? [];
  }

  /**
   * The latest time that was ever asked for as the deadline of a value; undefined when it may live for ever, or the value is not
   * known. An expire that may not have happened counts, one of another key does not.
   */
  latestDeadline(key: string, value: string): number | undefined {
    const put = this.#byValue.get(value);
    if (put === undefined || typeof put.deadlineMs !== 'number') return undefined;
    let latest = put.deadlineMs;
    for (const { type, result, deadlineMs } of this.writesOf(key)) {
      if (type === 'expire' && result !== 'failed' && typeof deadlineMs === 'number')
        latest = Math.max(latest, deadlineMs);
    }
    return latest;
  }

  tombstonesOf(key: string): readonly ValueBirth[] {
    return this.#tombstones.get(key) ?? [];
  }

  /** Whether a write that is known to have seen the dot has been stored somewhere. */
  wasSuperseded(key: string, dot: DottedValue['dot']): boolean {
    if (isLookedAtApart(key)) return true;
    if (this.tombstonesOf(key).some(({ context, dot: own }) => context.covers(dot) && !isSame(own, dot))) return true;
    // An addition takes the place of its actor's own delta.
    const later = ({ dot: own, context }: Birth): boolean =>
      own.actor === dot.actor && own.counter > dot.counter && context.covers(dot);
    if (this.#deltas.get(key)?.some((birth) => isSame(birth.dot, dot)) && this.#deltas.get(key)?.some(later))
      return true;
    const writes = this.writesOf(key);
    // Two coordinators may have run one write: who has seen one of the two values takes the place of both.
    const own = writes.find(({ births }) => births.some((birth) => isSame(birth.dot, dot)));
    const time = own?.births.find((birth) => isSame(birth.dot, dot))?.hybridTime;
    const runs = own?.births.filter(({ hybridTime }) => hybridTime === time).map((birth) => birth.dot) ?? [dot];
    return writes.some((write) => runs.some((run) => hasSeen(write, run)));
  }

  noteRead(read: ReadRecord): void {
    const list = this.#reads.get(read.key) ?? [];
    if (list.length === 0) this.#reads.set(read.key, list);
    list.push(read);
    if (list.length > READS_KEPT_PER_KEY) list.shift();
  }

  /**
   * The writes that a value found under a key comes from: one, or those whose cells are in it. Throws I3 when there was none, I9 when
   * it was said to have failed.
   */
  writesIn(key: string, value: DottedValue, where: string): readonly WriteRecord[] {
    if (value.bytes === undefined || value.delta || isLookedAtApart(key)) return NO_WRITES;
    const text = Buffer.from(value.bytes).toString('latin1');
    const texts = isOfKind(key, 'a') ? cellsOf(key, text, where) : [text];
    return texts.map((each) => this.#writeOf(key, each, where));
  }

  /** The same of a value that a client was shown without its dot. Counters show sums, which nobody has written. */
  checkShown(key: string, bytes: Uint8Array, where: string): void {
    const isPlain = ['k', 'c', 'e', 'x', 'w', 'h', 'r', 'g'].some((letter) => isOfKind(key, letter));
    if (isPlain) this.#writeOf(key, Buffer.from(bytes).toString('latin1'), where);
  }

  #writeOf(key: string, text: string, where: string): WriteRecord {
    const write = this.#byValue.get(text);
    examined('I3 values');
    if (write === undefined || write.key !== key) {
      const origin = write === undefined ? 'never written' : `written under ${write.key}`;
      throw new InvariantViolation('I3 no invention', `${where} has ${JSON.stringify(text)}, ${origin}`, key);
    }
    examined('I9 values');
    if (write.result === 'failed') {
      const message = `${where} has ${text}, whose write was said to have failed (${write.detail})`;
      throw new InvariantViolation('I9 error honesty', message, key);
    }
    return write;
  }

  /**
   * I28: a write takes effect once. The value that a record shows is none that an acknowledged write had seen and replaced, and that
   * write is in the record, too. A write that is run again has another dot, so that its value looks like a new one. Of two that were
   * under way at once, and were run by two coordinators in opposite orders, either may stay.
   */
  checkReplaced(
    key: string,
    record: DottedRecord,
    { nowMs, where }: { readonly nowMs: number; readonly where: string },
  ): void {
    const shown = winner(record, nowMs);
    if (shown?.bytes === undefined || shown.delta || isOfKind(key, 'a')) return;
    const write = this.#byValue.get(Buffer.from(shown.bytes).toString('latin1'));
    if (write !== undefined) examined('I28 shown values');
    if (write === undefined || write.births.length < 2) return;
    for (const other of this.writesOf(key)) {
      const superseded = other === write ? undefined : supersededBy(other);
      if (superseded === undefined || other.context === undefined || !record.context.includes(other.context)) continue;
      const replaced = write.births.find(({ dot }) => superseded.covers(dot));
      if (replaced === undefined || tookEachOthersPlace(write, other)) continue;
      const message = `${where} shows ${write.value} (${formatDot(shown.dot)}), which write ${other.number} had seen as ${formatDot(replaced.dot)} and replaced`;
      throw new InvariantViolation('I28 takes effect once', message, key);
    }
  }

  /** The history of what is left of each database since it was emptied last. Itself when none ever was. */
  since(generationOf: (database: number) => number): History {
    if (this.keys.every((key) => generationOf(keyOfName(key).database) === 0)) return this;
    const present = new History(this.flushes, this.forgotten);
    const copy = <T extends { readonly generation: number }>(from: Map<string, T[]>, to: Map<string, T[]>): void => {
      for (const [key, births] of from) {
        const left = births.filter(({ generation }) => generation === generationOf(keyOfName(key).database));
        if (left.length > 0) to.set(key, left);
      }
    };
    for (const [key, writes] of this.#writes) {
      const now = generationOf(keyOfName(key).database);
      const left = writes.filter(({ madeIn }) => madeIn.generation === now);
      if (left.length > 0) present.#writes.set(key, left);
    }
    present.#byValue = this.#byValue;
    copy(this.#tombstones, present.#tombstones);
    copy(this.#deltas, present.#deltas);
    copy(this.#deadlines, present.#deadlines);
    return present;
  }

  /** All that is known of a key, for people. */
  describe(key: string): string {
    const writes = this.writesOf(key).map((write) => ({ at: write.startMs, text: describeWrite(write) }));
    const reads = (this.#reads.get(key) ?? []).map((read) => ({
      at: read.startMs,
      text: `${read.startMs.toFixed(1)}-${read.endMs.toFixed(1)} ms at n${read.entry}: read ${read.result}`,
    }));
    const tombstones = this.tombstonesOf(key).map(({ dot, context }) => `  tombstone ${formatDot(dot)} in ${context}`);
    const ordered = [...writes, ...reads].sort((a, b) => a.at - b.at).map(({ text }) => `  ${text}`);
    return [...ordered, ...tombstones].join('\n');
  }
}

/**
 * What an acknowledged write has taken the place of. The reply may tell of more: when the write had been run before, it is answered with
 * what the record holds by then.
 */
export function supersededBy(write: WriteRecord): VersionVector | undefined {
  if (write.result !== 'ok' || write.excused || write.supersedes === 'nothing' || write.type === 'add')
    return undefined;
  if (write.supersedes !== 'held') return write.supersedes;
  const told = write.births.filter(({ dot }) => write.context?.covers(dot));
  return told.length === 0 ? write.context : told.reduce((all, { context }) => all.join(context), VersionVector.EMPTY);
}

function push<T>(map: Map<string, T[]>, key: string, value: T): void {
  const list = map.get(key);
  if (list === undefined) map.set(key, [value]);
  else list.push(value);
}

/**
 * Whether each of two writes has seen the other, since two coordinators ran them in opposite orders, and the later one began before
 * anybody could know of the first: either order explains what clients saw.
 */
function tookEachOthersPlace(write: WriteRecord, later: WriteRecord): boolean {
  const isKnown = write.births.some(({ begun }) => begun <= later.number);
  return !isKnown && later.births.some(({ dot }) => hasSeen(write, dot));
}

/** Whether the write may have superseded the dot; a plain one also its own, when a second coordinator ran it after the first. */
function hasSeen({ supersedes, births, type }: WriteRecord, dot: DottedValue['dot']): boolean {
  if (births.length === 0 || supersedes === 'nothing' || type === 'add') return false;
  if (supersedes !== 'held') return supersedes.covers(dot);
  return births.some((birth) => birth.context.covers(dot) && !isSame(birth.dot, dot));
}

export function isSame(left: DottedValue['dot'], right: DottedValue['dot']): boolean {
  return left.actor === right.actor && left.counter === right.counter;
}

function describeWrite(write: WriteRecord): string {
  const { w, mode } = write.consistency;
  const deadline = write.deadlineMs === undefined ? '' : ` until ${write.deadlineMs}`;
  const what = `${write.type} ${write.value?.slice(0, 40) ?? write.amount ?? ''}${deadline}`;
  const seen = typeof write.supersedes === 'string' ? write.supersedes : write.supersedes.toString();
  const dots = write.births.map(({ dot, context }) => `${formatDot(dot)} in ${context}`).join(', ');
  const generation = write.madeIn.generation === 0 ? '' : ` in generation ${write.madeIn.generation}`;
  const end = Number.isFinite(write.endMs) ? write.endMs.toFixed(1) : '…';
  const told = write.context === undefined ? '' : ` context ${write.context}`;
  return `${write.startMs.toFixed(1)}-${end} ms at n${write.entry}: ${what} superseding ${seen}, W=${w} ${mode}${generation}: ${write.result}${write.detail === '' ? '' : ` (${write.detail})`}${told}; dots: ${dots === '' ? 'none seen' : dots}`;
}
