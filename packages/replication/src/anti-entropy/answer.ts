/**
 * The answering side of an exchange. It keeps nothing between two messages: each is answered at once from the store, within the
 * limits of one message, so lost, repeated and late questions cost only their answer. Questions about ranges take
 * longer, and are in range-answers.ts.
 *
 * Refused: another ring epoch, slots that the two do not share, a question that breaks the rules, a store that fails.
 */
import type {
  ExchangeKeysMessage,
  ExchangeKeysReplyMessage,
  ExchangeLeavesMessage,
  ExchangeLeavesReplyMessage,
  ExchangeTableMessage,
  NodeId,
  TablePage,
} from '../wire/messages.ts';
import { type AntiEntropyContext, isStillShared } from './context.ts';
import { type RebuildPage, readRebuildPage } from './rebuild.ts';
import { compareKeys, isOfSlot, type KeyComparison, NO_BYTES } from './keys.ts';
import { compareLeaves, FETCHED_SLOTS, LEFT_SLOTS, type SharedSlots, type SlotRun } from './merkle-leaves.ts';
import { SLOTS_PER_MESSAGE_MAX } from './options.ts';
import { compareSums, SPAN_SLOTS } from './spans.ts';

export function answerLeaves(
  context: AntiEntropyContext,
  from: NodeId,
  message: ExchangeLeavesMessage,
): ExchangeLeavesReplyMessage {
  const { stream } = message;
  const shared = sharedWith(context, from, message);
  if (shared === undefined || !isAnswerable(message, shared)) {
    context.counters.refused++;
    return { kind: 'exchange-leaves-reply', stream, status: 'refused', differing: [] };
  }
  const compare = message.width === SPAN_SLOTS ? compareSums : compareLeaves;
  const { differing, errors } = compare(message, shared, context.deps.store);
  context.counters.answered++;
  context.counters.storeErrors += errors;
  return { kind: 'exchange-leaves-reply', stream, status: 'ok', differing };
}

export function answerKeys(
  context: AntiEntropyContext,
  from: NodeId,
  message: ExchangeKeysMessage,
): ExchangeKeysReplyMessage {
  const { stream } = message;
  const comparison =
    message.slots === undefined ? compareFor(context, from, message) : rebuildFor(context, from, message);
  if (comparison === undefined) {
    context.counters.refused++;
    return { kind: 'exchange-keys-reply', stream, status: 'refused', wanted: [], items: [], covered: NO_BYTES };
  }
  context.counters.answered++;
  context.counters.recordsAnswered += comparison.items.length;
  return { kind: 'exchange-keys-reply', stream, status: 'ok', ...comparison };
}

/** The only answer here that takes several steps. */
export function answerTable(context: AntiEntropyContext, from: NodeId, message: ExchangeTableMessage): void {
  const { deps, counters } = context;
  const reply = (read?: TablePage): void => {
    // Under a later ring, this node may have dropped the slots between two steps.
    const page = isStillShared(context, { peer: from, ringEpoch: message.ringEpoch }, message.slots) ? read : undefined;
    counters[page === undefined ? 'refused' : 'answered']++;
    if (page !== undefined) counters.recordsAnswered += page.records + page.items.length;
    deps.out.send(from, { kind: 'exchange-table-reply', stream: message.stream, page });
  };
  if (sharesAll(context, from, message, message.slots) && deps.tables !== undefined) deps.tables.read(message, reply);
  else reply();
}

/** Sends whatever this node holds, even if its own copy is not whole. */
function rebuildFor(
  context: AntiEntropyContext,
  from: NodeId,
  message: ExchangeKeysMessage,
): (KeyComparison & RebuildPage) | undefined {
  const slots = [message.slot, ...(message.slots ?? [])];
  if (!sharesAll(context, from, message, slots) || message.keys.length > 0) return undefined;
  const page = readRebuildPage(message, context.deps.store, context.options.messageBytes);
  if (page !== undefined) return { wanted: [], ...page };
  context.counters.storeErrors++;
  return undefined;
}

function compareFor(
  context: AntiEntropyContext,
  from: NodeId,
  message: ExchangeKeysMessage,
): KeyComparison | undefined {
  const { options, deps, counters } = context;
  if (!mayCompare(context, from, message) || !isWellFormed(message)) return undefined;
  try {
    const limits = { keys: options.keysPerMessage * 2, bytes: options.messageBytes };
    const comparison = compareKeys(message, deps.store, limits);
    if (comparison === undefined) counters.storeErrors++;
    return comparison;
  } catch {
    counters.storeErrors++;
    return undefined;
  }
}

/** Whether this node compares the records of the slot with that peer now. */
export function mayCompare(
  context: AntiEntropyContext,
  from: NodeId,
  asked: Asked & { readonly slot: number },
): boolean {
  return sharesAll(context, from, asked, [asked.slot]) && context.deps.filling?.isFetched(from, asked.slot) !== true;
}

type Asked = Pick<ExchangeKeysMessage, 'ringEpoch' | 'group'>;

function sharesAll(context: AntiEntropyContext, from: NodeId, asked: Asked, slots: readonly number[]): boolean {
  const shared = sharedWith(context, from, asked);
  return shared !== undefined && slots.every((slot) => hasSlot(shared.runs, slot));
}

function sharedWith({ deps }: AntiEntropyContext, from: NodeId, asked: Asked): SharedSlots | undefined {
  if (asked.ringEpoch !== deps.ringEpoch()) return undefined;
  if (asked.group === LEFT_SLOTS || asked.group === FETCHED_SLOTS)
    return deps.ownSlots && { peer: from, group: asked.group, runs: deps.ownSlots() };
  for (const shared of deps.peers()) if (shared.peer === from && shared.group === asked.group) return shared;
  return undefined;
}

/** A request for sums may cover all shared slots. A request for leaves may cover only a limited number. */
function isAnswerable(message: ExchangeLeavesMessage, { runs }: SharedSlots): boolean {
  if (message.width === SPAN_SLOTS) return true;
  return message.width === 1 && slotsInRange(runs, message) <= SLOTS_PER_MESSAGE_MAX;
}

function slotsInRange(runs: Iterable<SlotRun>, range: { readonly fromSlot: number; readonly toSlot: number }): number {
  let slots = 0;
  for (const [from, to] of runs) {
    slots += Math.max(0, Math.min(to, range.toSlot) - Math.max(from, range.fromSlot) + 1);
  }
  return slots;
}

function hasSlot(runs: Iterable<SlotRun>, slot: number): boolean {
  for (const [from, to] of runs) if (from <= slot && slot <= to) return true;
  return false;
}

/** The keys must be in that slot, ascending, after `after` and up to `until`. The walk over both lists relies on it. */
function isWellFormed({ slot, after, until, keys }: ExchangeKeysMessage): boolean {
  let before = after;
  for (const { address } of keys) {
    if (!isOfSlot(address, slot) || Buffer.compare(address, before) <= 0) return false;
    before = address;
  }
  return until.length === 0 || Buffer.compare(before, until) <= 0;
}
