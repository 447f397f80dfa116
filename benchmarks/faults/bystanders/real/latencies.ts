/** Measures the other clients' latency on real processes. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { runEvents, setUp, type Stage } from '../events.ts';
import { type Place, RealSite } from './real-site.ts';

export const AT_REST = 'at rest';
const WARM_UP_MS = 4000;

export interface Plan {
  readonly events: readonly string[];
  readonly keys: number;
  readonly rate: number;
  /** An event is measured for this long after its work has ended. */
  readonly aftermathMs: number;
}

export interface Latency {
  readonly system: string;
  readonly event: string;
  readonly workSeconds: number;
  readonly p99Ms: number;
  readonly maxMs: number;
  /** The new Raft terms, in all shards together. */
  readonly elections: number;
  readonly errors: readonly string[];
}

export async function measureLatencies(place: Place, plan: Plan, report: (latency: Latency) => void): Promise<void> {
  await using site = new RealSite(place);
  const stage = await setUp(site, place.system, plan.keys);
  using others = fork(join(import.meta.dirname, 'others.ts'), [`${place.port}`, `${plan.rate}`]);
  const collect = async (): Promise<readonly (number | string)[]> => {
    others.send('collect');
    return (await once(others, 'message'))[0];
  };
  const measure = async (event: string, work: () => Promise<unknown>): Promise<void> => {
    const termsBefore = await termsOf(stage);
    await collect();
    const startMs = performance.now();
    await work();
    const workSeconds = (performance.now() - startMs) / 1000;
    await site.wait(plan.aftermathMs);
    const seen = await collect();
    const sorted = seen.filter((each) => typeof each === 'number').sort((a, b) => a - b);
    const [p99Ms = 0, maxMs = 0] = [sorted[Math.floor(0.99 * sorted.length)], sorted.at(-1)];
    report({
      system: place.system,
      event,
      workSeconds,
      p99Ms,
      maxMs,
      elections: [...(await termsOf(stage))].reduce(
        (sum, [database, term]) => sum + term - (termsBefore.get(database) ?? term),
        0,
      ),
      errors: seen.filter((each) => typeof each === 'string'),
    });
  };
  for (let i = 0; i < 2000; i++)
    await stage.heavy.send([
      ['SET', 'warm', i],
      ['GET', 'warm'],
    ]);
  await site.wait(WARM_UP_MS);
  await measure(AT_REST, () => site.wait(Math.max(0, WARM_UP_MS - plan.aftermathMs)));
  await runEvents(stage, plan.events, measure);
}

/** By consistent database, the sum of its shards' terms. */
async function termsOf({ heavy, site }: Stage): Promise<ReadonlyMap<number, number>> {
  if (site.nodes === 0) return new Map();
  const stats = await heavy.ask<{ consistent: readonly { database: number; term: number }[] }>('KVD.STATS');
  return new Map(stats.consistent.map(({ database, term }) => [database, term]));
}
