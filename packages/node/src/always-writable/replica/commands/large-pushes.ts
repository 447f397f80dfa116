/**
 * A push of very many elements runs in steps. The first step chooses a position at the end of the list, and all elements
 * go below it (list-positions.ts). So they stay together, whatever other clients push between the steps.
 *
 *   entry node: `push-step`, progress, the command ─► coordinator: adds the elements, returns the new progress ─► …
 */
import { Buffer } from 'node:buffer';
import type { Command, RespValue, Side } from '@kvd/redis';
import type { StoredList } from '../store/list.ts';
import type { ReplicatedStore } from '../store/replicated-store.ts';

/** The progress is the number of elements pushed so far as u32, and then the position. */
const COUNT_BYTES = 4;

export interface Push {
  readonly side: Side;
  readonly needsList: boolean;
}

/** By the name of the command. */
export const PUSHES: Readonly<Record<string, Push>> = {
  lpush: { side: 'left', needsList: false },
  rpush: { side: 'right', needsList: false },
  lpushx: { side: 'left', needsList: true },
  rpushx: { side: 'right', needsList: true },
};

/** The coordinator's side. Replies with the length of the list, and the progress unless the push does nothing. */
export function pushSome(
  store: ReplicatedStore,
  { side, needsList }: Push,
  args: Command,
  progress: Buffer,
): RespValue {
  const list = store.collection(args[1] as Buffer, 'list') as StoredList;
  const isFirst = progress.length === 0;
  if (isFirst && needsList && list.size === 0) return ['0'];
  const anchor = isFirst ? list.beyondEnd(side) : progress.subarray(COUNT_BYTES);
  const [index, values] = [isFirst ? 0 : progress.readUInt32BE(0), args.slice(2)];
  list.pushAt(anchor, side, index, values);
  const next = Buffer.concat([Buffer.alloc(COUNT_BYTES), anchor]);
  next.writeUInt32BE(index + values.length);
  return [String(list.size), next];
}
