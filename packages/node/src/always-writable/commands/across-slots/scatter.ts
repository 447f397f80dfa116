/** Runs one command over many keys, a limited number at a time, and gives one answer. */
import type { RespValue } from '@kvd/redis';
import { errorIn } from '../../../resources/error-reply.ts';
import type { Scheduler } from '../../../resources/scheduler.ts';
import { withoutResend } from '../steps/several-writes.ts';

/** Keys of one command that are on their way at once: enough to fill a group commit, too few to flood a node. */
const AT_ONCE_MAX = 128;
/** The same for their values, each of which is in memory several times. */
const BYTES_AT_ONCE = 4 * 1024 * 1024;
/** Many answers come synchronously, so the turn's budget is checked each time this many items have been started. */
const BETWEEN_LOOKS = 16;

/** Either a result or what to tell the client. */
export type Settled<Result> = (result: Result | undefined, failed?: RespValue) => void;

/**
 * Runs `each` for every number below `count`; `done` gets the results in this order, or the first failure, once nothing is under way.
 * After a failure no more is started. When a turn of the event loop is spent, the rest leaves room for others.
 *
 * Large values that are read together can exceed the node's memory for reads, and a client that tried again would fail
 * in the same way. So with `mayRepeat`, an item that gets TRYAGAIN is run once more, alone. `bytes` is the size of all
 * values that are written.
 *
 * Without `mayRepeat` the items are writes, and the result `true` means that one took effect. After that, or after an
 * uncertain write, the failure has no prefix on which clients resend.
 */
export function scatter<Result>(
  scheduler: Scheduler,
  count: number,
  each: (index: number, settled: Settled<Result>) => void,
  done: (results: readonly (Result | undefined)[], failed: RespValue | undefined) => void,
  { mayRepeat = false, bytes = 0 }: { readonly mayRepeat?: boolean; readonly bytes?: number } = {},
): void {
  const atOnce = bytes <= BYTES_AT_ONCE ? AT_ONCE_MAX : Math.min(AT_ONCE_MAX, (count * BYTES_AT_ONCE) / bytes);
  const results = new Array<Result | undefined>(count);
  let next = 0;
  // Reading and checking a large number of arguments may already have spent the turn.
  let looked = count > AT_ONCE_MAX ? -BETWEEN_LOOKS : 0;
  let underWay = 0;
  let isStarting = false;
  let failure: RespValue | undefined;
  let hasEffect = false;
  /** The items to repeat. The first one stays in the list while it runs. */
  const repeats: number[] = [];
  const start = (index: number, isRepeat = false): void =>
    each(index, (result, failed) => {
      results[index] = result;
      hasEffect ||= !mayRepeat && (result === true || errorIn(failed)?.parts.code === 'UNCERTAIN');
      if (isRepeat) repeats.shift();
      if (mayRepeat && !isRepeat && count > 1 && errorIn(failed)?.parts.code === 'TRYAGAIN') repeats.push(index);
      else failure ??= failed;
      underWay--;
      goOn();
    });
  const goOn = (): void => {
    // An answer may come within the call: the loop below goes on then.
    if (isStarting) return;
    isStarting = true;
    while ((next < count || repeats.length > 0) && underWay < atOnce && failure === undefined) {
      if (repeats.length > 0) {
        if (underWay > 0) break;
        underWay++;
        start(repeats[0] as number, true);
        continue;
      }
      if (next - looked >= BETWEEN_LOOKS) {
        looked = next;
        // Answers that come meanwhile start nothing.
        if (scheduler.isSpent) return scheduler.later(goOnInTurn);
      }
      underWay++;
      start(next++);
    }
    isStarting = false;
    if (underWay === 0) done(results, hasEffect && failure !== undefined ? withoutResend(failure) : failure);
  };
  const goOnInTurn = (): void => {
    isStarting = false;
    goOn();
  };
  goOn();
}
