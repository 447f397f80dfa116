/** What other kvd packages need from this one. Any release may change or remove these exports. */
export { addPlainHash } from './anti-entropy/record-hash.ts';
export { PlainRecord } from './plain-record.ts';
export { valueBytesOf } from './message-size.ts';
export { PreReads } from './coordinator/pre-reads.ts';
export { ReadBatches } from './coordinator/read-batches.ts';
export type { BatchedRead } from './coordinator/read-entry.ts';
export {
  type BatchedWrite,
  type Holders,
  MADE,
  type PreRead,
  type WriteBatchRequest,
} from './coordinator/write-batch.ts';
export { WriteBatches } from './coordinator/write-batches.ts';
export { WHY_OVERTAKEN, WHY_UNCHECKED } from './coordinator/write-failure.ts';
export { localDurability } from './coordinator/write-plan.ts';
export { FENCED, isStoredDespite, MIXED } from './messages.ts';
