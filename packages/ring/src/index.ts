export {
  abortChange,
  beginChange,
  type ChangedRun,
  changedRuns,
  type ChangeProgress,
  changeProgress,
  forceMembers,
  loseMember,
  nameDatacenter,
  type MemberNews,
  noteNews,
  nextStep,
  pauseChange,
  resumeChange,
  stageMembers,
  throttleChange,
  unstage,
} from './change.ts';
export type { MoveProgress, Step } from './datacenter-change.ts';
export type { Home } from './datacenters.ts';
export { keepHome, moveHome, settleHome } from './home.ts';
export { RingError, type RingErrorCode } from './errors.ts';
export { isDatacenterName, isZoneName, parseInitialMembers } from './initial-members.ts';
export type { Member } from './member.ts';
export { type InitialRingOptions, parseReplicas } from './options.ts';
export { type NextRingOptions, planRing } from './planning/next-ring.ts';
export type { PreferenceList } from './preference-list.ts';
export type { Move, RingChange, RingParts, RingRun } from './ring-parts.ts';
export { preferenceList, Ring } from './ring.ts';
export { SLOT_COUNT, slotOf } from './slot.ts';
