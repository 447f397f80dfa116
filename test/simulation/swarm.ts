/**
 * What a seed is made of: how many nodes, which quorums, which faults and kinds of work, which settings at an extreme. Seeds that
 * each lack something reach states that one which has everything never does.
 */
import type { NodeConfig } from '@kvd/node';
import { DRILLS } from './drills/index.ts';
import { FAULT_KINDS } from './faults/index.ts';
import { MOVE_HOME } from './faults/ring-changes.ts';
import type { RandomStream } from './world/random.ts';

export interface Settings {
  readonly nodes: number;
  readonly n: number;
  readonly r: number;
  readonly w: number;
  readonly mode: 'strict' | 'sloppy';
  readonly timeoutMs: number;
  readonly antiEntropyIntervalMs: number;
  readonly gossipIntervalMs: number;
  readonly peerSecret: boolean;
  /** @default that of a node */
  readonly maxValueBytes?: number;
  /** @default none */
  readonly sentinel?: Pick<NodeConfig, 'sentinelPort' | 'sentinelNames'>;
  readonly engine: NonNullable<NodeConfig['engine']>;
  /** Settings that are at an extreme, by name: for the report. */
  readonly extremes: readonly string[];
  readonly clients: number;
  /** Of the clients, counted from 0: those whose connections are CAUSAL ON. */
  readonly causalClients: number;
  readonly operationsPerSecond: number;
  /** Keys that all clients use. Few: many conflicts. */
  readonly sharedKeys: number;
  /** Names of WORKLOADS. */
  readonly workloads: readonly string[];
  /** No fault before. */
  readonly calmEndMs: number;
  readonly chaosEndMs: number;
  /** No fault begins between these two: deletes can be forgotten. Absent: there is no such time. */
  readonly lull?: readonly [fromMs: number, toMs: number];
  /** Names of FAULT_KINDS. */
  readonly faults: readonly string[];
  readonly meanBetweenFaultsMs: number;
  /** Disks that are lost, replaced by an old image or rot: with W = 2, more may take the last copy of an acknowledged write. */
  readonly disksLostMax: number;
  /** At the end an operator replaces disks, see operator.ts. Absent from older schedules. */
  readonly replacesDisks?: boolean;
  /** Names of DRILLS. Absent from older schedules. */
  readonly drills?: readonly string[];
  /** Machines that may join, see faults/ring-changes.ts. Absent from older schedules. */
  readonly spares?: number;
  /** Absent: that of a node, longer than any run. */
  readonly deleteGraceMs?: number;
  /** Only scenarios set it. */
  readonly keepFlushedMs?: number;
  /** The nodes are in so many data centres, by turns. Absent: members name none. */
  readonly datacenters?: number;
  /** The spare machines are in a data centre of their own. */
  readonly areSparesApart?: boolean;
  /** What a message between two data centres takes beside, one way. */
  readonly distanceMs?: number;
  /** Database 1 is consistent, and the clients use it instead of `workloads`. */
  readonly consistent?: boolean;
  /** A reader follows the change log of the consistent database: see replay/follower.ts. */
  readonly keepsChanges?: boolean;
  /** The clients send all kinds of commands, which must get the replies of a single store: see replay/. */
  readonly replay?: boolean;
  readonly shards?: number;
  /** Even small transactions of a consistent database run in steps, and enter the log ahead of their batch. */
  readonly tinySteps?: boolean;
  /** The caches are small, and half of all reads would wait for the disk. */
  readonly coldReads?: boolean;
  /** Another database is a small cache: cache-load.ts. */
  readonly evicts?: boolean;
  readonly localDecisions?: boolean;
  /** The clients of the workload `decisions` repeat their writes with request ids. */
  readonly requestIds?: boolean;
}

