/** The ways in which the other kvd packages can make a point read. A mode takes the place of `getSync`'s options. */
import type { Buffer } from 'node:buffer';
import { copyRange, transientRange } from '../encoding/copy-bytes.ts';
import type { ValueHead } from '../encoding/head-patch.ts';

export class ReadMode {
  readonly copy: typeof copyRange;
  /** If false, the read throws ColdRead instead of waiting for the disk. */
  readonly mayWait: boolean;
  /** Whether the head of a large value is enough. */
  readonly isHead: boolean;
  /** The same mode for `readHead`. */
  readonly ofHead: ReadMode;
  /** A mode always reads the newest state. */
  readonly snapshot = undefined;

  constructor(copy: typeof copyRange, mayWait: boolean, isHead = false) {
    this.copy = copy;
    this.mayWait = mayWait;
    this.isHead = isHead;
    this.ofHead = isHead ? this : new ReadMode(copy, mayWait, true);
  }
}

export const PLAIN: ReadMode = new ReadMode(copyRange, true);
export const NO_WAIT: ReadMode = new ReadMode(copyRange, false);
/** The value is valid only until the next such read, unless it is `retained`. */
export const TRANSIENT: ReadMode = new ReadMode(transientRange, true);
export const TRANSIENT_NO_WAIT: ReadMode = new ReadMode(transientRange, false);
/** For reads that overlap. Where ColdRead would be thrown, the result may be NOT_LOADED. It does not apply to heads. */
export const TRY: ReadMode = new ReadMode(copyRange, true);

/** Like `getSync`, but of a large value it returns only the head, if there is one: see the option `blobHeadBytes`. */
export function readHead(
  engine: { getSync(key: Uint8Array, options: ReadMode): Buffer | undefined },
  key: Uint8Array,
  mode: ReadMode = PLAIN,
): Buffer | ValueHead | undefined {
  return engine.getSync(key, mode.ofHead);
}
