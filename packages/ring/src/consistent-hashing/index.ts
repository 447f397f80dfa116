export type { ConsistentHash } from './consistent-hash.ts';
export { JumpHash } from './jump-hash.ts';
export { RendezvousHash } from './rendezvous-hash.ts';
export { SlotRing } from './slot-ring.ts';
export { TokenRing } from './token-ring.ts';