export interface SettingsOverrides {
  readonly evicts?: boolean;
  readonly nodes?: number;
  /** Client operations, about. */
  readonly operations?: number;
  /** Names of WORKLOADS, FAULT_KINDS and DRILLS: these alone, instead of those that are drawn. */
  readonly workloads?: readonly string[];
  readonly faults?: readonly string[];
  readonly drills?: readonly string[];
  readonly replacesDisks?: boolean;
  /** Deletes are forgotten in each seed, not in some. */
  readonly forgetsDeletes?: boolean;
  readonly tinySteps?: boolean;
  /** Tables are so small that every bootstrap ingests them. */
  readonly smallTables?: boolean;
  /** Nearly all values go to blob files. */
  readonly blobs?: boolean;
  /** False: the members stay those of the beginning. @default true */
  readonly changesRing?: boolean;
  /** The nodes are in so many data centres, 40 ms apart. */
  readonly datacenters?: number;
  readonly consistent?: boolean;
  /** Each coordinator decides alone, as with `DECISIONS local`. */
  readonly localDecisions?: boolean;
  /** The clients rely on exact decisions. */
  readonly decisions?: boolean;
  /** Like `decisions`, and the clients repeat each uncertain write with its request id. */
  readonly requestIds?: boolean;
  readonly replay?: boolean;
  readonly keepsChanges?: boolean;
  /** The replay uses an always-writable database. */
  readonly alwaysWritable?: boolean;
  readonly shards?: number;
  /** The caches are small, and half of all reads would wait for the disk. */
  readonly coldReads?: boolean;
}

/** One of a knob's extremes is taken with this probability. */
const EXTREME = 0.25;
const FAULT = 0.5;
/** Seeds in which deletes are forgotten while the faults go on. */
const FORGETS = 0.3;

type EngineKnobs = { -readonly [Name in keyof Settings['engine']]: Settings['engine'][Name] };

const ENGINE_KNOBS: readonly (readonly [keyof EngineKnobs, readonly (number | string)[]])[] = [
  ['memtableSizeBytes', [4096, 8192]],
  ['sealedMemtablesMax', [1]],
  ['blockSizeBytes', [64, 65_536]],
  ['tableSizeBytes', [1024]],
  ['blockCacheSizeBytes', [0]],
  ['openTablesMax', [16]],
  ['bloomBitsPerKey', [0, 1]],
  ['codec', ['none']],
  ['level0CompactionTables', [1]],
  ['level1SizeBytes', [1024]],
  ['levelSizeRatio', [2]],
  ['writeDelayMaxMs', [0]],
];

