/** Streams on their way between stores: how to read one from a cluster, compare it, and show it as JSON. */
import {
  elementOfItem,
  itemOfElement,
  type RdbElement,
  replayable,
  type StreamId,
  type StreamItem,
  streamId,
  textOfId,
  UNKNOWN_COUNT,
} from '@kvd/node/rdb';
import { CliError } from '../../errors.ts';
import { jsonBytesAs } from '../../output.ts';
import type { Ask } from './reading/reply-elements.ts';

type Fields = Readonly<Record<string, unknown>>;
/** ID, consumer, idle or delivery time, and deliveries. */
type PendingReply = readonly [Buffer, Buffer, number, number];
type EntryReply = readonly [Buffer, Buffer[]];

const PAGE_ITEMS = 200;

/** The element without what a copy cannot reproduce exactly: times, and the count from which a group's lag follows. */
export function comparableOf(element: RdbElement): RdbElement {
  const item = itemOfElement(element);
  if (item.kind === 'group') return elementOfItem({ ...item, entriesRead: UNKNOWN_COUNT });
  if (item.kind === 'consumer') return elementOfItem({ ...item, seenAtMs: 0, activeAtMs: 0 });
  if (item.kind !== 'pending') return element;
  return elementOfItem({ ...item, deliveredAtMs: 0, deliveries: countOf(item.deliveries) });
}

export function isCounters(element: RdbElement): boolean {
  return itemOfElement(element).kind === 'counters';
}

export function jsonOfStream(element: RdbElement): object {
  const item = itemOfElement(element);
  const { kind } = item;
  switch (item.kind) {
    case 'group': {
      const entriesRead = item.entriesRead === UNKNOWN_COUNT ? null : Number(item.entriesRead);
      return { kind, ...jsonBytesAs('group', item.group), lastId: textOfId(item.lastId), entriesRead };
    }
    case 'consumer':
      return { kind, ...jsonBytesAs('group', item.group), ...jsonBytesAs('consumer', item.consumer) };
    case 'pending': {
      const owner = { ...jsonBytesAs('group', item.group), ...jsonBytesAs('consumer', item.consumer) };
      return {
        kind,
        ...owner,
        id: textOfId(item.id),
        deliveredAtMs: item.deliveredAtMs,
        deliveries: Number(item.deliveries),
      };
    }
    case 'entry': {
      const fields = item.fields.flatMap((field, i) =>
        i % 2 === 1 ? [] : [{ ...jsonBytesAs('field', field), ...jsonBytesAs('value', item.fields[i + 1] as Buffer) }],
      );
      return { kind, id: textOfId(item.id), fields };
    }
    case 'counters':
      return {
        kind,
        lastId: textOfId(item.lastId),
        entriesAdded: Number(item.added),
        maxDeletedId: textOfId(item.maxDeletedId),
      };
  }
}

function idOf(reply: unknown): StreamId {
  const [ms = '', sequence = ''] = String(reply).split('-');
  return streamId(BigInt(ms), BigInt(sequence));
}

/** A map of RESP2. */
function fieldsOf(reply: unknown): Fields {
  const items = reply as readonly unknown[];
  return Object.fromEntries(items.flatMap((name, i) => (i % 2 === 0 ? [[String(name), items[i + 1]]] : [])));
}

/** A delivery count, capped at 2^53 - 1. XNACK FATAL sets a count of 2^63 - 1. */
function countOf(reply: unknown): bigint {
  return BigInt(Math.min(Number(reply), Number.MAX_SAFE_INTEGER));
}

function entryOf([id, fields]: EntryReply): Extract<StreamItem, { kind: 'entry' }> {
  return { kind: 'entry', id: idOf(id), fields };
}

function groupOf(info: Fields): Extract<StreamItem, { kind: 'group' }> {
  const entriesRead = countOf(info['entries-read'] ?? UNKNOWN_COUNT);
  return { kind: 'group', group: info['name'] as Buffer, lastId: idOf(info['last-delivered-id']), entriesRead };
}

