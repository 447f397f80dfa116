/**
 * Of streams (workloads/streams.ts), under all faults:
 *
 *   I44  acknowledged IDs are unique; an acknowledged entry is stored once, under its ID, until a consumer deletes it;
 *        a failed XADD adds nothing
 *   I45  the consumers of a group get every acknowledged entry at least once, as a new or as a pending entry
 */
import { decodeEntry, KIND } from '../../../packages/node/src/always-writable/replica/store/streams/stored-form.ts';
import { textOfId } from '../../../packages/redis/src/rdb/stream-elements.ts';
import type { Acknowledgements } from '../observers/acknowledgements.ts';
import type { History } from '../models/history.ts';
import { examined } from '../observers/examined.ts';
import { InvariantViolation } from '../invariant.ts';
import { EVENT } from '../world/scheduler.ts';
import { isOk, type Reply, type Result, textOf } from '../workloads/kind.ts';
import { createGroup, type Delivery, deliveriesIn, GROUP } from '../workloads/streams.ts';
import { contentsOf } from './collections.ts';
import type { Reads, ReadsOptions } from './silence.ts';
import type { FinalState } from './state.ts';

const RETRY_MS = 200;

export interface AddedEntry {
  readonly key: string;
  /** Unique among all streams. */
  readonly job: string;
  readonly id: string | undefined;
  readonly result: Result;
  readonly endMs: number;
}

/** One last consumer takes the new entries of each stream, and then the pending ones. */
export function drainStreams({ cluster, history, clients, scheduler, random }: ReadsOptions): Reads {
  const { added, delivered } = history.streams;
  const keys = new Set(added.map(({ key }) => key));
  const reads = { isDone: keys.size === 0, failure: 'the group still gets entries' };
  const ask = (key: string, line: string, done: (reply: Reply) => void): void =>
    clients.command(random.pick(cluster.up), line.split(' '), (reply) => {
      for (const { job } of deliveriesIn(reply)) delivered.add(job);
      if (isOk(reply)) return done(reply);
      reads.failure = `${line}: ${textOf(reply)}`;
      const again = (): void =>
        void scheduler.after(RETRY_MS, { node: -1, kind: EVENT.harness }, () => ask(key, line, done));
      if (textOf(reply).includes('NOGROUP')) clients.command(random.pick(cluster.up), createGroup(key), again);
      else again();
    });
  const claim = (key: string, from: string): void =>
    ask(key, `XAUTOCLAIM ${key} ${GROUP} last 0 ${from}`, (reply) => {
      const [next = ''] = textOf(reply).split(',');
      if (next !== '0-0') return claim(key, next);
      keys.delete(key);
      reads.isDone = keys.size === 0;
    });
  const read = (key: string): void =>
    ask(key, `XREADGROUP GROUP ${GROUP} last COUNT 20 STREAMS ${key} >`, (reply) =>
      deliveriesIn(reply).length > 0 ? read(key) : claim(key, '0-0'),
    );
  for (const key of [...keys]) read(key);
  return reads;
}

/** Call it after `drainStreams`. */
export function entriesAreDelivered({ streams }: History, state: FinalState, acknowledgements: Acknowledgements): void {
  if (streams.added.length === 0 || state.generationOf(0) > 0) return;
  const contents = contentsOf(state);
  for (const [key, added] of Map.groupBy(streams.added, ({ key }) => key)) {
    const stored = Map.groupBy(entriesIn(contents.get(key) ?? new Map()), ({ job }) => job);
    const jobsById = new Map<string, string>();
    for (const { job, id, result, endMs } of added) {
      const ids = (stored.get(job) ?? []).map((entry) => entry.id);
      const wrong = (text: string): InvariantViolation =>
        new InvariantViolation('I44 stream entries', `${job} ${text}, and is stored as [${ids.join(', ')}]`, key);
      if (ids.length > (result === 'failed' ? 0 : 1)) throw wrong(`has the outcome ${id ?? result}`);
      if (id === undefined || acknowledgements.disksLostSince(endMs) >= state.cluster.settings.w) continue;
      examined('I44 entries');
      if (jobsById.has(id)) throw wrong(`got ${id}, as did ${jobsById.get(id)}`);
      jobsById.set(id, job);
      if (ids[0] !== id && !streams.deleted.has(job)) throw wrong(`got ${id}`);
      examined('I45 entries');
      if (!streams.delivered.has(job))
        throw new InvariantViolation('I45 consumer groups', `no consumer got ${job}, which has the ID ${id}`, key);
    }
  }
}

function entriesIn(elements: ReadonlyMap<string, string>): readonly Delivery[] {
  return [...elements]
    .filter(([name]) => name.charCodeAt(0) === KIND.entry)
    .map(([name, value]) => decodeEntry(Buffer.from(name, 'latin1'), Buffer.from(value, 'latin1')))
    .map(({ id, fields }) => ({ id: textOfId(id), job: String(fields[1]) }));
}