export function drawSettings(random: RandomStream, overrides: SettingsOverrides = {}): Settings {
  if (overrides.localDecisions)
    return { ...drawSettings(random, { ...overrides, localDecisions: false }), localDecisions: true };
  if (overrides.evicts) {
    const drawn = drawSettings(random, { ...overrides, evicts: false });
    // These empty the cache.
    return { ...drawn, evicts: true, drills: [], workloads: drawn.workloads.filter((name) => name !== 'flushes') };
  }
  if (overrides.keepsChanges)
    return { ...drawSettings(random, { ...overrides, keepsChanges: false }), keepsChanges: true };
  if (overrides.tinySteps) return { ...drawSettings(random, { ...overrides, tinySteps: false }), tinySteps: true };
  if (overrides.blobs) {
    const drawn = drawSettings(random, { ...overrides, blobs: false });
    return { ...drawn, engine: { ...drawn.engine, blobValueBytesMin: 24 } };
  }
  if (overrides.smallTables) {
    const drawn = drawSettings(random, { ...overrides, smallTables: false });
    return { ...drawn, engine: { ...drawn.engine, tableSizeBytes: 1024 } };
  }
  if (overrides.coldReads) {
    const warm = drawSettings(random, { ...overrides, coldReads: false });
    return {
      ...warm,
      coldReads: true,
      engine: { ...warm.engine, memtableSizeBytes: 16_384, blockCacheSizeBytes: 8192 },
    };
  }
  if (overrides.requestIds) {
    const drawn = drawDecisions(random, { ...overrides, requestIds: false });
    return { ...drawn, workloads: ['decisions', 'request-ids'], requestIds: true };
  }
  if (overrides.decisions) return drawDecisions(random, overrides);
  if (overrides.replay) return (overrides.alwaysWritable ? drawOwnKeys : drawReplay)(random, overrides);
  if (overrides.consistent) return drawConsistent(random, overrides);
  const nodes = overrides.nodes ?? random.pick([1, 2, 3, 3, 3, 4, 5, 5, 5, 5, 6, 7, 9]);
  const n = Math.min(nodes, random.pick([1, 2, 3, 3, 3, 3, 4, 5]));
  const extremes: string[] = [];
  const knob = <T>(name: string, usual: T, extreme: readonly T[]): T => {
    if (!random.chance(EXTREME)) return usual;
    extremes.push(name);
    return random.pick(extreme);
  };
  const operationsPerSecond = knob('operationsPerSecond', random.between(28, 36), [60, 100]);
  const clients = random.pick([4, 8, 12, 16]);
  const chaosEndMs = overrides.operations === undefined ? 26_000 : (overrides.operations * 1000) / operationsPerSecond;
  const settings: Settings = {
    nodes,
    n,
    ...drawQuorums(random, n),
    timeoutMs: knob('timeoutMs', 2000, [300, 10_000]),
    antiEntropyIntervalMs: knob('antiEntropyIntervalMs', 8000, [3000, 20_000]),
    gossipIntervalMs: knob('gossipIntervalMs', 1000, [100, 5000]),
    peerSecret: random.chance(0.3),
    engine: drawEngine(random, knob),
    extremes,
    clients,
    causalClients: random.below(clients / 2 + 1),
    operationsPerSecond,
    sharedKeys: random.pick([1, 3, 5, 8, 24]),
    workloads: overrides.workloads ?? drawWorkloads(random),
    // In a short run something is to go wrong, too.
    calmEndMs: Math.min(3000, Math.round(chaosEndMs / 4)),
    chaosEndMs,
    faults:
      overrides.faults ??
      FAULT_KINDS.filter((kind) => random.chance(kind.probability ?? FAULT)).map(({ name }) => name),
    meanBetweenFaultsMs: random.pick([600, 1200, 1200, 2500]),
    disksLostMax: n >= 3 ? 1 : random.below(2),
    replacesDisks: overrides.replacesDisks ?? random.chance(0.2),
    spares: overrides.changesRing === false ? 0 : 1 + random.below(2),
  };
  const drawn = random.chance(overrides.forgetsDeletes ? 1 : FORGETS) ? forgetful(settings, random) : settings;
  const placed = overrides.datacenters === undefined ? drawn : apart(drawn, overrides.datacenters, random);
  const later = LATER_WORKLOADS.filter(([, chance]) => random.chance(chance)).map(([name]) => name);
  const drills = Object.entries(DRILLS).flatMap(([name, { chance }]) => (random.chance(chance) ? name : []));
  const workloads = overrides.workloads === undefined ? [...placed.workloads, ...later] : placed.workloads;
  return { ...placed, workloads, drills: overrides.drills ?? drills };
}

