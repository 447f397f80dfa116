/** Converts between the stored form of a stream and the elements that move it between stores (rdb/stream-elements.ts). */
import {
  badRdb,
  bytesOfId,
  type Element,
  elementOfItem,
  ID_BYTES,
  itemOfElement,
  lesser,
  type RdbElement,
  replayable,
  type StreamItem,
  UNKNOWN_COUNT,
  Unpacker,
} from '@kvd/redis';
import { MARK_BYTES } from '../list-positions.ts';
import { holesOf } from './deliveries.ts';
import * as form from './stored-form.ts';
import { COUNTERS_NAME, KIND, mergedCounters, NO_COUNTERS, nameInGroup, nameOf, totalsOf } from './stored-form.ts';

type Stored = Element<Buffer>;

/** `mark` returns the unique bytes for an entry's name. */
export function storedOfElement(element: RdbElement, mark: () => Buffer): Stored {
  const item = itemOfElement(element);
  switch (item.kind) {
    case 'entry': {
      const value = form.encodeEntry({ writer: '', previousId: 0n, fields: item.fields });
      return { name: nameOf(KIND.entry, bytesOfId(item.id), mark()), value };
    }
    case 'counters':
      return { name: COUNTERS_NAME, value: form.encodeCounters({ ...NO_COUNTERS, ...item }) };
    case 'group': {
      const value = form.encodeGroup({ ...item, resetAtMs: 0, floorId: item.lastId, delivered: new Map() });
      return { name: nameOf(KIND.group, item.group), value };
    }
    case 'consumer':
      return {
        name: nameInGroup(KIND.consumer, item.group, item.consumer),
        value: form.encodeConsumer({ activeAtMs: item.seenAtMs, ...item }),
      };
    case 'pending':
      return { name: nameInGroup(KIND.pending, item.group, bytesOfId(item.id)), value: form.encodePending(item) };
  }
}

/** Throws FormatError NODE_BAD_RDB unless the commands can read the element. */
export function checkStored({ name, value }: Stored): void {
  const [kind] = name;
  const isInGroup = kind === KIND.consumer || kind === KIND.pending;
  const rest = isInGroup ? name.length - nameInGroup(kind, groupOf(name)).length : 0;
  if (kind === KIND.entry && name.length === 1 + ID_BYTES + MARK_BYTES) {
    const { length } = form.decodeEntry(name, value).fields;
    if (length === 0 || length % 2 === 1) throw badRdb('an entry of a stream has a field without a value');
  } else if (kind === KIND.counters) (name.length === 1 ? form.decodeCounters : form.decodeWriter)(value);
  else if (kind === KIND.group) form.decodeGroup(value);
  else if (kind === KIND.consumer) form.decodeConsumer(value);
  else if (kind === KIND.pending && rest === ID_BYTES) form.decodePending(name, value);
  else throw badRdb('an element of a stream has an invalid name');
}

function groupOf(name: Buffer): Buffer {
  return new Unpacker(name.subarray(1)).bytes();
}

/** Both are in name order. Of `state`, all but the entries are used, and of `entries` only those. */
export function* elementsOfStored(state: Iterable<Stored>, entries: Iterable<Stored>): Generator<RdbElement> {
  const fitted = replayable();
  for (const item of itemsOfStored(state, entries)) yield elementOfItem(fitted(item));
}

function* itemsOfStored(stored: Iterable<Stored>, entries: Iterable<Stored>): Generator<StreamItem> {
  const byKind: Stored[][] = Object.values(KIND).map(() => []);
  for (const element of stored) if (element.name[0] !== KIND.entry) byKind[element.name[0] as number]?.push(element);
  const all = (kind: number): readonly Stored[] => byKind[kind] as Stored[];
  const ofWriters = all(KIND.counters).filter(({ name }) => name.length > 1);
  const writers = new Map(ofWriters.map(({ name, value }) => [name.toString('latin1', 1), form.decodeWriter(value)]));
  for (const element of all(KIND.group)) {
    const [group, state] = [element.name.subarray(1), form.decodeGroup(element.value)];
    // One ID cannot describe a group that still lacks late entries. It gets everything from the first of them again.
    const lastId = holesOf(state, writers).reduce((id, { after }) => lesser(id, after), state.lastId);
    yield { kind: 'group', group, lastId, entriesRead: lastId === state.lastId ? state.entriesRead : UNKNOWN_COUNT };
    const own = (kind: number): readonly Stored[] => all(kind).filter(({ name }) => groupOf(name).equals(group));
    const consumerAt = nameInGroup(KIND.consumer, group).length;
    for (const { name, value } of own(KIND.consumer))
      yield { kind: 'consumer', group, consumer: name.subarray(consumerAt), ...form.decodeConsumer(value) };
    for (const { name, value } of own(KIND.pending))
      yield { kind: 'pending', group, ...form.decodePending(name, value) };
  }
  for (const { name, value } of entries) {
    if (name[0] !== KIND.entry) break;
    yield { kind: 'entry', ...form.decodeEntry(name, value) };
  }
  const counters = all(KIND.counters).flatMap(({ name, value }) =>
    name.length === 1 ? [form.decodeCounters(value)] : [],
  );
  yield { kind: 'counters', ...totalsOf(mergedCounters(counters), writers) };
}
