/**
 * What this node makes of messages from a peer that runs on an outdated directory and has not noticed yet. Its records
 * may have been deleted since, so nothing that it sends is stored or shown to a client (decision 0037).
 */
import { Buffer } from 'node:buffer';
import type { Message } from '@kvd/replication';
import { refusedFetch, refusedScan } from '../replica/replica-contract.ts';
import { failed, refusalOfAll } from '../requests/refusals.ts';

const NOTHING = Buffer.alloc(0);

/** The refusal of a request that carries records; undefined for any other message. */
export function refusalOfOutdated(request: Message): Message | undefined {
  const { stream } = request;
  if (request.kind === 'replicate') {
    const refused = request.items.map((_, item) => ({ item, reason: 'failed' }));
    return { kind: 'replicate-reply', stream, status: 'refused', reason: 'failed', refused };
  }
  if (request.kind !== 'forward-batch' || request.writes.every(({ operation }) => operation.type !== 'merge'))
    return undefined;
  return refusalOfAll(request, failed('refused', 'the data directory is an old copy'));
}

/** Turns a reply about the peer's records into a refusal. Returns any other message unchanged. */
export function withoutOutdatedData(reply: Message): Message {
  switch (reply.kind) {
    case 'fetch-reply':
      return { ...reply, ...refusedFetch('filling') };
    case 'scan-reply':
      return { ...reply, ...refusedScan('') };
    case 'consult-reply':
      return { ...reply, status: 'refused', reason: 'filling', record: undefined };
    case 'exchange-leaves-reply':
    case 'exchange-ranges-reply':
      return { ...reply, status: 'refused', differing: [] };
    case 'exchange-keys-reply':
      return { ...reply, status: 'refused', wanted: [], items: [], covered: NOTHING };
    case 'exchange-table-reply':
      return { ...reply, page: undefined };
    default:
      return reply;
  }
}
