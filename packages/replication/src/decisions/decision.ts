/**
 * Exact decisions in an always-writable database. A slot has three deciders, and its decisions form one numbered chain.
 * A decision is committed once two deciders have it on disk. Until then it stays outside all records, because a merge
 * cannot be undone. So hints, read repair and anti-entropy only ever spread committed decisions.
 *
 *   decision.ts          a decision, and the head of a chain
 *   notes.ts             what deciders say to each other
 *   chain.ts             what one decider knows of one slot
 *   decider.ts           proposing and voting
 *   catch-up.ts          fetching decisions from a partner, to close a gap
 *   enrolment.ts         what a new disk or a new decider does before it votes
 *   recent-decisions.ts  the decisions kept in memory, and their receipts
 *
 * On disk and on the wire: docs/internals/formats.md "Decisions".
 */
import type { HybridTime } from '../clocks/hybrid-clock.ts';
import type { OperationResult } from '../records/operation-types.ts';
import {
  bytes,
  decode,
  encode,
  type Field,
  flag,
  list,
  nodeId,
  number,
  optional,
  structure,
  time,
} from '../wire/fields.ts';
import { viewOf } from '../wire/encoding.ts';
import type { NodeId } from '../wire/messages.ts';

/** Former deciders stay in a head, so that they can still learn the fate of their last proposal. */
const PROPOSERS_MAX = 8;
const HEAD_BYTES = 128;

/** The end of a chain. */
export interface Head {
  /** The number of each decider's last decision, the latest first. */
  readonly last: readonly { readonly by: NodeId; readonly number: number }[];
  /** No request in the chain was first sent after this time. */
  readonly time: HybridTime;
}

export const NO_DECISION: Head = { last: [], time: 0 };

/** The number of the last decision, or 0. */
export function numberOf({ last }: Head): number {
  return last[0]?.number ?? 0;
}

/** The head after one more decision. */
export function nextHead(head: Head, by: NodeId, at: HybridTime): Head {
  const last = [{ by, number: numberOf(head) + 1 }];
  for (const each of head.last) if (each.by !== by && last.length < PROPOSERS_MAX) last.push(each);
  return { last, time: at };
}

/** For a head that has reached the proposal's number: whether the proposal is in its chain. */
export function isInChain(proposal: Head, { last }: Head): boolean {
  return last.some(({ by, number }) => by === proposal.last[0]?.by && number === numberOf(proposal));
}

/** The changes of some requests in one slot. */
export interface Decision {
  /** The head of the chain once this decision is committed. */
  readonly head: Head;
  /** The time of the head before it. */
  readonly previousTime: HybridTime;
  /** True if its commands add no data, so that a nearly full disk takes it. */
  readonly isRemoval: boolean;
  /** True if records lack their large, unchanged values. Only a node that has those can store it. */
  readonly hasOutlines: boolean;
  /** Made by `encodeReceipts`. */
  readonly receipts: Uint8Array;
  /** The changed records (records/bundle.ts). Empty if there are none. */
  readonly bundle: Uint8Array;
  /** Set once it has been encoded or decoded. A decision goes to the disk and to two partners. */
  encoded?: Buffer | undefined;
}

/** Shows that a request has run, so that it does not run again at another decider. */
export interface DecisionReceipt {
  /** The request's entry node, and its number there. */
  readonly entry: NodeId;
  readonly n: number;
  /** Undefined if the result is too large to keep. */
  readonly result: OperationResult | undefined;
}

export const headField: Field<Head> = structure<Head>({ last: list(structure({ by: nodeId, number })), time });

const partsField = structure<Omit<Decision, 'encoded'>>({
  head: headField,
  previousTime: time,
  isRemoval: flag,
  hasOutlines: flag,
  receipts: bytes,
  bundle: bytes,
});

export const decisionField: Field<Decision> = {
  bytesMin: partsField.bytesMin,
  write: (writer, decision) => writer.raw(encodeDecision(decision)),
  read(reader) {
    const from = reader.at;
    const decision: Decision = partsField.read(reader);
    decision.encoded = viewOf(reader.bytes, from, reader.at);
    return decision;
  },
};

const receiptsField = list(
  structure<DecisionReceipt>({
    entry: nodeId,
    n: number,
    result: optional(structure<OperationResult>({ applied: flag, value: optional(bytes) })),
  }),
);

/** The approximate size of the encoded decision. */
export function bytesOfDecision({ receipts, bundle }: Decision): number {
  return HEAD_BYTES + receipts.length + bundle.length;
}

export function encodeDecision(decision: Decision): Buffer {
  return (decision.encoded ??= encode(partsField, decision, bytesOfDecision(decision)));
}

/** Returns views of the bytes. Throws REPLICATION_BAD_RECORD. */
export function decodeDecision(encoded: Uint8Array): Decision {
  return decode(decisionField, encoded);
}

export function encodeReceipts(receipts: readonly DecisionReceipt[]): Buffer {
  return encode(receiptsField, receipts, 48 * receipts.length);
}

/** Throws REPLICATION_BAD_RECORD. */
export function receiptsOf(decision: Decision): readonly DecisionReceipt[] {
  return decode(receiptsField, decision.receipts);
}