/** Short runs on small clusters, so that most faults hit a voter. Some have data centres, or fewer than three voters. */
function drawConsistent(random: RandomStream, overrides: SettingsOverrides): Settings {
  const datacenters = overrides.datacenters ?? (!overrides.nodes && random.chance(0.1) ? random.pick([2, 3, 3]) : 1);
  const perDatacenter = random.pick(
    datacenters > 1 ? [1, 1, datacenters > 2 ? 2 : 3] : [1, 2, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 4, 4, 5],
  );
  const { shards = 1 } = overrides;
  const isLarge = shards > 1 && datacenters === 1 && random.chance(0.15);
  const nodes = overrides.nodes ?? (isLarge ? random.pick([5, 6, 7, 9]) : datacenters * perDatacenter);
  const n = Math.min(Math.floor(nodes / datacenters), random.pick([1, 2, 3, 3, 3, 3, 3, 3, 4, 5, 5, 5]));
  const { faults, changesRing = random.chance(0.2), operations = 80 } = overrides;
  const { lull: _, ...drawn } = drawSettings(random, { nodes, faults, changesRing });
  return {
    ...{ ...drawn, n, ...drawQuorums(random, n), consistent: true, workloads: [], drills: [], replacesDisks: false },
    ...{ clients: 16, causalClients: 0, operationsPerSecond: 8, calmEndMs: 500, chaosEndMs: operations * 125 },
    ...(shards > 1 && { shards }),
    faults: faults ?? [...drawn.faults, 'low-space'],
    // Extreme engine settings make a seed several times slower.
    ...(random.chance(0.9) && {
      engine: { memtableSizeBytes: 32 * 1024, blockCacheSizeBytes: 64 * 1024 },
      extremes: [],
    }),
    ...{ gossipIntervalMs: 1000, meanBetweenFaultsMs: random.pick([500, 1000, 1500]) },
    ...{ antiEntropyIntervalMs: 20_000, deleteGraceMs: undefined, disksLostMax: n === 5 ? 2 : 1 },
    ...(datacenters > 1 && { datacenters, distanceMs: 40, areSparesApart: random.chance(SPARES_APART) }),
    ...(random.chance(0.5) && { tinySteps: true }),
  };
}

/** Short runs with the default quorums, in which faults come often. Some slots have more owners than deciders. */
function drawDecisions(random: RandomStream, overrides: SettingsOverrides): Settings {
  const { datacenters = 1, operations = 300 } = overrides;
  const nodes = overrides.nodes ?? datacenters * (datacenters > 1 ? 3 : random.pick([3, 5]));
  const { lull: _, ...drawn } = drawSettings(random, { ...overrides, decisions: false, nodes, operations });
  const n = nodes / datacenters >= 5 && random.chance(0.15) ? 5 : 3;
  return {
    ...{ ...drawn, nodes, n, r: (n + 1) / 2, w: (n + 1) / 2, drills: [], replacesDisks: false },
    ...{ workloads: ['decisions', 'appends'], causalClients: 0, clients: 12, operationsPerSecond: 30 },
    ...{ calmEndMs: 500, chaosEndMs: (1000 * operations) / 30, meanBetweenFaultsMs: random.pick([400, 800, 1500]) },
    faults: [
      ...drawn.faults.filter((name) => name !== 'old-image'),
      ...(datacenters > 1 && !overrides.faults ? [MOVE_HOME.name] : []),
    ],
    // Extreme engine settings make a seed several times slower.
    ...(random.chance(0.9) && {
      engine: { memtableSizeBytes: 64 * 1024, blockCacheSizeBytes: 64 * 1024 },
      extremes: [],
    }),
    ...(random.chance(0.3) && { tinySteps: true }),
    // A quorum across data centres refuses scripts and pops.
    ...(datacenters > 1 && random.chance(0.8) && { mode: 'sloppy' }),
  };
}

/** These faults change leaders and delay messages, but every client still gets its replies, and the clocks stay right. */
const REPLAY_FAULTS =
  'partition partition-one-way partition-pair slow-host connection-resets duplication reordering pause slow-disk'.split(
    ' ',
  );

/** Many requests in a short time, so that they conflict. Half of the seeds have no faults, and excuse nothing. */
function drawReplay(random: RandomStream, overrides: SettingsOverrides): Settings {
  const { nodes = 3, shards = 16, operations = 120, faults = random.chance(0.5) ? REPLAY_FAULTS : [] } = overrides;
  const operationsPerSecond = faults.length > 0 ? 15 : 30;
  return {
    ...drawConsistent(random, { nodes, shards, faults, changesRing: false }),
    ...{ replay: true, operationsPerSecond, chaosEndMs: (1000 * operations) / operationsPerSecond, timeoutMs: 2000 },
  };
}

