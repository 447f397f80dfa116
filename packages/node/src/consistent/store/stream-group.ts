/**
 * A consumer group. All groups of a stream share three trees beside that of the entries. A name that is followed by more
 * has its length in front.
 *
 *   GROUPS      group                       last ID, entries read
 *   CONSUMERS   group | consumer            seen at, active at
 *   PENDING     group | 0 | ID              consumer, delivered at, deliveries
 *               group | 1 | consumer | ID   nothing: the index by consumer
 */
import {
  ALL_IDS,
  bytesOfId,
  type ConsumerTimes,
  type Entry,
  extentOf,
  type Group,
  ID_BYTES,
  ID_MAX,
  type IdRange,
  idAt,
  NEVER_ACTIVE,
  type Pending,
  type PendingSummary,
  pack,
  positionAfter,
  type Range,
  type StreamEntries,
  type StreamId,
  sliceOf,
  textOfId,
  Unpacker,
} from '@kvd/redis';
import { keyOfAddress } from '../pages/addresses.ts';
import { afterPrefix, type Binary, binaryOf, bufferOf } from '../pages/binary.ts';
import type { Item, Tree } from '../pages/tree.ts';
import type { PagedCollection } from './collection.ts';

export const GROUPS = 1;
const CONSUMERS = 2;
const PENDING = 3;

const packed = (...items: Parameters<typeof pack>[0]): Binary => binaryOf(pack(items));
export const unpacked = (value: Binary): Unpacker => new Unpacker(bufferOf(value));
export const nameOfId = (id: StreamId): Binary => binaryOf(bytesOfId(id));
export const idAtEnd = (name: Binary): StreamId => idAt(bufferOf(name.slice(-ID_BYTES)));

const COUNT_MAX = 2n ** 63n - 1n;

/** A count stops at the most that a command can set, so that a standby can apply it. */
export const saturated = (count: bigint): bigint => (count > COUNT_MAX ? COUNT_MAX : count);

export function namesOfIds({ first, last }: IdRange, prefix: Binary = ''): Range<Binary> {
  return first > last ? { until: '' } : { from: prefix + nameOfId(first), until: `${prefix}${nameOfId(last)}\0` };
}

export class PagedGroup implements Group {
  readonly stream: PagedCollection & StreamEntries;
  readonly name: Buffer;
  readonly hasLate = false;
  readonly #prefix: Binary;
  readonly #byId: Binary;
  readonly #consumers: Tree;
  readonly #pending: Tree;

  constructor(stream: PagedCollection & StreamEntries, name: Buffer) {
    this.stream = stream;
    this.name = name;
    this.#prefix = packed(name);
    this.#byId = `${this.#prefix}\x00`;
    this.#consumers = stream.tree(CONSUMERS);
    this.#pending = stream.tree(PENDING);
  }

  get lastId(): StreamId {
    return this.#position.lastId;
  }

  get entriesRead(): bigint {
    return this.#position.entriesRead;
  }

