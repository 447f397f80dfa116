/**
 * Limits what the commands of one request may take at their coordinator, where they run in one go. A few words can ask
 * for gigabytes: `HMGET h f f f …` names one large value many times, and each SETBIT of a transaction writes the whole
 * string again. So memory and work are counted while the commands run. Above a limit the whole request is refused, and
 * none of it takes effect.
 *
 * Work is counted in bytes copied. Other work is converted by its measured time, at about one byte per nanosecond.
 */
import { TooMuch } from '@kvd/redis';
import { tooMuch } from './error-reply.ts';
import { SMALL_REQUEST_BYTES } from './memory-account.ts';

const MEBIBYTE = 1024 * 1024;
/** About a second. */
export const WORK_BYTES_MAX = 1024 * MEBIBYTE;

/** A step of a script takes about as long as copying this many bytes. */
export const WORK_BYTES_PER_STEP = 4;

/** The least work that stands behind one call: reading or writing a record. */
const CALL_BYTES = 4096;

export interface BudgetLimits {
  readonly memoryBytes: number;
  readonly workBytes: number;
  /** Gets the size of the values that are written as one, whenever it changes. It may throw TooMuch. */
  readonly checkWritten?: (bytes: number) => void;
  /** Called after each fraction of a millisecond of work. */
  readonly keepAlive?: (() => void) | undefined;
  /** Gets the memory of a request that is no longer small, whenever it changes. It may throw TooMuch. */
  readonly onLarge?: ((bytes: number) => void) | undefined;
}

/** The request is within its limits, but other requests hold the node's memory. It has to run again later. */
export class MemoryInUse extends TooMuch {
  constructor() {
    super(MEMORY_IN_USE);
  }
}

export const MEMORY_IN_USE = "TRYAGAIN kvd: other large requests use the node's memory; nothing was done";

/** Ends a run without effect: it should run in steps. */
export const TAKES_LONG: TooMuch = new TooMuch('TRYAGAIN kvd: the request has to run in steps');

/** For how long `bytesAfterDeath` applies, unless the node is back earlier. */
export const AFTER_DEATH_MS = 60_000;

/**
 * A node may have died of a request, which its client or entry node then sends to the successor. So the successor allows
 * only a quarter of the limit. A command on the largest value still fits: it is read, written and answered.
 */
export function bytesAfterDeath(memoryBytes: number, valueBytesMax: number): number {
  return Math.max(memoryBytes / 4, 3 * valueBytesMax + MEBIBYTE);
}

export function tooLargeAfterDeath(node: string, bytesMax: number): TooMuch {
  return tooMuch(
    `${node} has just failed, possibly under this request, so a command or transaction can use at most ${Math.floor(bytesMax / MEBIBYTE)} MB for now; send it in smaller parts`,
  );
}

/** Followers replace a leader that is busy for a minute, and its successor would get the same transaction. */
const TRANSACTION_MS_MAX = 45_000;
const TOO_LONG = `a command or transaction can run for at most ${TRANSACTION_MS_MAX / 1000} s; send it in smaller parts`;

/** The last resort against work that is not counted, such as passing the engine's tombstones. */
export function checkDuration(elapsedMs: number): void {
  if (elapsedMs > TRANSACTION_MS_MAX) throw tooMuch(TOO_LONG);
}

export const UNLIMITED: BudgetLimits = { memoryBytes: Infinity, workBytes: Infinity };

/** Follows a limit that applies only if `MemoryAccount.affords` no more. */
export const SHORT_OF_MEMORY =
  'while the machine or container has too little free memory for more; send it in smaller parts, or give the node more memory';

export function tooManyBytes(writtenBytes: number): TooMuch {
  return tooMuch(
    `a command or transaction can write at most ${Math.floor(writtenBytes / MEBIBYTE)} MB ${SHORT_OF_MEMORY}`,
  );
}

export function tooManyChanges(changesMax: number): TooMuch {
  const what = 'one for each key, field, member and element';
  return tooMuch(`a command or transaction can write at most ${changesMax} records here, ${what}`);
}

export class RequestBudget {
  #limits: BudgetLimits;
  keptBytes = 0;
  workBytes = 0;
  #writtenBytes = 0;
  #overheadBytes = 0;
  #keptAsOverhead = 0;
  #commandBytes = 0;
  /** The work since `keepAlive` was last called. */
  #quietBytes = 0;
  #isPooled = false;

  constructor(limits: BudgetLimits) {
    this.#limits = limits;
  }

  get keptDataBytes(): number {
    return this.keptBytes - this.#keptAsOverhead;
  }

  /** Counts memory that is needed until the request ends; a negative number gives some back. */
  keep(bytes: number): void {
    this.keptBytes += bytes;
    if ((this.#quietBytes += CALL_BYTES) >= MEBIBYTE) this.#keepAlive();
    this.#checkMemory();
  }

  /** Like `keep`, for a value that is to be written. */
  write(bytes: number): void {
    this.#writtenBytes += bytes;
    this.#limits.checkWritten?.(this.#writtenBytes);
    this.keep(bytes);
  }

  /** Counts the objects around arguments and messages. They may take as much as the data, and do not reduce its limit. */
  keepOverhead(bytes: number): void {
    this.#overheadBytes += bytes;
    this.#checkMemory();
  }

  /** So much of the kept memory does not reduce the limit on data. */
  countAsOverhead(bytes: number): void {
    this.#keptAsOverhead += bytes;
    this.keepOverhead(bytes);
  }

  /** Counts memory that is needed until the current command ends, and the work of filling it. */
  borrow(bytes: number): void {
    this.#commandBytes += bytes;
    this.#checkMemory();
    this.work(bytes);
  }

  /** Throws if so much could not be borrowed. */
  checkSpare(bytes: number): void {
    this.#checkMemory(bytes);
  }

  endCommand(): void {
    this.#commandBytes = 0;
  }

  /** Call it before the work is done. */
  work(bytes: number): void {
    this.workBytes += bytes;
    if ((this.#quietBytes += bytes + CALL_BYTES) >= MEBIBYTE) this.#keepAlive();
    if (this.workBytes <= this.#limits.workBytes) return;
    throw tooMuch(
      'this command or transaction would keep other clients waiting for too long; send it in smaller parts',
    );
  }

  /** Lets the data take what the overhead leaves unused. The limit on their sum stays the same. */
  poolMemory(): void {
    this.#isPooled = true;
  }

  /** Ends all limits: the rest of the reply is made in pieces, between which others are served. */
  lift(): void {
    this.#limits = UNLIMITED;
  }

  #keepAlive(): void {
    this.#quietBytes = 0;
    this.#limits.keepAlive?.();
  }

  #checkMemory(moreBytes = 0): void {
    const { memoryBytes, onLarge } = this.#limits;
    const dataBytes = this.keptBytes - this.#keptAsOverhead + this.#commandBytes + moreBytes;
    const bytes = dataBytes + this.#overheadBytes;
    if (this.#isPooled ? bytes <= 2 * memoryBytes : dataBytes <= memoryBytes && this.#overheadBytes <= memoryBytes)
      return bytes > SMALL_REQUEST_BYTES ? onLarge?.(bytes) : undefined;
    const most = `${Math.floor(memoryBytes / MEBIBYTE)} MB`;
    throw tooMuch(
      `a command or transaction can use at most ${most} here for its reads, writes and replies; send it in smaller parts, or raise max-memory-bytes`,
    );
  }
}
