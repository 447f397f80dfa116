/**
 * What deciders say to each other. The notes of one turn travel in one message. Notes to one node may be lost, but never
 * overtake each other: decider.ts relies on that for refusals. An answer repeats the `id` of its question.
 */
import {
  decode,
  encode,
  type Field,
  flag,
  hash,
  list,
  number,
  optional,
  short,
  structure,
  variants,
  word,
} from '../wire/fields.ts';
import type { Durability, Hash128, SlotsOfRun } from '../wire/messages.ts';
import { bytesOfDecision, type Decision, decisionField, type Head, headField } from './decision.ts';

const NOTE_BYTES = 64;

interface AboutSlot<Type extends string> {
  readonly type: Type;
  readonly id: number;
  readonly slot: number;
}

/** What the requests of a round have in common. */
export interface Terms {
  readonly durability: Durability;
  /** The commands have seen the plain writes of other coordinators, because other owners were read first. */
  readonly hasPreRead: boolean;
}

/** Asks for a vote. The sender has the decision on disk as its intent. */
export interface Proposal extends AboutSlot<'propose'>, Terms {
  readonly decision: Decision;
}

/** Asks whether the chain still ends at this number. It is sent for commands that have changed nothing. */
export interface Confirmation extends AboutSlot<'confirm'>, Pick<Terms, 'hasPreRead'> {
  readonly number: number;
}

/**
 * The answer to a proposal or a confirmation.
 *
 * - `yes`: the proposal is committed, or the chain has not grown.
 * - `no`: the voter has not accepted the proposal, and will not accept this copy of it.
 * - `abstain`: the same, but the voter may have lost an earlier vote with its disk.
 * - `passed`: the voter's chain has reached the proposal's number, or has grown. `head` says how.
 */
export interface Vote extends AboutSlot<'vote'> {
  readonly verdict: 'yes' | 'no' | 'abstain' | 'passed';
  readonly head: Head | undefined;
}

/** Asks for the decisions after a number. */
export interface CatchUpRequest extends AboutSlot<'catch-up'> {
  readonly after: number;
  /** The sender merges all other deciders, so it also takes the answer of one that is not enrolled. */
  readonly isEnrolling: boolean;
}

/** What a decider held at a moment when it had no intent. */
export interface ChainReport {
  readonly head: Head;
  /** All decisions that were asked for. Undefined if some are no longer in memory. */
  readonly decisions: readonly Decision[] | undefined;
  /** The Merkle leaf of the slot's records. */
  readonly leaf: Hash128;
}

export interface CatchUpReply extends AboutSlot<'catch-up-reply'> {
  /** Undefined if the node cannot vouch for the slot. */
  readonly report: ChainReport | undefined;
}

/** Asks which of these slots have a decision or an intent. Only a node that uses the ring, or a later one, answers. */
export interface Survey {
  readonly type: 'survey';
  readonly id: number;
  readonly ringEpoch: number;
  readonly runs: readonly SlotsOfRun[];
}

export interface SurveyReply {
  readonly type: 'survey-reply';
  readonly id: number;
  readonly slots: readonly number[];
}

export type Note = Proposal | Confirmation | Vote | CatchUpRequest | CatchUpReply | Survey | SurveyReply;

const aboutSlot = { id: number, slot: short };

const noteField: Field<Note> = variants<Note, 'type'>('type', {
  propose: {
    ...aboutSlot,
    durability: word(['memory', 'os', 'sync', 'interval']),
    hasPreRead: flag,
    decision: decisionField,
  },
  confirm: { ...aboutSlot, hasPreRead: flag, number },
  vote: { ...aboutSlot, verdict: word(['yes', 'no', 'abstain', 'passed']), head: optional(headField) },
  'catch-up': { ...aboutSlot, after: number, isEnrolling: flag },
  'catch-up-reply': {
    ...aboutSlot,
    report: optional(structure<ChainReport>({ head: headField, decisions: optional(list(decisionField)), leaf: hash })),
  },
  survey: { id: number, ringEpoch: number, runs: list(structure<SlotsOfRun>({ from: short, to: short })) },
  'survey-reply': { id: number, slots: list(short) },
});

const notesField = list(noteField);

/** `sizeHint` is the sum of `bytesOfNote`. */
export function encodeNotes(notes: readonly Note[], sizeHint: number): Buffer {
  return encode(notesField, notes, sizeHint + NOTE_BYTES);
}

/** Returns views of the bytes. Throws REPLICATION_BAD_RECORD. */
export function decodeNotes(encoded: Uint8Array): readonly Note[] {
  return decode(notesField, encoded);
}

/** The approximate size of the encoded note. */
export function bytesOfNote(note: Note): number {
  if (note.type === 'propose') return bytesOfDecision(note.decision);
  if (note.type !== 'catch-up-reply') return NOTE_BYTES;
  return (note.report?.decisions ?? []).reduce((sum, decision) => sum + bytesOfDecision(decision), NOTE_BYTES);
}
