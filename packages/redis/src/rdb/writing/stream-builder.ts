/** Builds a stream in the layout of Redis 7.0, the oldest with all counters. rdb-streams.ts describes it. */
import { RdbBuilder } from './rdb-builder.ts';
import { bytesOfId, SEQUENCE_MAX, type StreamId, type StreamItem } from '../stream-elements.ts';

type Item<Kind> = Extract<StreamItem, { kind: Kind }>;

interface Consumer {
  readonly name: Buffer;
  readonly seenAtMs: number;
  readonly ids: StreamId[];
}

interface Group extends Item<'group'> {
  readonly consumers: Map<string, Consumer>;
  readonly pending: RdbBuilder;
  pendingCount: number;
}

/** Redis's defaults for the size of a node. */
const NODE_ENTRIES = 100;
const NODE_BYTES = 4096;
const HAS_MASTER_FIELDS = 2;
const COUNT_UNKNOWN = 0xffff;
/** Redis 7 stores the back length of such a string in one byte more than Redis 8.8, and neither reads the other's. */
const AMBIGUOUS_SIZES = [16_378, 2_097_146];

export class StreamBuilder {
  /** The caller writes it before the bytes of the value. */
  nodeCount = 0;
  /** Whether the value suits only servers with its kind of back lengths. */
  hasAmbiguousSize = false;
  readonly #out = new RdbBuilder();
  readonly #hasLongBackLengths: boolean;
  readonly #groups: Group[] = [];
  /** The entries of the node that is being rebuilt. */
  #open: Item<'entry'>[] = [];
  #openBytes = 0;
  #length = 0;
  #firstId: StreamId | undefined;

  constructor(backLengths: 'short' | 'long' = 'short') {
    this.#hasLongBackLengths = backLengths === 'long';
  }

  /** Without the groups, until the counters are added. */
  get sizeBytes(): number {
    return this.#out.sizeBytes + this.#openBytes;
  }

  /** The items must come in the order of stream-elements.ts. */
  add(item: StreamItem): void {
    if (item.kind === 'entry') this.#addEntry(item);
    else if (item.kind === 'counters') this.#addCounters(item);
    else if (item.kind === 'group')
      this.#groups.push({ ...item, consumers: new Map(), pending: new RdbBuilder(), pendingCount: 0 });
    else addToGroup(this.#groups.at(-1) as Group, item);
  }

  /** The bytes that are complete and were not taken before. They are valid until the next `add`. */
  take(): Buffer {
    const { view } = this.#out;
    this.#out.sizeBytes = 0;
    return view;
  }

  #addEntry(entry: Item<'entry'>): void {
    this.#firstId ??= entry.id;
    this.#length++;
    this.hasAmbiguousSize ||= entry.fields.some(({ length }) => AMBIGUOUS_SIZES.includes(length));
    for (const field of entry.fields) this.#openBytes += field.length + 2;
    if (this.#open.push(entry) === NODE_ENTRIES || this.#openBytes >= NODE_BYTES) this.#closeNode();
  }

  #closeNode(): void {
    const [master] = this.#open;
    if (master === undefined) return;
    this.#out.string(bytesOfId(master.id)).string(listpackOf(nodeItems(master, this.#open), this.#hasLongBackLengths));
    this.nodeCount++;
    [this.#open, this.#openBytes] = [[], 0];
  }

  #addCounters({ lastId, maxDeletedId, added }: Item<'counters'>): void {
    this.#closeNode();
    const out = this.#out.length(this.#length);
    for (const id of [lastId, this.#firstId ?? 0n, maxDeletedId]) writeId(out, id);
    out.length(added).length(this.#groups.length);
    for (const group of this.#groups) writeGroup(out, group);
  }
}

/** After a partition, a pending entry may name a consumer that was deleted. Redis needs that consumer. */
function addToGroup(group: Group, item: Item<'consumer' | 'pending'>): void {
  const name = item.consumer.toString('latin1');
  const seenAtMs = item.kind === 'consumer' ? item.seenAtMs : item.deliveredAtMs;
  const consumer = group.consumers.get(name) ?? { name: item.consumer, seenAtMs, ids: [] };
  group.consumers.set(name, consumer);
  if (item.kind === 'consumer') return;
  consumer.ids.push(item.id);
  group.pending.bytes(bytesOfId(item.id)).int64(item.deliveredAtMs).length(item.deliveries);
  group.pendingCount++;
}

function writeGroup(out: RdbBuilder, { group, lastId, entriesRead, pending, pendingCount, consumers }: Group): void {
  writeId(out.string(group), lastId);
  out.length(entriesRead).length(pendingCount).bytes(pending.view).length(consumers.size);
  for (const { name, seenAtMs, ids } of consumers.values()) {
    out.string(name).int64(seenAtMs).length(ids.length);
    for (const id of ids) out.bytes(bytesOfId(id));
  }
}

function writeId(out: RdbBuilder, id: StreamId): void {
  out.length(id >> 64n).length(id & SEQUENCE_MAX);
}

function* nodeItems(master: Item<'entry'>, entries: readonly Item<'entry'>[]): Generator<Buffer | number | bigint> {
  const names = master.fields.filter((_, i) => i % 2 === 0);
  yield* [entries.length, 0, names.length, ...names, 0];
  for (const { id, fields } of entries) {
    const isAlike =
      fields.length === 2 * names.length && names.every((name, i) => name.equals(fields[2 * i] as Buffer));
    const offset = [(id >> 64n) - (master.id >> 64n), (id & SEQUENCE_MAX) - (master.id & SEQUENCE_MAX)];
    const items = isAlike
      ? [HAS_MASTER_FIELDS, ...offset, ...fields.filter((_, i) => i % 2 === 1)]
      : [0, ...offset, fields.length / 2, ...fields];
    yield* items;
    yield items.length;
  }
}

/** packed-encodings.ts describes the layout. */
function listpackOf(items: Iterable<Buffer | number | bigint>, hasLongBackLengths: boolean): Buffer {
  const out = new RdbBuilder().integer(0, 6);
  let count = 0;
  for (const item of items) {
    const start = out.sizeBytes;
    if (typeof item !== 'object') {
      if (item >= 0 && item < 0x80) out.byte(Number(item));
      else out.byte(0xf4).int64(item);
    } else if (item.length < 0x40) out.byte(0x80 | item.length).bytes(item);
    else out.byte(0xf0).integer(item.length, 4).bytes(item);
    writeBackLength(
      out,
      out.sizeBytes - start,
      hasLongBackLengths && typeof item === 'object' && AMBIGUOUS_SIZES.includes(item.length),
    );
    count++;
  }
  const bytes = out.byte(0xff).view;
  bytes.writeUInt32LE(bytes.length, 0);
  bytes.writeUInt16LE(Math.min(count, COUNT_UNKNOWN), 4);
  return bytes;
}

function writeBackLength(out: RdbBuilder, length: number, isPadded: boolean): void {
  let shift = 0;
  while (length >> shift >= 0x80) shift += 7;
  if (isPadded) shift += 7;
  out.byte(length >> shift);
  for (shift -= 7; shift >= 0; shift -= 7) out.byte(0x80 | ((length >> shift) & 0x7f));
}
