/** How long other clients wait while one client, or the cluster, does something large. */
import { parseArgs } from 'node:util';
import { choose } from '../../shared/choose.ts';
import { removeDataAtExit, rootDirectory, withDirectory } from '../../shared/places.ts';
import { table } from '../../shared/report.ts';
import { isInstalled } from '../../shared/server-subjects.ts';
import { COUNTED_KEYS, countWaits } from './counted/counts.ts';
import { EVENTS, SYSTEMS } from './events.ts';
import { AT_REST, type Latency, measureLatencies } from './real/latencies.ts';

const NAMES = EVENTS.map(({ name }) => name);
const HELP = `npm run bench -- bystanders [flags]

  --systems LIST    of ${SYSTEMS.join(', ')}, valkey
  --events LIST     of ${NAMES.join(', ')}
  --keys N          keys of 1 KB to load; the other sizes follow (100000, or ${COUNTED_KEYS} with --counted)
  --rate N          requests per second of the other clients (200)
  --aftermath S     seconds for which an event is still measured after its work (8)
  --checkout DIR    measure the kvd that is built there
  --port N          the first port (7600)
  --json            print the results as JSON
  --counted         count the work that a request waits for in simulated time, with N keys and ten times as many
  --stacks          with --counted, show what ran during the longest waits`;

const [text, flag] = [{ type: 'string' }, { type: 'boolean' }] as const;
const { values } = parseArgs({
  options: {
    ...{ systems: text, events: text, keys: text, rate: text, aftermath: text, checkout: text },
    ...{ port: text, json: flag, counted: flag, stacks: flag, help: flag },
  },
});
const events = choose(NAMES, values.events);
if (values.help) console.log(HELP);
else await (values.counted ? count() : time());

function numberOf(name: 'keys' | 'rate' | 'aftermath' | 'port', otherwise: number): number {
  const number = Number(values[name] ?? otherwise);
  if (!(number > 0)) throw new Error(`--${name} must be a number above 0`);
  return number;
}

async function count(): Promise<void> {
  const keys = numberOf('keys', COUNTED_KEYS);
  for (const system of choose(SYSTEMS, values.systems)) {
    const counted = await countWaits({ system, keys, events, hasStacks: values.stacks });
    const rows = counted.map(({ event, small, large }) => [
      event,
      `${small.waited}`,
      `${large.waited}`,
      (large.waited / small.waited).toFixed(2),
    ]);
    if (values.stacks) for (const { event, large } of counted) console.error([event, ...large.stacks].join('\n  '));
    console.log(
      values.json
        ? JSON.stringify({ system, counted })
        : `${table([system, `${keys} keys`, `${10 * keys} keys`, 'ratio'], rows)}\n`,
    );
  }
}

async function time(): Promise<void> {
  const systems = choose([...SYSTEMS, 'valkey'], values.systems);
  if (systems.includes('valkey') && !isInstalled('valkey-server'))
    throw new Error(
      'valkey-server is missing (conda-forge: valkey-server); install it, or leave it out with --systems',
    );
  const plan = {
    events,
    keys: numberOf('keys', 100_000),
    rate: numberOf('rate', 200),
    aftermathMs: 1000 * numberOf('aftermath', 8),
  };
  const [port, checkout] = [numberOf('port', 7600), values.checkout ?? rootDirectory];
  const latencies: Latency[] = [];
  const report = (latency: Latency): void => {
    const { system, event, maxMs, elections, errors } = latency;
    latencies.push(latency);
    console.error(`${system}, ${event}: ${cellOf(latency)}, longest ${maxMs.toFixed(0)} ms, ${elections} elections`);
    if (errors.length === 0) return;
    console.error(`${errors.length} requests failed, the first with ${errors[0]}`);
    process.exitCode = 1;
  };
  removeDataAtExit();
  for (const system of systems)
    await withDirectory((directory) => measureLatencies({ system, port, directory, checkout }, plan, report));
  const ordered = [AT_REST, ...events].flatMap((name) => latencies.filter(({ event }) => event === name));
  const rows = [...Map.groupBy(ordered, ({ event }) => event)].map(([event, own]) => [
    event,
    ...systems.map((name) => cellOf(own.find(({ system }) => system === name))),
  ]);
  console.log(values.json ? JSON.stringify(latencies) : table(['p99 in ms (seconds of the work)', ...systems], rows));
}

function cellOf(latency: Latency | undefined): string {
  if (latency === undefined) return '';
  return latency.p99Ms.toFixed(0) + (latency.event === AT_REST ? '' : ` (${latency.workSeconds.toFixed(1)})`);
}
