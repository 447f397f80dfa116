/** How long a message will probably be in bytes, before it is encoded. */
import type { Message, TablePage, WriteOperation } from './messages.ts';

const LEAF_BYTES = 19;
const SMALL_MESSAGE_BYTES = 256;
const LENGTHS_BYTES = 16;
/** What a forwarded write, or its outcome, takes beside its key and value. */
const ITEM_BYTES = 40;

/** Estimates the message's size, so that a large one is not copied again and again while the writer grows. */
export function sizeHint(message: Message): number {
  switch (message.kind) {
    case 'forward-batch':
      return message.writes.reduce(
        (sum, { address, operation }) => sum + ITEM_BYTES + address.length + valueBytesOf(operation),
        SMALL_MESSAGE_BYTES,
      );
    case 'forward-batch-reply':
      return message.outcomes.reduce(
        (sum, { outcome }) => sum + ITEM_BYTES + (outcome.status === 'ok' ? (outcome.result.value?.length ?? 0) : 0),
        SMALL_MESSAGE_BYTES,
      );
    case 'consistent':
      return LENGTHS_BYTES + message.payload.length;
    case 'decide':
      return SMALL_MESSAGE_BYTES + message.notes.length;
    case 'fetch':
      return message.addresses.reduce((sum, { length }) => sum + 2 + length, SMALL_MESSAGE_BYTES);
    case 'replicate':
      return SMALL_MESSAGE_BYTES + itemsBytes(message.items);
    case 'fetch-reply':
      return message.records.reduce((sum, record) => sum + LENGTHS_BYTES + (record?.length ?? 0), SMALL_MESSAGE_BYTES);
    case 'consult-reply':
      return SMALL_MESSAGE_BYTES + (message.record?.length ?? 0);
    case 'exchange-keys-reply':
      return SMALL_MESSAGE_BYTES + itemsBytes(message.items);
    case 'exchange-table-reply':
      return SMALL_MESSAGE_BYTES + (message.page === undefined ? 0 : tablePageBytes(message.page));
    case 'load-keys':
      return SMALL_MESSAGE_BYTES + message.keys.length;
    case 'load-table':
      return message.keys.reduce(
        (sum, { length }) => sum + 3 + length,
        SMALL_MESSAGE_BYTES + message.derived.length + message.table.length,
      );
    case 'exchange-leaves':
      return SMALL_MESSAGE_BYTES + message.leaves.length * LEAF_BYTES;
    case 'ring-vote':
      return SMALL_MESSAGE_BYTES + (message.value?.length ?? 0);
    case 'force':
    case 'ring':
    case 'ring-reply':
      return SMALL_MESSAGE_BYTES + (message.ring?.length ?? 0);
    case 'ring-vote-reply':
      return SMALL_MESSAGE_BYTES + (message.accepted?.value.length ?? 0);
    default:
      return SMALL_MESSAGE_BYTES;
  }
}

/** About how many bytes of values, arguments and watched keys the operation has. */
export function valueBytesOf(operation: WriteOperation): number {
  if (operation.type === 'sequence') return operation.operations.reduce((sum, each) => sum + valueBytesOf(each), 0);
  if (operation.type === 'merge') return operation.record.length;
  if (operation.type !== 'commands') return 'value' in operation ? operation.value.length : 0;
  let bytes = 0;
  for (const words of operation.commands)
    for (let i = 0; i < words.length; i++) bytes += (words[i] as Uint8Array).length + 2;
  for (const { address } of operation.watched) bytes += address.length + ITEM_BYTES;
  return bytes;
}

function tablePageBytes({ items, covered, table, derived }: TablePage): number {
  return itemsBytes(items) + covered.length + table.length + derived.length;
}

function itemsBytes(items: readonly { readonly address: Uint8Array; readonly record: Uint8Array }[]): number {
  let sum = 0;
  for (const item of items) sum += LENGTHS_BYTES + item.address.length + item.record.length;
  return sum;
}
