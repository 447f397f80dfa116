/** What other kvd packages need from the ring. Any release may change or remove these exports. */
export { firstSlotOfShard, placeShards, shardOfSlot, SHARDS_MAX } from './planning/shards.ts';