function pendingOf(group: Buffer, [id, consumer, , count]: PendingReply, deliveredAtMs: number): StreamItem {
  return { kind: 'pending', group, id: idOf(id), consumer, deliveredAtMs, deliveries: countOf(count) };
}

/** Redis 6 has only the last ID. */
function countersOf(info: Fields): StreamItem {
  const [lastId, maxDeletedId] = [idOf(info['last-generated-id']), idOf(info['max-deleted-entry-id'] ?? '0-0')];
  return { kind: 'counters', lastId, added: countOf(info['entries-added'] ?? info['length']), maxDeletedId };
}

/** From the reply to XINFO STREAM key FULL COUNT 0. */
export function elementsOfFullInfo(reply: unknown): readonly RdbElement[] {
  const info = fieldsOf(reply);
  const groups = (info['groups'] as unknown[]).map(fieldsOf).flatMap((each): StreamItem[] => {
    const [group, pending] = [each['name'] as Buffer, each['pending'] as PendingReply[]];
    const consumers = (each['consumers'] as unknown[]).map((one) => fieldsOf(one)['name'] as Buffer);
    // An entry that XNACK has released names a consumer that is not listed.
    const names = new Set([...consumers, ...pending.map(([, owner]) => owner)].map((name) => name.toString('latin1')));
    return [
      groupOf(each),
      ...Array.from(names, (name) => consumerOf(group, Buffer.from(name, 'latin1'))),
      ...pending.map((one) => pendingOf(group, one, one[2])),
    ];
  });
  return [...groups, ...(info['entries'] as EntryReply[]).map(entryOf), countersOf(info)]
    .map(replayable())
    .map(elementOfItem);
}

/** No command can set a consumer's times, so they are not read. */
function consumerOf(group: Buffer, consumer: Buffer): StreamItem {
  return { kind: 'consumer', group, consumer, seenAtMs: 0 };
}

/** Rejects with the node's error if the stream goes away meanwhile. */
export async function* streamPages(ask: Ask, key: Buffer): AsyncGenerator<readonly RdbElement[]> {
  const fitted = replayable();
  for await (const items of itemPages(ask, key)) yield items.map((item) => elementOfItem(fitted(item)));
}

async function* itemPages(ask: Ask, key: Buffer): AsyncGenerator<readonly StreamItem[]> {
  for (const reply of (await ask(['XINFO', 'GROUPS', key])) as unknown[]) {
    try {
      yield* groupPages(ask, key, fieldsOf(reply));
    } catch (error) {
      // The group was destroyed meanwhile. The other groups and the entries remain.
      if (!(error instanceof CliError && error.message.startsWith('NOGROUP'))) throw error;
    }
  }
  for (let from = '-'; ;) {
    const entries = ((await ask(['XRANGE', key, from, '+', 'COUNT', `${PAGE_ITEMS}`])) as EntryReply[]).map(entryOf);
    const lastId = entries[PAGE_ITEMS - 1]?.id;
    // Two entries may have the same ID, so the next page begins with the last ID of this one.
    yield entries.filter(({ id }) => id !== lastId);
    if (lastId === undefined || lastId === entries[0]?.id) break;
    from = textOfId(lastId);
  }
  yield [countersOf(fieldsOf(await ask(['XINFO', 'STREAM', key])))];
}

async function* groupPages(ask: Ask, key: Buffer, info: Fields): AsyncGenerator<readonly StreamItem[]> {
  const group = info['name'] as Buffer;
  const consumers = ((await ask(['XINFO', 'CONSUMERS', key, group])) as unknown[]).map(fieldsOf);
  yield [groupOf(info), ...consumers.map(({ name }) => consumerOf(group, name as Buffer))];
  for (let from = '-'; ;) {
    const page = (await ask(['XPENDING', key, group, from, '+', `${PAGE_ITEMS}`])) as PendingReply[];
    yield page.map((one) => pendingOf(group, one, Math.max(0, Date.now() - one[2])));
    if (page.length < PAGE_ITEMS) return;
    from = `(${page.at(-1)?.[0]}`;
  }
}
