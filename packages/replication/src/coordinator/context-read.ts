/**
 * The read before a write: a coordinator that is not first in the row, or whose copy is not current, asks the owners what they
 * hold, so that a plain SET supersedes it. All owners that can be reached are asked at once, since this is rare and
 * its latency is the client's; R answers are enough, the coordinator's own among them unless its copy lacks data, and in strict mode only if it is whole.
 * Suspects are nodes that may hold what none of those R holds. The write also waits for all of them, but never beyond
 * `preReadUntil`.
 *
 * In strict mode, and for a write that another coordinator may have run, R must be met, or nothing is written.
 * Otherwise the reachable owners are enough, but none of them is skipped for being slow: even a plain SET would leave
 * the additions to a counter that it has not seen. If the read does not succeed within 800 ms (2 s where R must be
 * met), the write is not made.
 */
import { remainingMs } from '../deadline-queue.ts';
import type { Millis } from '../effects.ts';
import { type FetchMessage, type FetchReplyMessage, isOutdated, MIXED, type NodeId } from '../messages.ts';
import { encodeBundle } from '../bundle.ts';
import { isSoundRecord } from './merge-answers.ts';
import type { BatchedWrite, PreRead } from './write-batch.ts';
import type { WriteEntry } from './write-entry.ts';

/** A link that comes and goes must not keep a write for ever. */
const READS_AGAIN_MAX = 8;

/** Expects answers from the owners that have a planned role. `coordinate` merges in the coordinator's own record. */
export function expectContexts(entry: WriteEntry, self: NodeId): void {
  const { n, r, mode } = entry.request.consistency;
  const { ownCopy, suspects = [] } = entry.request.preRead as PreRead;
  let owners = 0;
  for (let i = 0; i < entry.placeCount; i++) if (entry.isRead(i)) owners++;
  // While the slot gets more owners than it had, only those from before are read, and they may be fewer than R.
  entry.readTally.reset({ r: n > owners ? Math.min(r, owners) : r, pr: 0, mode });
  for (let i = 0; i < entry.placeCount; i++) {
    const { owner, ownerState } = entry.place(i);
    const mayAnswer = owner === self ? ownCopy !== 'rebuilding' : ownerState === 'planned';
    if (!entry.isRead(i) || !mayAnswer) continue;
    entry.readTally.expect(owner, 'owner');
    if (owner === self) entry.readTally.answer(owner, 'owner', ownCopy !== 'in-sync');
  }
  entry.suspects = suspects.filter((node) => node !== self);
}

/** Everybody to ask: the owners that are expected, and the suspects, who may be fallbacks. */
export function contextSources(entry: WriteEntry): NodeId[] {
  const sources = [...entry.suspects];
  for (let i = 0; i < entry.placeCount; i++) {
    const { owner, ownerState } = entry.place(i);
    if (ownerState === 'planned' && !sources.includes(owner)) sources.push(owner);
  }
  return sources;
}

/**
 * Returns the owners that have become reachable (again) since the others were asked. They are asked now: the write will
 * go to them, so it must not be made without what they hold.
 */
export function expectNewSources(entry: WriteEntry, self: NodeId): NodeId[] {
  const sources: NodeId[] = [];
  if (++entry.readAgain > READS_AGAIN_MAX) return sources;
  for (let i = 0; i < entry.placeCount; i++) {
    const { owner, ownerState } = entry.place(i);
    if (owner === self || ownerState !== 'planned' || !entry.isRead(i)) continue;
    if (entry.readTally.expectAgain(owner)) sources.push(owner);
  }
  return sources;
}

/** The node will not answer. */
export function loseContext(entry: WriteEntry, node: NodeId): void {
  entry.readTally.lose(node);
  dropSuspect(entry, node);
}

function dropSuspect(entry: WriteEntry, node: NodeId): boolean {
  const place = entry.suspects.indexOf(node);
  if (place >= 0) entry.suspects.splice(place, 1);
  return place >= 0;
}

export function contextFetch({ request, writes, deadline }: WriteEntry, now: Millis): FetchMessage {
  const header = { ...request.header, remainingMs: remainingMs(deadline, now) };
  const fetch = { kind: 'fetch', stream: request.stream, header, addresses: writes.flatMap(addressesOf) } as const;
  return writes.length > 1 ? { ...fetch, isBatch: true } : fetch;
}

function addressesOf({ address, parts = [] }: BatchedWrite): readonly Uint8Array[] {
  return [address, ...parts];
}

/**
 * Takes one reply in. A record that cannot be decoded is a refusal: it must never be merged. Returns false, and takes
 * nothing in, if the reply does not hold for all writes alike. They must then be read one by one.
 */
export function noteContext(entry: WriteEntry, from: NodeId, reply: FetchReplyMessage): boolean {
  const { writes } = entry;
  const asked = writes.reduce((sum, { parts }) => sum + 1 + (parts?.length ?? 0), 0);
  const isSound = reply.records.every((record) => record === undefined || isSoundRecord(record));
  if (writes.length > 1 && (reply.reason === MIXED || !isSound)) return false;
  if (reply.status === 'refused' || reply.records.length !== asked || !isSound) {
    if (isOutdated(reply.reason)) entry.isOutdated = true;
    if (reply.reason === 'filling') entry.filling++;
    entry.readTally.withdraw(from);
    dropSuspect(entry, from);
    return true;
  }
  const wasSuspect = dropSuspect(entry, from);
  if (!entry.readTally.answer(from, reply.role, reply.doubt) && !wasSuspect) return true;
  let next = 0;
  for (const write of writes) {
    const addresses = addressesOf(write);
    const items = addresses.flatMap((address) => {
      const record = reply.records[next++];
      return record === undefined ? [] : [{ address, record }];
    });
    const [first] = items;
    if (first !== undefined) write.seen = [...write.seen, addresses.length === 1 ? first.record : encodeBundle(items)];
  }
  return true;
}

/** Ends the wait for suspects, or the whole wait. The write still waits for R answers while R nodes are reachable. */
export function endPatience(entry: WriteEntry, now: Millis): 'wait' | 'enough' | 'too-few' {
  entry.preReadUntil = now < entry.readBy ? entry.readBy : Infinity;
  if (entry.readTally.verdict() === 'met') return 'enough';
  // The entry node relies on this: a write never runs much later than it was sent.
  if (entry.mayGoOnUnread || now >= entry.readBy) return 'too-few';
  entry.suspects = [];
  return readingState(entry);
}

/** `wait`: more may come and is wanted; `enough`: write now; `too-few`: a strict write must not be made. */
export function readingState(entry: WriteEntry): 'wait' | 'enough' | 'too-few' {
  const verdict = entry.readTally.verdict();
  if (verdict === 'met') return entry.suspects.length > 0 ? 'wait' : 'enough';
  // A sloppy write waits for all that can answer, even if fewer than R. Each known context saves a sibling.
  if (entry.mayGoOnUnread) return entry.readTally.open > 0 || entry.suspects.length > 0 ? 'wait' : 'enough';
  return verdict === 'pending' ? 'wait' : 'too-few';
}
