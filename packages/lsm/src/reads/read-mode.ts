/** The ways in which the other kvd packages can make a point read. A mode takes the place of `getSync`'s options. */
import type { Buffer } from 'node:buffer';
import { copyRange, transientRange } from '../encoding/copy-bytes.ts';
import type { ValueHead } from '../encoding/head-patch.ts';

/**
 * Where a value is returned.
 * - `own`: in memory that the caller may change.
 * - `shared`: in memory that must not be changed, because it may be the cache's.
 * - `transient`: the same, and it is valid only until the next such read, unless it is `retained`.
 */
export type ValueMemory = 'own' | 'shared' | 'transient';

/**
 * What a read does if it would wait for the disk.
 * - `wait`: it waits, unless it runs within a DiskWait or among reads that overlap. Then it throws ColdRead.
 * - `try`: the same, but the result may be NOT_LOADED in place of ColdRead.
 * - `throw`: it always throws ColdRead.
 */
type OnCold = 'wait' | 'try' | 'throw';

export class ReadMode {
  readonly memory: ValueMemory;
  readonly copy: typeof copyRange;
  readonly mayWait: boolean;
  readonly isTry: boolean;
  /** Whether the head of a large value is enough. */
  readonly isHead: boolean;
  /** The same mode for `readHead`. */
  readonly ofHead: ReadMode;
  /** A mode always reads the newest state. */
  readonly snapshot = undefined;

  constructor(memory: ValueMemory, onCold: OnCold, isHead = false) {
    this.memory = memory;
    this.copy = memory === 'transient' ? transientRange : copyRange;
    this.mayWait = onCold !== 'throw';
    this.isTry = onCold === 'try' && !isHead;
    this.isHead = isHead;
    this.ofHead = isHead ? this : new ReadMode(memory, onCold, true);
  }
}

export const PLAIN: ReadMode = new ReadMode('own', 'wait');
export const TRY: ReadMode = new ReadMode('own', 'try');
export const NO_WAIT: ReadMode = new ReadMode('own', 'throw');
export const SHARED_TRY: ReadMode = new ReadMode('shared', 'try');
export const TRANSIENT: ReadMode = new ReadMode('transient', 'wait');
export const TRANSIENT_TRY: ReadMode = new ReadMode('transient', 'try');
export const TRANSIENT_NO_WAIT: ReadMode = new ReadMode('transient', 'throw');

/** Like `getSync`, but of a large value it returns only the head, if there is one: see the option `blobHeadBytes`. */
export function readHead(
  engine: { getSync(key: Uint8Array, options: ReadMode): Buffer | undefined },
  key: Uint8Array,
  mode: ReadMode = PLAIN,
): Buffer | ValueHead | undefined {
  return engine.getSync(key, mode.ofHead);
}
