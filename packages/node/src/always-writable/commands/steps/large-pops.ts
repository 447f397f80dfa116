/**
 * A pop with a count is atomic while its removals fit in one write. A larger one runs as a series of smaller pops, and
 * their encoded replies are joined.
 *
 * Popped elements exist only in the reply. So if a later step certainly fails, or the reply grows too large, the client
 * gets the elements popped so far instead of an error.
 */
import { Buffer } from 'node:buffer';
import { type Pop, REPLY_BYTES_MAX } from '@kvd/redis';
import { bytesOfReply, numberAt } from '../../../database/encoded-replies.ts';
import { errorIn, isTooLarge } from '../../../resources/error-reply.ts';
import type { RunStep, StepwiseCall } from './in-steps.ts';

/** SPOP looks up this many members one by one, without a walk over the whole set. */
const POPPED_PER_STEP = 250;

/** Whether the command, which must be valid, ends with a count. */
export function hasCount(args: readonly Buffer[], { namesKey }: Pop): boolean {
  return args.length > (namesKey ? 3 + Number(String(args[1])) : 2);
}

export function popInSteps(
  { args, protocol, reply }: StepwiseCall,
  { namesKey = false, hasFlatScores = false }: Pop,
  run: RunStep,
): void {
  const wanted = Number(String(args.at(-1)));
  const width = hasFlatScores && protocol === 2 ? 2 : 1;
  const pieces: Buffer[] = [];
  let command = args.slice(0, -1);
  /** The reply up to the number of its items. */
  let head: Buffer = Buffer.alloc(0);
  let [popped, bytes] = [0, 0];
  const finish = (): void =>
    reply({ kind: 'encoded', bytes: Buffer.concat([head, Buffer.from(`${popped * width}\r\n`), ...pieces]) });
  const next = (most: number): void => {
    const count = Math.min(most, wanted - popped);
    run([...command, Buffer.from(String(count))], (result) => {
      if (isTooLarge(result) && count > 1) return next(Math.ceil(count / 2));
      const error = errorIn(result);
      if (error?.parts.code === 'UNCERTAIN' && popped > 0) return reply(error.after(`${popped} were removed`));
      const step = error === undefined ? parseStep(bytesOfReply(result), namesKey) : undefined;
      if (step === undefined) return popped === 0 ? reply(result) : finish();
      if (step.key !== undefined) command = [args[0] as Buffer, Buffer.from('1'), step.key, ...args.slice(-3, -1)];
      head = step.head;
      pieces.push(step.items);
      popped += step.count / width;
      bytes += step.items.length;
      if (step.count / width === count && popped < wanted && bytes < REPLY_BYTES_MAX) next(most);
      else finish();
    });
  };
  next(POPPED_PER_STEP);
}

interface PoppedStep {
  readonly key: Buffer | undefined;
  readonly head: Buffer;
  readonly count: number;
  readonly items: Buffer;
}

/** Undefined if nothing was popped. */
function parseStep(source: Buffer, namesKey: boolean): PoppedStep | undefined {
  const outer = numberAt(source);
  if (outer.value <= 0) return undefined;
  const name = namesKey ? numberAt(source, outer.end) : undefined;
  const key = name && source.subarray(name.end, name.end + name.value);
  const at = name === undefined ? 0 : name.end + name.value + 2;
  const { value: count, end } = numberAt(source, at);
  return { key, head: source.subarray(0, at + 1), count, items: source.subarray(end) };
}
