/**
 * A version vector: for each actor, how far its writes to one record have been seen, and which before that have not.
 *
 * Invariants: actors ascend strictly by their bytes; counters are 1 to 2^53 - 1; a vector never changes. Hence one
 * vector has one encoding. "(A, c)" means all that A issued *for this record* up to c. One sequence of counters serves all
 * records of a node, so a vector says nothing about any other record.
 *
 * **Gaps.** A client has written A@7 beside another client's A@6, which it has not seen. Its vector is "A up to 7, less 6". If it
 * ended at 5, the client's next write would leave A@7 as a sibling of itself. If it were 7 without a gap, that write would drop A@6.
 * A gap closes when the vector is joined with one that has seen the write. Dotted version vectors (Preguiça et al. 2010) say the
 * same with single dots.
 */
import { Buffer } from 'node:buffer';
import { ACTOR_BYTES, type Actor, COUNTER_MAX, type Dot, formatActor } from './dot.ts';
import { arrayFor, ByteReader, varintLength, writeVarint } from '../wire/encoding.ts';

/** Bytes of the shortest entry: an actor and a one-byte counter. */
const ENTRY_BYTES_MIN = ACTOR_BYTES + 1;
/** On disk and on the wire, where a counter is expected: the counter comes next, and then its gaps. */
const GAPS_FOLLOW = 0;

/**
 * What was seen of one actor, as ascending counters at which seen and unseen alternate: [5, 6, 7] is 1 to 5, not 6, and 7. The last
 * ends what was seen; [0] is nothing.
 */
type Bounds = readonly number[];
const NOTHING: Bounds = [0];
const NO_GAPS: Bounds = [];

export class VersionVector {
  static readonly EMPTY = new VersionVector([], [], undefined);

  readonly #actors: readonly Actor[];
  readonly #counters: readonly number[];
  /** For each actor the bounds before its counter; undefined, as nearly always: no actor has any. */
  readonly #gaps: readonly Bounds[] | undefined;

  private constructor(actors: readonly Actor[], counters: readonly number[], gaps: readonly Bounds[] | undefined) {
    this.#actors = actors;
    this.#counters = counters;
    this.#gaps = gaps;
  }

  /**
   * From entries in any order; of several for one actor the highest counts. Throws RangeError for a counter out of
   * range.
   */
  static of(entries: Iterable<readonly [Actor, number]>): VersionVector {
    let vector = VersionVector.EMPTY;
    for (const [actor, counter] of entries) vector = vector.with({ actor, counter });
    return vector;
  }

  /** The writes of one actor from `first` up to the dot, and none before. */
  static span(first: number, { actor, counter }: Dot): VersionVector {
    return VersionVector.#fromBounds([[actor, first > 1 ? [0, first - 1, counter] : [counter]]]);
  }

