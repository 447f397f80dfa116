/** Splits a queued command on keys of several slots into one command for each key. */
import { errorOf, OK, type RespValue } from '@kvd/redis';
import { bytesOfReply, numberAt } from '../../../database/encoded-replies.ts';

interface Split {
  /** Arguments per key. */
  readonly width: number;
  readonly join: (replies: readonly Buffer[]) => RespValue;
}

const COUNTS: Split = { width: 1, join: (replies) => replies.reduce((sum, each) => sum + numberAt(each).value, 0) };
const onlyItem = (reply: Buffer): RespValue => ({ kind: 'encoded', bytes: reply.subarray(numberAt(reply).end) });

const SPLITS: ReadonlyMap<string, Split> = new Map([
  ['mset', { width: 2, join: () => OK }],
  ['mget', { width: 1, join: (replies) => replies.map(onlyItem) }],
  ...['del', 'unlink', 'exists', 'touch'].map((name) => [name, COUNTS] as const),
]);

export interface Parts {
  readonly commands: readonly (readonly Buffer[])[];
  /** Makes the command's reply from the encoded replies to its parts. The first error is the reply. */
  readonly join: (replies: readonly RespValue[]) => RespValue;
}

/** Undefined if the command cannot be split. */
export function partsOf(name: string, args: readonly Buffer[]): Parts | undefined {
  const split = SPLITS.get(name);
  if (split === undefined) return undefined;
  const { width, join } = split;
  // An MSET without its last value must fail as a whole.
  const count = (args.length - 1) / width;
  if (!Number.isInteger(count)) return { commands: [args.slice(0, 2)], join: ([reply]) => reply as RespValue };
  return {
    commands: Array.from({ length: count }, (_, i) => [
      args[0] as Buffer,
      ...args.slice(1 + i * width, 1 + (i + 1) * width),
    ]),
    join: (replies) => replies.find((each) => errorOf(each) !== undefined) ?? join(replies.map(bytesOfReply)),
  };
}
