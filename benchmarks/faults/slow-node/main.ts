/**
 * `npm run bench -- slow-node`: requests arrive at one healthy node on a fixed schedule, while the third node is slow,
 * paused or gone. Two healthy nodes can meet every quorum, so clients should hardly notice. Exits with 1 if they do.
 */
import { existsSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { parseArgs } from 'node:util';
import { describeMachine, hardwareLine, type Machine, machineLine, noiseWarning } from '../../shared/machine.ts';
import { removeDataAtExit } from '../../shared/places.ts';
import { isInstalled } from '../../shared/server-subjects.ts';
import { Cluster } from './cluster.ts';
import { draw, WINDOW_MS } from './drawing.ts';
import { COMMANDS, type Command, offer, REQUESTS_PER_SECOND } from './load.ts';
import { PAUSE_MS, PHASES, type Phase } from './phases.ts';
import { countErrors, CRITERION, type PhaseResult, resultTable, summarize, violations } from './report.ts';
import { etcdTimeline, kvdTimeline } from './timeline.ts';

const PHASE_NAMES = PHASES.map(({ name }) => name);
const HELP = `npm run bench -- slow-node [flags]
  --phases A,B     of ${PHASE_NAMES.join(', ')} (default: all)
                   healthy always runs, and killed runs before returning
  --commands A,B   of ${COMMANDS.join(', ')} (default: all); of ${REQUESTS_PER_SECOND} requests a second, half are GETs
  --seconds N      the length of a phase, at least ${PAUSE_MS / 1000} (default 15)
  --json           print JSON, with p50, the maximum and the nodes' log lines
  --plot FILE      also draw p99 over time for kvd and etcd with a paused member, as SVG; needs etcd on the PATH
  --port N         the first of six ports (default 22400)`;

const { values: flags } = parseArgs({
  options: {
    phases: { type: 'string' },
    commands: { type: 'string' },
    seconds: { type: 'string', default: '15' },
    json: { type: 'boolean', default: false },
    plot: { type: 'string' },
    port: { type: 'string', default: '22400' },
    help: { type: 'boolean', default: false },
  },
});
const port = Number(flags.port);
const durationMs = 1000 * Number(flags.seconds);

function refuse(problem: string): never {
  console.error(problem);
  process.exit(2);
}

/** The names in a comma-separated list, in the order of `known`. */
function select<Name extends string>(known: readonly Name[], list: string | undefined): readonly Name[] {
  if (list === undefined) return known;
  const find = (given: string): Name =>
    known.find((name) => name.toLowerCase() === given.toLowerCase()) ??
    refuse(`'${given}' is not one of ${known.join(', ')}`);
  const names = list.split(',').map(find);
  return known.filter((name) => names.includes(name));
}

function selectPhases(): readonly Phase[] {
  const names = ['healthy', ...select(PHASE_NAMES, flags.phases)];
  const needed = PHASES.filter(({ name }) => names.includes(name)).map(({ follows }) => follows);
  return PHASES.filter(({ name }) => names.includes(name) || needed.includes(name));
}

/** Phases that need the proxy get their own cluster, so that its latency is in no other figure. */
async function measure(phases: readonly Phase[], commands: readonly Command[]): Promise<PhaseResult[]> {
  const results: PhaseResult[] = [];
  for (const [isProxied, group] of Map.groupBy(phases, ({ needsProxy = false }) => needsProxy)) {
    await Cluster.run({ port, isProxied, commands }, async (cluster) => {
      for (const phase of group) {
        if (phase.follows === undefined) await cluster.untilHealthy();
        console.error(`third node: ${phase.title}`);
        cluster.takeLog();
        const [samples, problem] = await Promise.all([
          offer(cluster.send, commands, durationMs),
          // A node that does not come back fails its phase. The figures of the other phases still count.
          phase.fault(cluster, durationMs).catch((error: Error) => error.message),
        ]);
        const result = summarize(phase, samples, cluster.takeLog());
        results.push(problem === undefined ? result : { ...result, errors: { ...result.errors, [problem]: 1 } });
      }
    });
  }
  return results;
}

async function plot(file: string, machine: Machine): Promise<void> {
  console.error('plot: kvd, then etcd');
  const panels = [
    { heading: 'kvd, one node of three paused', color: '#2e86c1', samples: await kvdTimeline(port) },
    { heading: 'etcd, the leader of three paused', color: '#b9770e', samples: await etcdTimeline(port) },
  ];
  const method = `${REQUESTS_PER_SECOND} writes a second to a healthy member, default settings, no retries. A point covers ${WINDOW_MS} ms of writes, by the time they were due, failed ones included.`;
  writeFileSync(file, await draw(panels, `${method} ${hardwareLine(machine)}`));
  for (const { heading, samples } of panels)
    for (const [text, count] of Object.entries(countErrors(samples))) console.error(`${heading}: ${count} × ${text}`);
  console.error(`drawn to ${file}`);
}

async function main(): Promise<void> {
  const [phases, commands] = [selectPhases(), select(COMMANDS, flags.commands)];
  if (!(durationMs >= PAUSE_MS && Number.isFinite(durationMs))) refuse(`--seconds must be at least ${PAUSE_MS / 1000}`);
  if (flags.plot !== undefined) {
    if (!isInstalled('etcd')) refuse('--plot needs etcd on the PATH (conda-forge: etcd; Debian: etcd-server)');
    if (!existsSync(dirname(flags.plot))) refuse(`there is no directory ${dirname(flags.plot)}`);
  }
  removeDataAtExit();
  const machine = describeMachine();
  const results = await measure(phases, commands);
  const judge = (result: PhaseResult): string[] => violations(result, results[0] as PhaseResult);
  const problems = results.flatMap(judge);
  const ok = problems.length === 0;
  if (flags.json) {
    const settings = { requestsPerSecond: REQUESTS_PER_SECOND, durationMs };
    console.log(JSON.stringify({ machine, ...settings, ok, problems, phases: results }, undefined, 2));
  } else {
    for (const result of results.filter((each) => judge(each).length > 0))
      console.error([`log of the phase "${result.title}":`, ...result.log].join('\n  '));
    const verdict = [`${ok ? 'PASS' : 'FAIL'} (required: ${CRITERION})`, ...problems].join('\n  ');
    console.log(
      [machineLine(machine), noiseWarning(machine), resultTable(results), verdict].filter(Boolean).join('\n\n'),
    );
  }
  if (flags.plot !== undefined) await plot(flags.plot, machine);
  process.exitCode = ok ? 0 : 1;
}

if (flags.help) console.log(HELP);
else await main();
