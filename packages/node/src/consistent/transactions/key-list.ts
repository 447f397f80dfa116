/**
 * KEYS on several shards. It locks all of them only to find one moment. Each shard then takes a snapshot, releases its
 * lock, and reads the snapshot in steps.
 */
import { Buffer } from 'node:buffer';
import { DiskWait } from '@kvd/lsm/internal';
import { type Command, checkedPattern, Glob, RespWriter, spells, unlessRefused } from '@kvd/redis';
import type { Job } from '../../database/executor/long-work.ts';
import { forTask } from '../leader/long-transaction.ts';
import type { Task } from '../leader/sessions.ts';
import type { Result } from '../protocol.ts';
import type { PagedStore } from '../store/paged-store.ts';
import type { Shard } from './shard.ts';
import type { ListStep } from './steps.ts';

const NAMES_PER_ITEM = 8;

/** Its first step takes the snapshot. */
export function* listKeys({ context, runner, partition, hold }: Shard, task: Task, step: ListStep): Job {
  const store = runner.viewAt(step.nowMs);
  const snapshot = store.keys.changes.freeze(partition.engine);
  const run = { context, runner, task, diskWait: new DiskWait(partition.engine) };
  let result: Result;
  context.runtime.probe?.('keys-listed');
  try {
    result = { status: 'ok', replies: yield* forTask(run, store, encodeMatches(store, step)) };
  } catch (error) {
    result = runner.aborted(error);
  } finally {
    snapshot.release();
  }
  if (task.state === 'queued') hold(task, [result]);
}

function* encodeMatches(store: PagedStore, { pattern, bytesMax }: ListStep): Job<readonly Buffer[]> {
  const writer = new RespWriter();
  let [seen, count] = [0, 0];
  while (store.prepareCursor?.() === false) yield;
  for (const name of store.matching(new Glob(pattern))) {
    if (++seen % (NAMES_PER_ITEM * store.sizes.items) === 0) yield;
    if (name === undefined) continue;
    writer.write(name, 2);
    count++;
    if (writer.lengthBytes > bytesMax) return [];
  }
  return [Buffer.from(String(count)), writer.take()];
}

/** The reply to KEYS, from the results by shard. Undefined if one of them has too many matches. */
export function joinLists(results: ReadonlyMap<number, Result>): Buffer | undefined {
  const lists = Array.from({ length: results.size }, (_, shard) => (results.get(shard) as Result).replies);
  if (lists.some(({ length }) => length === 0)) return undefined;
  const count = lists.reduce((sum, list) => sum + Number(String(list.at(0))), 0);
  return Buffer.concat([Buffer.from(`*${count}\r\n`), ...lists.map((list) => list.at(1) as Buffer)]);
}

/** Undefined unless the command is a valid KEYS. */
export function patternOfKeys(command: Command): Buffer | undefined {
  const isKeys = command.length === 2 && spells(command[0] as Buffer, 'keys');
  return isKeys && unlessRefused(() => checkedPattern(command[1] as Buffer)) ? command[1] : undefined;
}
