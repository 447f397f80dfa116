/** The public surface of @kvd/level. */
export { LsmLevel } from './lsm-level.ts';
export type { OpenOptions, WriteOptions } from './options.ts';
