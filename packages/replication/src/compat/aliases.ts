/** What earlier releases exported, and kvd itself no longer uses. */
import type { WriteOperation } from '../records/operation-types.ts';

export { referToAdditions as tellOfAdditions } from '../crdt/counter-absorption.ts';
export type { ReportedStability as ToldStability } from '../membership/stability.ts';
export { elementAddress as partAddress, isElement as isPart } from '../records/address.ts';
export { visibleElement as partShown } from '../records/record.ts';
export { collectionHeaderBytes as markBytes, hashOfElement as hashOfPart } from '../retries/duplicate-runs.ts';

/**
 * Whether a second run of the operation changes nothing that matters, or is detected by the request's id.
 * @deprecated Coordinators detect a repeated write by its `Sending`.
 */
export function isRepeatable(operation: WriteOperation): boolean {
  if (operation.type === 'put' || operation.type === 'expire') return operation.condition === undefined;
  return operation.type === 'delete' || operation.type === 'add' || operation.type === 'add-float';
}