  /** Actors ascend; those of whom nothing was seen are left out. */
  static #fromBounds(entries: readonly (readonly [Actor, Bounds])[]): VersionVector {
    const seen = entries.filter(([, bounds]) => bounds.at(-1) !== 0);
    const hasGaps = seen.some(([, bounds]) => bounds.length > 1);
    return new VersionVector(
      seen.map(([actor]) => actor),
      seen.map(([, bounds]) => bounds.at(-1) as number),
      hasGaps ? seen.map(([, bounds]) => bounds.slice(0, -1)) : undefined,
    );
  }

  /** The whole of `bytes`. Throws REPLICATION_BAD_CONTEXT for what `encode` would not have written. */
  static decode(bytes: Uint8Array): VersionVector {
    const reader = new ByteReader(bytes, 'REPLICATION_BAD_CONTEXT');
    const vector = VersionVector.read(reader);
    reader.end();
    return vector;
  }

  /** The vector at the reader; errors carry the reader's code. */
  static read(reader: ByteReader): VersionVector {
    const size = reader.count(ENTRY_BYTES_MIN);
    if (size === 0) return VersionVector.EMPTY;
    const actors = arrayFor<Actor>(size);
    const counters = arrayFor<number>(size);
    let gaps: Bounds[] | undefined;
    let previous = '';
    for (let i = 0; i < size; i++) {
      const actor = readActor(reader);
      if (actor <= previous) reader.fail('actors do not ascend');
      let counter = reader.varint();
      if (counter === GAPS_FOLLOW) {
        counter = reader.varint();
        gaps ??= new Array<Bounds>(size).fill(NO_GAPS);
        gaps[i] = readGaps(reader, counter);
      }
      actors[i] = actor;
      counters[i] = counter;
      previous = actor;
    }
    return new VersionVector(actors, counters, gaps);
  }

  get size(): number {
    return this.#actors.length;
  }

  get isEmpty(): boolean {
    return this.#actors.length === 0;
  }

  get hasGaps(): boolean {
    return this.#gaps !== undefined;
  }

  /** The highest counter seen of the actor; 0 = nothing. */
  get(actor: Actor): number {
    const index = this.indexOf(actor);
    return index < 0 ? 0 : (this.#counters[index] as number);
  }

  /** Position of the actor among the sorted actors, or -1. Vectors are short: a walk beats a search. */
  indexOf(actor: Actor): number {
    return this.#actors.indexOf(actor);
  }

  /** `index` below `size`. */
  actorAt(index: number): Actor {
    return this.#actors[index] as Actor;
  }

  /** `index` below `size`. */
  counterAt(index: number): number {
    return this.#counters[index] as number;
  }

  covers({ actor, counter }: Dot): boolean {
    const index = this.indexOf(actor);
    if (index < 0 || counter > this.counterAt(index)) return false;
    return this.#gaps === undefined || isWithin(this.#gaps[index] as Bounds, counter);
  }

  /** True when all that `other` has seen is seen here too: this vector dominates it or is equal. */
  includes(other: VersionVector): boolean {
    if (other === this) return true;
    let i = 0;
    for (let j = 0; j < other.#actors.length; j++) {
      const actor = other.actorAt(j);
      while (i < this.#actors.length && this.actorAt(i) < actor) i++;
      if (i === this.#actors.length || this.actorAt(i) !== actor || this.counterAt(i) < other.counterAt(j))
        return false;
      i++;
    }
    return this.#gaps === undefined || other.without(this).isEmpty;
  }

  /** The least vector that includes both. Returns one of the two itself if it includes the other. */
  join(other: VersionVector): VersionVector {
    if (this.includes(other)) return this;
    if (other.includes(this)) return other;
    return this.combine(other, (mine, theirs) => mine || theirs);
  }

  /** The greatest vector that both include. */
  meet(other: VersionVector): VersionVector {
    if (other.includes(this)) return this;
    return this.combine(other, (mine, theirs) => mine && theirs);
  }

  /** What this vector has seen and the other has not. */
  without(other: VersionVector): VersionVector {
    if (other.isEmpty) return this;
    return this.combine(other, (mine, theirs) => mine && !theirs);
  }

  /** The vector restricted to these actors. */
  about(actors: ReadonlySet<Actor>): VersionVector {
    return VersionVector.#fromBounds(
      this.#actors.filter((actor) => actors.has(actor)).map((actor) => [actor, this.#boundsOf(actor)]),
    );
  }

  /**
   * Not `#combine`: if a static field and a `#` method both name the class, TypeScript 7.0 emits a class that cannot be
   * loaded.
   */
  private combine(other: VersionVector, rule: (mine: boolean, theirs: boolean) => boolean): VersionVector {
    const actors = [...new Set([...this.#actors, ...other.#actors])].sort();
    return VersionVector.#fromBounds(
      actors.map((actor) => [actor, combined(this.#boundsOf(actor), other.#boundsOf(actor), rule)]),
    );
  }

  #boundsOf(actor: Actor): Bounds {
    const index = this.indexOf(actor);
    return index < 0 ? NOTHING : [...(this.#gaps?.[index] ?? NO_GAPS), this.counterAt(index)];
  }

  /**
   * This vector with everything of the dot's actor up to the dot; but what it has gaps for stays unseen. Throws RangeError for a
   * counter out of range.
   */
  with(dot: Dot): VersionVector {
    if (!(dot.counter >= 1 && dot.counter <= COUNTER_MAX)) throw new RangeError(`counter ${dot.counter}`);
    const index = this.indexOf(dot.actor);
    if (index >= 0 && this.counterAt(index) >= dot.counter)
      return this.covers(dot) ? this : this.join(VersionVector.span(dot.counter, dot));
    if (index >= 0) return new VersionVector(this.#actors, this.#counters.with(index, dot.counter), this.#gaps);
    if (this.isEmpty) return new VersionVector([dot.actor], [dot.counter], undefined);
    let at = 0;
    while (at < this.#actors.length && this.actorAt(at) < dot.actor) at++;
    const [actors, counters] = [this.#actors.toSpliced(at, 0, dot.actor), this.#counters.toSpliced(at, 0, dot.counter)];
    return new VersionVector(actors, counters, this.#gaps?.toSpliced(at, 0, NO_GAPS));
  }

  equals(other: VersionVector): boolean {
    if (other === this) return true;
    if (this.#actors.length !== other.#actors.length) return false;
    for (let i = 0; i < this.#actors.length; i++) {
      if (this.actorAt(i) !== other.actorAt(i) || this.counterAt(i) !== other.counterAt(i)) return false;
    }
    return (this.#gaps === undefined && other.#gaps === undefined) || (this.includes(other) && other.includes(this));
  }

  /** Each actor with the highest counter seen of it. */
  *entries(): Generator<readonly [Actor, number]> {
    for (let i = 0; i < this.#actors.length; i++) yield [this.actorAt(i), this.counterAt(i)];
  }

  get encodedLength(): number {
    let length = varintLength(this.#actors.length);
    for (let i = 0; i < this.#actors.length; i++) {
      length += ACTOR_BYTES + varintLength(this.counterAt(i));
      if (this.#gaps === undefined) continue;
      const gaps = this.#gapNumbers(i);
      if (gaps.length > 0) length += varintLength(GAPS_FOLLOW);
      for (const number of gaps) length += varintLength(number);
    }
    return length;
  }

  /** docs/internals/formats.md "Records": version vector. */
  encode(): Buffer {
    const bytes = Buffer.allocUnsafe(this.encodedLength);
    this.writeTo(bytes, 0);
    return bytes;
  }

  /** Writes `encodedLength` bytes; returns the offset behind them. */
  writeTo(target: Buffer, at: number): number {
    at = writeVarint(target, at, this.#actors.length);
    for (let i = 0; i < this.#actors.length; i++) {
      // For ten bytes, a loop costs less than a call of `write`.
      const actor = this.actorAt(i);
      for (let byte = 0; byte < ACTOR_BYTES; byte++) target[at++] = actor.charCodeAt(byte);
      const gaps = this.#gapNumbers(i);
      if (gaps.length > 0) at = writeVarint(target, at, GAPS_FOLLOW);
      at = writeVarint(target, at, this.counterAt(i));
      if (gaps.length > 0) for (const number of gaps) at = writeVarint(target, at, number);
    }
    return at;
  }

  /** How many gaps there are; then for each, from the counter down: how many counters lie above it, and how many in it. */
  #gapNumbers(index: number): readonly number[] {
    const bounds = this.#gaps?.[index] ?? NO_GAPS;
    if (bounds.length === 0) return bounds;
    const downwards = [...bounds, this.counterAt(index)].reverse();
    const steps = downwards.slice(1).map((bound, i) => (downwards[i] as number) - bound);
    return [steps.length / 2, ...steps];
  }

  /** For people. */
  toString(): string {
    const seen = this.#actors.map((actor, i) => {
      const bounds = this.#gaps?.[i] ?? NO_GAPS;
      const missing = bounds.flatMap((bound, at) =>
        at % 2 === 0 ? rangeText(bound + 1, bounds[at + 1] as number) : [],
      );
      return `${formatActor(actor)}@${this.counterAt(i)}${missing.length === 0 ? '' : ` less ${missing.join(',')}`}`;
    });
    return `{${seen.join(' ')}}`;
  }
}

const actorCodes = new Array<number>(ACTOR_BYTES).fill(0);
let lastActor = '\0'.repeat(ACTOR_BYTES) as Actor;

/**
 * Builds the string in JavaScript, which costs less than a call of `toString` for ten bytes. The records of one write
 * mostly name one actor, and share its string.
 */
function readActor(reader: ByteReader): Actor {
  if (reader.remaining < ACTOR_BYTES) reader.fail(`${ACTOR_BYTES} bytes expected, end`);
  return actorIn(reader.bytes, (reader.at += ACTOR_BYTES) - ACTOR_BYTES);
}

export function actorIn(bytes: Uint8Array, at: number): Actor {
  let isLast = true;
  for (let i = 0; i < ACTOR_BYTES; i++)
    if ((actorCodes[i] = bytes[at + i] as number) !== lastActor.charCodeAt(i)) isLast = false;
  return isLast ? lastActor : (lastActor = String.fromCharCode.apply(undefined, actorCodes) as Actor);
}

function rangeText(first: number, last: number): string {
  return first === last ? `${first}` : `${first}-${last}`;
}

function readGaps(reader: ByteReader, counter: number): Bounds {
  const bounds: number[] = [];
  let at = counter;
  for (let left = 2 * reader.count(2); left > 0; left--) {
    const step = reader.varint();
    if (step === 0 || step > at) reader.fail('the gaps of a counter overlap or exceed it');
    bounds.push((at -= step));
  }
  if (bounds.length === 0) reader.fail('an empty list of gaps');
  return bounds.reverse();
}

/** `counter` must not be above the last bound, whether or not `bounds` includes that bound. */
function isWithin(bounds: Bounds, counter: number): boolean {
  let passed = 0;
  while (passed < bounds.length && (bounds[passed] as number) < counter) passed++;
  return passed % 2 === 0;
}

function combined(mine: Bounds, theirs: Bounds, rule: (mine: boolean, theirs: boolean) => boolean): Bounds {
  const result: number[] = [];
  let isSeen = true;
  let from = 0;
  for (const bound of [...mine, ...theirs].sort((left, right) => left - right)) {
    if (bound === from) continue;
    const isNext = rule(isWithin(mine, bound), isWithin(theirs, bound));
    if (isNext !== isSeen) result.push(from);
    isSeen = isNext;
    from = bound;
  }
  if (isSeen) result.push(from);
  return result;
}
