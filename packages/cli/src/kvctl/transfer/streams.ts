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
import { jsonBytesAs } from '../../output.ts';
import type { Command } from './channel.ts';

type Ask = (command: Command) => Promise<unknown>;

const PAGE_ITEMS = 200;

/** The element without what a copy cannot reproduce exactly: times, and the count from which a group's lag follows. */
export function comparableOf(element: RdbElement): RdbElement {
  const item = itemOfElement(element);
  if (item.kind === 'group') return elementOfItem({ ...item, entriesRead: UNKNOWN_COUNT });
  if (item.kind === 'consumer') return elementOfItem({ ...item, seenAtMs: 0, activeAtMs: 0 });
  return item.kind === 'pending' ? elementOfItem({ ...item, deliveredAtMs: 0 }) : element;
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
function fieldsOf(reply: unknown): Readonly<Record<string, unknown>> {
  const items = reply as readonly unknown[];
  return Object.fromEntries(items.flatMap((name, i) => (i % 2 === 0 ? [[String(name), items[i + 1]]] : [])));
}

/** Yields no empty page. Rejects with the node's error if the stream or a group goes away meanwhile. */
export async function* streamPages(ask: Ask, key: Buffer): AsyncGenerator<readonly RdbElement[]> {
  const fitted = replayable();
  for await (const items of itemPages(ask, key))
    if (items.length > 0) yield items.map((item) => elementOfItem(fitted(item)));
}

async function* itemPages(ask: Ask, key: Buffer): AsyncGenerator<readonly StreamItem[]> {
  for (const reply of (await ask(['XINFO', 'GROUPS', key])) as unknown[]) yield* groupPages(ask, key, fieldsOf(reply));
  for (let from = '-'; ; ) {
    const page = (await ask(['XRANGE', key, from, '+', 'COUNT', `${PAGE_ITEMS}`])) as [Buffer, Buffer[]][];
    const entries = page.map(([id, fields]) => ({ kind: 'entry', id: idOf(id), fields }) as const);
    const lastId = entries[PAGE_ITEMS - 1]?.id;
    // Two entries may have the same ID, so the next page begins with the last ID of this one.
    yield entries.filter(({ id }) => id !== lastId);
    if (lastId === undefined || lastId === entries[0]?.id) break;
    from = textOfId(lastId);
  }
  const info = fieldsOf(await ask(['XINFO', 'STREAM', key]));
  const [lastId, maxDeletedId] = [idOf(info['last-generated-id']), idOf(info['max-deleted-entry-id'])];
  yield [{ kind: 'counters', lastId, added: BigInt(info['entries-added'] as number), maxDeletedId }];
}

async function* groupPages(
  ask: Ask,
  key: Buffer,
  info: ReturnType<typeof fieldsOf>,
): AsyncGenerator<readonly StreamItem[]> {
  const group = info['name'] as Buffer;
  const entriesRead = BigInt((info['entries-read'] as number | null) ?? UNKNOWN_COUNT);
  const consumers = ((await ask(['XINFO', 'CONSUMERS', key, group])) as unknown[]).map(fieldsOf);
  yield [
    { kind: 'group', group, lastId: idOf(info['last-delivered-id']), entriesRead },
    ...consumers.map(
      ({ name, idle }) =>
        ({ kind: 'consumer', group, consumer: name as Buffer, seenAtMs: Date.now() - Number(idle) }) as const,
    ),
  ];
  for (let from = '-'; ; ) {
    const page = (await ask(['XPENDING', key, group, from, '+', `${PAGE_ITEMS}`])) as [
      Buffer,
      Buffer,
      number,
      number,
    ][];
    yield page.map(([id, consumer, idleMs, deliveries]) => {
      return {
        kind: 'pending',
        group,
        id: idOf(id),
        consumer,
        deliveredAtMs: Date.now() - idleMs,
        deliveries: BigInt(deliveries),
      };
    });
    if (page.length < PAGE_ITEMS) return;
    from = `(${page.at(-1)?.[0]}`;
  }
}
