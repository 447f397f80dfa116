/**
 * What can be set about coordinators, the named consistency presets, and the check of a consistency before it is used.
 */
import type { Consistency, DatacenterScope } from './wire/messages.ts';

/** A wait that is not set here follows the reply times that Reachability reports. Its default applies without those. */
export interface CoordinatorOptions {
  /**
   * How long a sloppy write waits for the replicas that it reads first, but at most a quarter of the request's time.
   * Larger: fewer needless siblings while replicas are slow. Costs: latency of those writes.
   * @default 800
   */
  readonly preReadTimeoutMs?: number;
  /**
   * The silence after which a read asks one more owner. Smaller: a slow replica delays reads less. Costs: more reads
   * than R.
   * @default 20
   */
  readonly hedgeAfterMs?: number;
  /**
   * How long a reachable owner may be silent before a sloppy request turns to a fallback, but at most half of the
   * request's time. Smaller: a paused node delays requests less. Costs: hints for nodes that were only slow.
   * @default 500
   */
  readonly standInAfterMs?: number;
  /**
   * Bytes of records that answers to reads in flight may hold here, all together. Once a quarter of that is held,
   * further reads wait. One whose answer would pass it starts again later, unless it is alone. Larger: more large reads
   * side by side. Costs: that much memory.
   * @default 1 GiB
   */
  readonly readBytesMax?: number;
  /**
   * Bytes of writes that are answered and still await owners, all together; an owner that is awaited by a write beyond it gets a
   * hint at once. Larger: fewer hints for owners that are only slow. Costs: that much memory while an owner is silent.
   * @default 256 MiB
   */
  readonly awaitingBytesMax?: number;
}

export const DEFAULT_COORDINATOR_OPTIONS: Required<CoordinatorOptions> = Object.freeze({
  preReadTimeoutMs: 800,
  hedgeAfterMs: 20,
  standInAfterMs: 500,
  readBytesMax: 1024 * 1024 * 1024,
  awaitingBytesMax: 256 * 1024 * 1024,
});

/** Fills in defaults. Throws RangeError for what is not a positive number. */
export function resolveCoordinatorOptions(options: CoordinatorOptions = {}): Required<CoordinatorOptions> {
  const resolved = { ...DEFAULT_COORDINATOR_OPTIONS, ...options };
  for (const [name, value] of Object.entries(resolved)) {
    if (!(value > 0 && value < Infinity)) throw new RangeError(`${name} must be a positive number, got ${value}`);
  }
  return resolved;
}

/** A number of replicas: itself, all N, or more than half of N. */
export type ReplicaCount = number | 'all' | 'majority';

export interface Preset {
  readonly r: ReplicaCount;
  readonly w: ReplicaCount;
  readonly dw: number;
  /** Undefined: as the keyspace says. */
  readonly durability: Consistency['durability'] | undefined;
  /** Absent: the default of the mode. */
  readonly datacenters?: DatacenterScope;
}

/**
 * The last two and `quorum` mean what they mean in Cassandra, and differ only where there are data centres. `quorum` is 3/2/2 for N=3. `one-of-n`: the write call has returned on W nodes, one of them (the coordinator) has
 * synced.
 */
export const PRESETS = Object.freeze({
  quorum: { r: 'majority', w: 'majority', dw: 0, durability: undefined, datacenters: 'all' },
  'fast-read': { r: 1, w: 'all', dw: 0, durability: undefined },
  'fast-write': { r: 'all', w: 1, dw: 0, durability: undefined },
  eventual: { r: 1, w: 1, dw: 0, durability: undefined },
  'one-of-n': { r: 'majority', w: 'majority', dw: 1, durability: 'os' },
  'local-quorum': { r: 'majority', w: 'majority', dw: 0, durability: undefined, datacenters: 'local' },
  'each-quorum': { r: 'majority', w: 'majority', dw: 0, durability: undefined, datacenters: 'each' },
} satisfies Record<string, Preset>);

export type PresetName = keyof typeof PRESETS;

export function isPresetName(name: string): name is PresetName {
  return Object.hasOwn(PRESETS, name);
}

/** `base` with the preset's R, W, DW, durability and data centres, PR and PW lifted; N, mode and timeout stay. */
export function applyPreset(base: Consistency, name: PresetName): Consistency {
  const preset: Preset = PRESETS[name];
  const { datacenters: _, ...kept } = base;
  return {
    ...kept,
    r: replicas(preset.r, base.n),
    w: replicas(preset.w, base.n),
    pr: 0,
    pw: 0,
    dw: preset.dw,
    durability: preset.durability ?? base.durability,
    ...(preset.datacenters === undefined ? {} : { datacenters: preset.datacenters }),
  };
}

function replicas(count: ReplicaCount, n: number): number {
  if (count === 'all') return n;
  return count === 'majority' ? Math.floor(n / 2) + 1 : count;
}

/**
 * Why the consistency makes no sense in a ring of `ringNodes` nodes, in words for the client; undefined if it does.
 * R+W ≤ N and the like are choices, not errors.
 */
export function checkConsistency(consistency: Consistency, ringNodes: number): string | undefined {
  const { n, r, w, pr, pw, dw, timeoutMs } = consistency;
  return (
    countError('N', n, 1) ??
    countError('R', r, 1) ??
    countError('W', w, 1) ??
    countError('PR', pr, 0) ??
    countError('PW', pw, 0) ??
    countError('DW', dw, 0) ??
    excessError(`N=${n}`, n, `${ringNodes} ${ringNodes === 1 ? 'node' : 'nodes'} in the ring`, ringNodes) ??
    excessError(`R=${r}`, r, `N=${n}`, n) ??
    excessError(`W=${w}`, w, `N=${n}`, n) ??
    excessError(`PR=${pr}`, pr, `R=${r}`, r) ??
    excessError(`PW=${pw}`, pw, `W=${w}`, w) ??
    excessError(`DW=${dw}`, dw, `W=${w}`, w) ??
    (timeoutMs > 0 && timeoutMs < Infinity
      ? undefined
      : `TIMEOUT must be a positive number of milliseconds, not ${timeoutMs}`)
  );
}

function countError(name: string, value: number, least: number): string | undefined {
  return Number.isSafeInteger(value) && value >= least
    ? undefined
    : `${name} must be an integer of at least ${least}, not ${value}`;
}

function excessError(name: string, value: number, limitName: string, limit: number): string | undefined {
  return value <= limit ? undefined : `${name} is more than ${limitName}`;
}