  get #position(): Pick<Group, 'lastId' | 'entriesRead'> {
    const from = unpacked(this.stream.tree(GROUPS).get(binaryOf(this.name)) as Binary);
    return { lastId: from.id(), entriesRead: from.integer() };
  }

  create(position: StreamId | '$', entriesRead: bigint): void {
    const lastId = this.#setPosition(position, entriesRead);
    this.#log('CREATE', textOfId(lastId), 'MKSTREAM', 'ENTRIESREAD', `${entriesRead}`);
  }

  moveTo(position: StreamId | '$', entriesRead: bigint): void {
    const lastId = this.#setPosition(position, entriesRead);
    if (this.stream.limits.log !== undefined) this.#log('SETID', textOfId(lastId), 'ENTRIESREAD', `${entriesRead}`);
  }

  #setPosition(position: StreamId | '$', entriesRead: bigint): StreamId {
    const lastId = position === '$' ? this.stream.totals.lastId : position;
    this.stream.tree(GROUPS).put(binaryOf(this.name), packed(bytesOfId(lastId), entriesRead));
    return lastId;
  }

  #log(subcommand: string, ...rest: readonly Binary[]): void {
    const { limits, address } = this.stream;
    limits.log?.addWords(['XGROUP', subcommand, keyOfAddress(address), binaryOf(this.name), ...rest]);
  }

  takeNew(count: number): readonly Entry[] {
    const { stream } = this;
    const before = this.#position;
    const taken = stream.limits.gather(
      sliceOf(stream.entries({ first: before.lastId + 1n, last: ID_MAX, expected: count }), 0, count),
    );
    if (taken.length === 0) return taken;
    const { lastId, entriesRead } = positionAfter(before, taken, extentOf(stream));
    this.moveTo(lastId, saturated(entriesRead));
    return taken;
  }

  remove(): void {
    for (const tree of [this.#consumers, this.#pending]) tree.removeAt(...tree.ranksOf(withPrefix(this.#prefix)));
    this.stream.tree(GROUPS).remove(binaryOf(this.name));
    this.#log('DESTROY');
  }

  *consumers(): ReturnType<Group['consumers']> {
    for (const [name, value] of this.#consumers.range(withPrefix(this.#prefix)))
      yield { name: bufferOf(name.slice(this.#prefix.length)), ...timesOf(value) };
  }

  hasConsumer(consumer: Buffer): boolean {
    return this.#consumers.get(this.#prefix + binaryOf(consumer)) !== undefined;
  }

  seeConsumer(consumer: Buffer, { isActive }: { readonly isActive: boolean }): void {
    const { nowMs } = this.stream;
    const before = this.#consumers.get(this.#prefix + binaryOf(consumer));
    const activeAtMs = isActive ? nowMs : before === undefined ? NEVER_ACTIVE : timesOf(before).activeAtMs;
    this.setConsumer(consumer, { seenAtMs: nowMs, activeAtMs });
  }

  /** No command of Redis sets a consumer's times, so the change log lacks them. */
  setConsumer(consumer: Buffer, { seenAtMs, activeAtMs }: ConsumerTimes): void {
    const isNew = this.#consumers.put(this.#prefix + binaryOf(consumer), packed(seenAtMs, activeAtMs));
    if (isNew) this.#log('CREATECONSUMER', binaryOf(consumer));
  }

  removeConsumer(consumer: Buffer): number {
    let count = 0;
    for (const { id } of this.pending(ALL_IDS, consumer)) count += Number(this.#removePending(id));
    if (this.#consumers.remove(this.#prefix + binaryOf(consumer)) !== undefined)
      this.#log('DELCONSUMER', binaryOf(consumer));
    return count;
  }

  *pending(range: IdRange = ALL_IDS, consumer?: Buffer): Generator<Pending> {
    for (const [name, value] of this.#pending.range(namesOfIds(range, consumer ? this.#ownedBy(consumer) : this.#byId)))
      yield consumer ? (this.pendingAt(idAtEnd(name)) as Pending) : pendingOf(idAtEnd(name), value);
  }

  *pendingIds(range: IdRange): Generator<StreamId> {
    for (const [name] of this.#pending.range(namesOfIds(range, this.#byId))) yield idAtEnd(name);
  }

  pendingSummary(): PendingSummary {
    const byConsumer = new Map<string, number>();
    for (const { name } of this.consumers()) {
      const [, owned] = this.#pending.ranksOf(withPrefix(this.#ownedBy(name)));
      if (owned > 0) byConsumer.set(binaryOf(name), owned);
    }
    const [first, count] = this.#pending.ranksOf(withPrefix(this.#byId));
    const idOf = (rank: number): StreamId => (count === 0 ? 0n : idAtEnd((this.#pending.at(rank) as Item)[0]));
    return { count, ids: { first: idOf(first), last: idOf(first + count - 1) }, byConsumer };
  }

  pendingAt(id: StreamId): Pending | undefined {
    const value = this.#pending.get(this.#byId + nameOfId(id));
    return value === undefined ? undefined : pendingOf(id, value);
  }

  setPending({ id, consumer, deliveredAtMs, deliveries: count }: Pending): void {
    const deliveries = saturated(count);
    this.#removePending(id);
    this.#pending.put(this.#byId + nameOfId(id), packed(consumer, deliveredAtMs, deliveries));
    this.#pending.put(this.#ownedBy(consumer) + nameOfId(id), '');
    const { limits, address } = this.stream;
    limits.log?.add(
      'XCLAIM',
      address,
      ...[binaryOf(this.name), binaryOf(consumer), '0', textOfId(id)],
      ...['TIME', `${deliveredAtMs}`, 'RETRYCOUNT', `${deliveries}`, 'FORCE', 'JUSTID'],
    );
  }

  acknowledge(id: StreamId): boolean {
    if (!this.#removePending(id)) return false;
    this.stream.limits.log?.add('XACK', this.stream.address, binaryOf(this.name), textOfId(id));
    return true;
  }

  #removePending(id: StreamId): boolean {
    const value = this.#pending.remove(this.#byId + nameOfId(id));
    if (value !== undefined) this.#pending.remove(this.#ownedBy(unpacked(value).bytes()) + nameOfId(id));
    return value !== undefined;
  }

  #ownedBy(consumer: Buffer): Binary {
    return `${this.#prefix}\x01${packed(consumer)}`;
  }
}

function withPrefix(prefix: Binary): Range<Binary> {
  return { from: prefix, until: afterPrefix(prefix) };
}

function timesOf(value: Binary): ConsumerTimes {
  const from = unpacked(value);
  return { seenAtMs: from.number(), activeAtMs: from.number() };
}

function pendingOf(id: StreamId, value: Binary): Pending {
  const from = unpacked(value);
  return { id, consumer: from.bytes(), deliveredAtMs: from.number(), deliveries: from.integer() };
}
