/** What a node needs to run the deciders of its slots. */
export { CatchUp } from './catch-up.ts';
export { type ChainState, Chains, decodeChain, encodeChain } from './chain.ts';
export type { DeciderContext, DeciderDisk, LoggedDecision } from './context.ts';
export { Decider, type RoundOutcome } from './decider.ts';
export {
  type Decision,
  type DecisionReceipt,
  decodeDecision,
  encodeReceipts,
  nextHead,
} from './decision.ts';
export { Enrolment, runsOf, UNENROLLED } from './enrolment.ts';
export { bytesOfNote, decodeNotes, encodeNotes, type Confirmation, type Note, type Proposal } from './notes.ts';
export { RecentDecisions } from './recent-decisions.ts';
