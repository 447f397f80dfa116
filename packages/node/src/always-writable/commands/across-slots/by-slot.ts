/**
 * MGET, EXISTS, MSET and DEL take keys of any slots. Their keys are grouped by slot and keyspace, and each group runs
 * as a command of its own: a read sees one moment, and a write is atomic.
 */
import { bytesIn, errorOf, type RespValue } from '@kvd/redis';
import type { Keyspace } from '@kvd/replication';
import { slotIn } from '../../../cluster/databases/database-layout.ts';
import { type Call, derivedCall, type DatabaseServices } from '../../../database/database.ts';
import { callOfStep } from '../../../database/request-ids.ts';
import { SMALL_REQUEST_BYTES } from '../../../resources/memory-account.ts';
import type { GatheredValues } from './gathered-values.ts';
import { type Round, writeJointly } from './joint-write.ts';
import { type Settled, scatter } from './scatter.ts';

/** A group with more keys runs as several commands, one after the other. */
export const GROUP_KEYS_MAX = 1000;
/** With a request id, a group with more bytes does so too. The bound is the same on all nodes, as all attempts must agree. */
const NAMED_GROUP_BYTES_MAX = 32 * 2 ** 20;
/** A command with more keys starts in a turn of its own. */
const KEYS_PER_TURN = 16;
/** What a key weighs beside its bytes. It bounds the keys in flight, whose groups would time out behind each other. */
const KEY_WEIGHT_BYTES = 2048;

export interface BySlot {
  /** Arguments per key. */
  readonly width: 1 | 2 | 3;
  readonly isWrite: boolean;
  /** Runs the command on the keys of one group. */
  readonly runGroup: (call: Call, keys: readonly Buffer[]) => void;
  /** A shorter way for a group of one key. It takes the reply itself. */
  readonly runKey?: (position: number, settled: Settled<boolean>) => void;
  /** Takes the reply of a group; `positions` are those of its keys among all keys. May return an error. */
  readonly take: (reply: RespValue, positions: readonly number[]) => RespValue | undefined;
  readonly result: () => RespValue;
  readonly gathered?: GatheredValues;
}

export function runBySlot(call: Call, { width, isWrite, runGroup, runKey, take, result, gathered }: BySlot): void {
  const { args, services } = call;
  const keyAt = (position: number): Buffer => args[1 + position * width] as Buffer;
  const isHeavy = isNamedAndHeavy(call);
  const runFrom = (group: readonly number[], from: number, hadEffect: boolean, settled: Settled<boolean>): void => {
    if (group.length === 1 && runKey !== undefined) return runKey(group[0] as number, settled);
    const positions = group.slice(from, from + GROUP_KEYS_MAX);
    if (isHeavy)
      positions.length = countThatFits(positions.map((at) => args.slice(at * width + 1, (at + 1) * width + 1)));
    const own = [args[0] as Buffer];
    for (const at of positions) for (let i = 1; i <= width; i++) own.push(args[at * width + i] as Buffer);
    const reply = (value: RespValue): void => {
      const failed = errorOf(value) === undefined ? take(value, positions) : value;
      const hasEffect = hadEffect || (failed === undefined && value !== 0);
      if (failed !== undefined || from + positions.length === group.length) settled(hasEffect, failed);
      else runFrom(group, from + positions.length, hasEffect, settled);
    };
    const step = isHeavy || count > GROUP_KEYS_MAX ? callOfStep(call, `from ${from}`) : call;
    const start = (): void => runGroup(derivedCall(step, { args: own, reply }), positions.map(keyAt));
    if (positions.length > KEYS_PER_TURN) services.scheduler.later(start);
    else start();
  };
  const count = (args.length - 1) / width;
  const bytes = bytesIn(args) + count * KEY_WEIGHT_BYTES;
  groupKeys(services, count, keyAt, (groups) =>
    scatter<boolean>(
      services.scheduler,
      groups.length,
      (i, settled) =>
        gathered === undefined || gathered.bytes <= SMALL_REQUEST_BYTES
          ? runFrom(groups[i] as number[], 0, false, settled)
          : gathered.whenReserved(runFrom.bind(undefined, groups[i] as number[], 0, false, settled)),
      (_, failed) => {
        gathered?.release();
        call.reply(failed ?? result());
      },
      // Repeating a group of several commands would take the first replies twice.
      { mayRepeat: !isWrite && groups.every(({ length }) => length <= GROUP_KEYS_MAX), bytes },
    ),
  );
}

/** For a command that replaces all its keys. Unless they are one group, it is a joint write. */
export function replaceBySlot(
  call: Call,
  width: BySlot['width'],
  result: RespValue,
  runGroup: (call: Call, keys: readonly Buffer[], round: Round | undefined) => void,
): void {
  const write = (own: Call, round?: Round): void =>
    runBySlot(own, {
      width,
      isWrite: true,
      runGroup: (group, keys) => runGroup(group, keys, round),
      take: () => undefined,
      result: () => result,
    });
  if (isOneGroup(call, width)) write(call);
  else writeJointly(call, write);
}

function isNamedAndHeavy({ request, args }: Call): boolean {
  return request !== undefined && bytesIn(args) > NAMED_GROUP_BYTES_MAX;
}

/** Returns how many of the first entries fit into one command with a request id. It is at least one. */
function countThatFits(entries: readonly (readonly Buffer[])[]): number {
  let bytes = 0;
  const over = entries.findIndex((entry) => (bytes += bytesIn(entry)) > NAMED_GROUP_BYTES_MAX);
  return over < 0 ? entries.length : Math.max(1, over);
}

function isOneGroup(call: Call, width: number): boolean {
  const { args, services } = call;
  if (args.length - 1 > width * GROUP_KEYS_MAX || isNamedAndHeavy(call)) return false;
  const [slot, keyspace] = [slotIn(services, args[1] as Buffer), services.keyspaceOf(args[1])];
  for (let i = 1 + width; i < args.length; i += width)
    if (slotIn(services, args[i] as Buffer) !== slot || services.keyspaceOf(args[i]) !== keyspace) return false;
  return true;
}

/** Groups the positions of the keys. Very many keys take several turns. */
function groupKeys(
  services: DatabaseServices,
  count: number,
  keyAt: (position: number) => Buffer,
  done: (groups: readonly (readonly number[])[]) => void,
): void {
  const byKeyspace = new Map<Keyspace, Map<number, number[]>>();
  const groups: number[][] = [];
  const goOn = (from: number): void => {
    for (let at = from; at < count; at++) {
      if (at > from && at % GROUP_KEYS_MAX === 0 && services.scheduler.isSpent)
        return services.scheduler.later(() => goOn(at));
      const [keyspace, slot] = [services.keyspaceOf(keyAt(at)), slotIn(services, keyAt(at))];
      const bySlot = byKeyspace.get(keyspace) ?? new Map<number, number[]>();
      const group = bySlot.get(slot) ?? [];
      if (group.push(at) > 1) continue;
      byKeyspace.set(keyspace, bySlot.set(slot, group));
      groups.push(group);
    }
    done(groups);
  };
  goOn(0);
}

/** `take` and `result` for a command that replies with a count. */
export function summed(): Pick<BySlot, 'take' | 'result'> {
  let sum = 0;
  return { take: (count) => void (sum += count as number), result: () => sum };
}
