/**
 * `npm run bench -- profile [FOLDER]`: sums the CPU profiles that `--cpu-prof` wrote, by layer of kvd. Time in Node.js
 * itself counts for the layer that called it.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { profilesDirectory } from '../shared/places.ts';
import { exitOnHelp } from '../shared/help.ts';

exitOnHelp(`npm run bench -- profile [FOLDER]
Sums the CPU profiles in FOLDER (default benchmarks/.profiles) by layer. Run a benchmark with --cpu-prof first.`);

interface Frame {
  readonly id: number;
  readonly callFrame: { readonly functionName: string; readonly url: string };
  readonly children?: readonly number[];
}

interface Profile {
  readonly nodes: readonly Frame[];
  readonly samples: readonly number[];
  /** In µs, before each sample. */
  readonly timeDeltas: readonly number[];
}

/** The first that fits counts. */
const LAYERS: readonly (readonly [layer: string, pattern: RegExp])[] = [
  ['sockets', /^node:(?:net|dgram|internal\/(?:stream|streams|net|js_stream))/],
  ['parse and answer', /(?:node|redis)\/(?:src|dist)\/(?:resp|clients|sessions|stats)\//],
  ['commands', /node\/(?:src|dist)\/commands\/|packages\/redis\//],
  ['route', /node\/(?:src|dist)\/(?:driver|quorum|requests|retries|membership|keyspaces)\/|packages\/ring\//],
  ['messages between nodes (node/peers)', /node\/(?:src|dist)\/peers\/|replication\/(?:src|dist)\/wire/],
  ['coordinate (replication)', /packages\/replication\//],
  ['replica', /node\/(?:src|dist)\/replica\//],
  ['engine (lsm)', /packages\/lsm\//],
  ['the rest of kvd', /packages\//],
];
const COLLECTOR = 'collector';
const START = 'start, timers and the rest of Node';

function layerOf({ functionName, url }: Frame['callFrame']): string | undefined {
  if (functionName === '(garbage collector)') return COLLECTOR;
  return LAYERS.find(([, pattern]) => pattern.test(url))?.[0];
}

/** Adds the µs of one profile; what was idle counts nowhere. */
function addProfile({ nodes, samples, timeDeltas }: Profile, times: Map<string, number>): void {
  const frames = new Map(nodes.map((node) => [node.id, node]));
  const layers = new Map<number, string>();
  const visit = (id: number, around: string): void => {
    const frame = frames.get(id) as Frame;
    const layer = layerOf(frame.callFrame) ?? around;
    layers.set(id, layer);
    for (const child of frame.children ?? []) visit(child, layer);
  };
  const [root] = nodes;
  if (root !== undefined) visit(root.id, START);
  samples.forEach((id, index) => {
    const name = frames.get(id)?.callFrame.functionName;
    if (name === '(idle)' || name === '(program)') return;
    const layer = layers.get(id) ?? START;
    times.set(layer, (times.get(layer) ?? 0) + (timeDeltas[index] ?? 0));
  });
}

const folder = process.argv[2] ?? profilesDirectory;
const times = new Map<string, number>();
for (const file of readdirSync(folder).filter((name) => name.endsWith('.cpuprofile'))) {
  addProfile(JSON.parse(readFileSync(join(folder, file), 'utf8')) as Profile, times);
}
const total = [...times.values()].reduce((sum, time) => sum + time, 0);
for (const [layer, time] of [...times].sort(([, a], [, b]) => b - a)) {
  console.log(`${((100 * time) / total).toFixed(1).padStart(5)} %  ${layer}`);
}
