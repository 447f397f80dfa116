/**
 * All that happens to a cluster in one seed, as plain data: what the cluster is, what clients ask and when, what goes wrong and
 * when. It is drawn up front, can be written down as JSON, and any part can be taken out: what is left is executed as it was.
 *
 * Times are virtual milliseconds since the cluster has booted. The latencies of network and disks are no part of it; they come
 * from streams of the seed.
 */
import { drawFaults, drawRingChanges } from './faults/index.ts';
import { SeedRandom } from './world/random.ts';
import { drawSettings, type Settings, type SettingsOverrides } from './swarm.ts';
import { drawBursts } from './workloads/consistent.ts';
import { drawOperations } from './workloads/index.ts';

/** What an operation or a fault needs to be carried out the same way again. */
export type Parameters = Readonly<Record<string, string | number | boolean>>;

export interface Operation {
  readonly id: number;
  readonly atMs: number;
  readonly client: number;
  readonly kind: string;
  /** In [0, 1): which of the nodes that are up, when the client connects anew. */
  readonly place: number;
  /** The client connects anew even if it need not. */
  readonly moves: boolean;
  readonly parameters: Parameters;
}

export interface Fault {
  readonly id: number;
  readonly atMs: number;
  readonly kind: string;
  readonly parameters: Parameters;
}

export interface Schedule {
  readonly version: 1;
  readonly seed: number;
  readonly settings: Settings;
  /** Ascending by time. */
  readonly operations: readonly Operation[];
  readonly faults: readonly Fault[];
}

export function drawSchedule(seed: number, overrides: SettingsOverrides = {}): Schedule {
  const random = new SeedRandom(seed);
  const settings = drawSettings(random.stream('settings'), overrides);
  const faults = drawFaults(random.stream('faults'), settings);
  const changes = drawRingChanges(random.stream('ring changes'), settings, faults.length);
  const bursts = settings.consistent && !settings.replay ? drawBursts(random.stream('bursts'), faults) : [];
  return {
    version: 1,
    seed,
    settings,
    operations: [...drawOperations(random.stream('workload'), settings), ...bursts].sort((a, b) => a.atMs - b.atMs),
    faults: [...faults, ...changes],
  };
}