/** Every node owns every key, and the quorums overlap, so each key's only client is promised the replies of one store. */
function drawOwnKeys(random: RandomStream, overrides: SettingsOverrides): Settings {
  const { faults = ['outage'], operations = 30 } = overrides;
  const { lull: _, ...drawn } = drawSettings(random, { nodes: 3, faults, changesRing: false });
  return {
    ...{ ...drawn, n: 3, r: 2, w: 2, replay: true, workloads: ['own-keys'], drills: [], replacesDisks: false },
    ...{ clients: 6, causalClients: 0, operationsPerSecond: 2, calmEndMs: 1000, chaosEndMs: operations * 500 },
    ...{ engine: { memtableSizeBytes: random.pick([64, 1024]) * 1024 }, extremes: [] },
    ...{ timeoutMs: 2000, gossipIntervalMs: 1000, meanBetweenFaultsMs: random.pick([100, 500, 2000]) },
  };
}

/** Seeds in which a data centre may be added. */
const SPARES_APART = 0.4;

/** As many copies as there are nodes in the smallest data centre, or fewer. */
function apart(settings: Settings, datacenters: number, random: RandomStream): Settings {
  const perDatacenter = random.pick([1, 2, 3, 3]);
  const n = Math.min(perDatacenter, settings.n);
  const { r, w, mode } = drawQuorums(random, n);
  const nodes = datacenters * perDatacenter;
  return {
    ...settings,
    nodes,
    n,
    r,
    w,
    mode,
    datacenters,
    distanceMs: 40,
    areSparesApart: random.chance(SPARES_APART),
  };
}

/** Deletes are forgotten while faults go on. That takes some time without any in the middle. */
function forgetful(settings: Settings, random: RandomStream): Settings {
  const chaosEndMs = settings.chaosEndMs * 1.5;
  return {
    ...settings,
    chaosEndMs,
    lull: [chaosEndMs * 0.3, chaosEndMs * 0.75],
    antiEntropyIntervalMs: 2000,
    deleteGraceMs: random.pick([2000, 3000]),
    workloads: [...new Set([...settings.workloads, 'deletions'])],
  };
}

/** R and W overlap in half of the seeds; in the others they are what they are. */
function drawQuorums(random: RandomStream, n: number): Pick<Settings, 'r' | 'w' | 'mode'> {
  const mode = random.chance(0.3) ? 'strict' : 'sloppy';
  const majority = Math.floor(n / 2) + 1;
  if (random.chance(0.6)) return { r: majority, w: majority, mode };
  return { r: 1 + random.below(n), w: 1 + random.below(n), mode };
}

function drawEngine(
  random: RandomStream,
  knob: <T>(name: string, usual: T, extreme: readonly T[]) => T,
): Settings['engine'] {
  const engine: Record<string, number | string> = {
    memtableSizeBytes: random.pick([16 * 1024, 64 * 1024]),
    blockCacheSizeBytes: 256 * 1024,
  };
  for (const [name, extremes] of ENGINE_KNOBS) {
    const value = knob<number | string | undefined>(name, undefined, extremes);
    if (value !== undefined) engine[name] = value;
  }
  return engine as Settings['engine'];
}

/** Registers are always there; the others with this probability. */
const WORKLOAD_CHANCES: readonly (readonly [string, number])[] = [
  ['versions', 0.8],
  ['counters', 0.8],
  ['expiry', 0.8],
  ['causal', 0.8],
  ['scan', 0.8],
  ['conditions', 0.4],
  ['cells', 0.4],
  ['latest', 0.4],
  ['handovers', 0.4],
  ['strict', 0.4],
  ['questions', 0.4],
  ['keyspaces', 0.4],
  ['databases', 0.4],
  ['flushes', 0.1],
];

/** Drawn last, so that older seeds stay what they were where these are not in them. */
const LATER_WORKLOADS: readonly (readonly [string, number])[] = [
  ['collections', 0.25],
  ['owned-collections', 0.25],
  ['mixed-collections', 0.25],
  ['pops', 0.1],
  ['swaps', 0.1],
  ['numbers', 0.1],
];

function drawWorkloads(random: RandomStream): readonly string[] {
  return ['registers', ...WORKLOAD_CHANCES.filter(([, chance]) => random.chance(chance)).map(([name]) => name)];
}
