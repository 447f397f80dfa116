/** The process that counts for one system. It takes a `Task` as its argument, and prints `Counted[]`, both as JSON. */
import { Bystanders } from '../client.ts';
import { EVENTS, runEvents, setUp } from '../events.ts';
import { samples, stacksBetween, work } from './count-work.ts';
import type { Counted, Task, Wait } from './counts.ts';
import { SimulatedSite, WORK_PER_MS } from './simulated-site.ts';

const INTERVAL_MS = 7;
/**
 * The larger run has ten times as many requests, and so as many more chances to meet the worst moment. The smaller one is
 * repeated with other timings, up to the same number of requests, as long as that can change the verdict.
 */
const SMALL_RUNS = 10;
const SHIFT_MS = 211;
/** The work that an event leaves behind counts too, until the nodes are nearly idle for this long. */
const AFTERMATH_MS = 750;
const IDLE_WORK = 0.1 * WORK_PER_MS * AFTERMATH_MS;

const { system, keys, events, hasStacks } = JSON.parse(process.argv[2] as string) as Task;
const counted: Counted[] = [];
// Each family of events has clusters of its own, so that what one leaves in memory does not count for the next.
for (const [family, names] of Map.groupBy(events, familyOf)) {
  // Even the smaller set must be large enough for its changes to be logged ahead.
  const size = family === 'fill-set' && !system.startsWith('default') ? 2 * keys : keys;
  const large = await count(10 * size, names, 0);
  const small = await count(size, names, 0);
  const hasGrown = (): boolean =>
    [...large].some(([event, { waited }]) => waited > 2 * (small.get(event) as Wait).waited);
  for (let run = 1; run < SMALL_RUNS && hasGrown(); run++)
    for (const [event, most] of await count(size, names, run))
      if (most.waited > (small.get(event) as Wait).waited) small.set(event, most);
  for (const [event, most] of small) counted.push({ event, small: most, large: large.get(event) as Wait });
}
console.log(JSON.stringify(counted));

/** The event that has made the data which this one uses. */
function familyOf(name: string): string {
  const after = EVENTS.find((event) => event.name === name)?.after;
  return after === undefined ? name : familyOf(after);
}

async function count(keys: number, events: readonly string[], run: number): Promise<Map<string, Wait>> {
  const site = new SimulatedSite(Number(system.at(-1)));
  const most = new Map<string, Wait>();
  let isOver = false;
  const running = site.world.run(() => isOver, Infinity);
  // Even the smaller run has to flush several memtables with large values.
  const stage = { ...(await setUp(site, system, keys)), largeValues: keys / 50 };
  const bystanders = new Bystanders(site.dial(0), 16);
  await runEvents(stage, events, async (name, largeWork) => {
    const requests: Promise<{ from: number; waited: number }>[] = [];
    let isDone = false;
    await site.wait(run * SHIFT_MS);
    samples.length = 0;
    if (hasStacks) work[1] = 0;
    const done = largeWork().then(async () => {
      for (let before = -Infinity; (work[0] as number) - before > IDLE_WORK; await site.wait(AFTERMATH_MS))
        before = work[0] as number;
      isDone = true;
    });
    // Each further run sends its first request earlier, because a small event may end within one interval.
    for (let delayMs = INTERVAL_MS * (1 - run / SMALL_RUNS); !isDone; delayMs = INTERVAL_MS) {
      const [dueMs, before] = [site.world.nowMs + delayMs, work[0] as number];
      await site.wait(delayMs);
      // The request has arrived during the work that made its timer late.
      const from = Math.max(before, (work[0] as number) - (site.world.nowMs - dueMs) * WORK_PER_MS);
      requests.push(bystanders.request().then(() => ({ from, waited: Math.round((work[0] as number) - from) })));
    }
    await done;
    const { from, waited } = (await Promise.all(requests)).reduce((a, b) => (a.waited < b.waited ? b : a));
    most.set(name, { waited, stacks: stacksBetween(from, from + waited) });
    work[1] = Infinity;
  });
  isOver = true;
  await running;
  return most;
}
