/** KVD.CHANGES: the changes of a consistent database, as an iterator. */
import { Buffer } from 'node:buffer';
import { BYTES, checkOptions, FLAG, FUNCTION, type OptionRules, TEXT } from './option-rules.ts';

/** An effect, as a Redis command that would repeat it. */
export interface Change {
  readonly cause: 'write' | 'expired' | 'evicted';
  /** In capitals, such as `HSET`. */
  readonly name: string;
  readonly args: readonly Buffer[];
}

/** A transaction, or a piece of a large one. */
export interface ChangeEntry {
  /** Give it as `from` to go on after this entry. */
  readonly position: string;
  /** In milliseconds since 1970. */
  readonly timeMs: number;
  /** False if the transaction goes on in the next entry. */
  readonly isLast: boolean;
  readonly changes: readonly Change[];
}

export interface ChangesOptions {
  /**
   * A position, `0` for the oldest kept change, or `$` for now.
   * @default '$'
   */
  readonly from?: string;
  /** Only the keys that match this pattern. */
  readonly match?: string | Buffer;
  /**
   * False ends the iteration once it has caught up.
   * @default true
   */
  readonly follow?: boolean;
  /** Ends the iteration within a second. */
  readonly signal?: AbortSignal;
  /** Gets the position after each reply, even if no change has matched. A stored one then does not become too old. */
  readonly onPosition?: (position: string) => void;
}

/** A client of node-redis. It needs no module. */
export interface ChangesClient {
  sendCommand(args: (string | Buffer)[], options?: { typeMapping?: Record<number, unknown> }): Promise<unknown>;
}

const RULES: OptionRules<ChangesOptions> = {
  from: TEXT,
  match: BYTES,
  follow: FLAG,
  signal: { expected: 'an AbortSignal', accepts: (value) => value instanceof AbortSignal },
  onPosition: FUNCTION,
};
const BLOCK_MS = 1000;
/** Bulk strings, whose type byte is `$`, come as Buffers. */
const AS_BUFFERS = { typeMapping: { 36: Buffer } };

/**
 * Yields each transaction once, in the database's order. It blocks the connection while it waits, so give it a client of
 * its own. It throws the error `GONE` if the position is no longer kept.
 */
export async function* changes(client: ChangesClient, options: ChangesOptions = {}): AsyncGenerator<ChangeEntry, void> {
  checkOptions(options, RULES);
  const { from = '$', match, follow = true, signal, onPosition } = options;
  const rest = [...(follow ? ['BLOCK', `${BLOCK_MS}`] : []), ...(match === undefined ? [] : ['MATCH', match])];
  for (let position = from; !signal?.aborted;) {
    const reply = await client.sendCommand(['KVD.CHANGES', position, ...rest], AS_BUFFERS);
    const [next, entries] = reply as [Buffer, [Buffer, number, number, Buffer[][]][]];
    for (const [at, timeMs, isLast, all] of entries)
      yield { position: String(at), timeMs, isLast: isLast === 1, changes: all.map(changeOf) };
    if (!follow && String(next) === position) return;
    position = String(next);
    onPosition?.(position);
  }
}

function changeOf([cause, name, ...args]: readonly Buffer[]): Change {
  return { cause: String(cause) as Change['cause'], name: String(name), args };
}
