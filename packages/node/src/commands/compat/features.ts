/** The features that are refused while an older node is a member, because it would mishandle their requests or data. */
import {
  errorOf,
  optionName,
  readTrimOptions,
  readValueOptions,
  TooMuch,
  TYPE,
  unlessRefused,
  failure,
  readsLastEntry,
  Refused,
  type RespValue,
} from '@kvd/redis';
import type { Feature } from '../../peers/member-versions.ts';
import type { NodeServices } from '../../database/cluster-services.ts';
import { resolve } from '../../database/command-table.ts';

export const FEATURES = {
  scripts: { name: 'scripts', version: 4 },
  functions: { name: 'functions', version: 5 },
  fieldAccess: { name: 'HGETEX, HSETEX and HGETDEL', version: 5 },
  comparisons: { name: 'SET with IFEQ, and DELIFEQ', version: 5 },
  copyToDatabase: { name: 'COPY to another database', version: 5 },
  move: { name: 'MOVE', version: 6 },
  manyArguments: { name: 'commands with more than 262144 arguments', version: 6 },
  bulkLoads: { name: 'bulk loads', version: 6 },
  safeReplacements: { name: 'replacements of large keys and siblings', version: 7 },
  json: { name: 'JSON documents', version: 7 },
  redis8: { name: 'the commands and options of Redis 8.2 and later', version: 7 },
  tracking: { name: 'client-side caching', version: 5 },
  notifications: { name: 'keyspace notifications', version: 5 },
  streams: { name: 'streams', version: 4 },
  lastEntry: { name: 'XREAD with the ID +', version: 5 },
  singleSlot: { name: 'single-slot databases', version: 4 },
  consistent: { name: 'consistent databases', version: 5 },
  shards: { name: 'consistent databases with several shards', version: 6 },
  sizeLimits: { name: 'size limits and eviction', version: 6 },
  lastingThrottle: { name: 'a throttle outside a ring change', version: 5 },
  transferPace: { name: 'a fast pace of transfers', version: 8 },
  databaseRights: { name: 'users that are limited to some databases', version: 5 },
} as const satisfies Record<string, Feature>;

const LATEST_FEATURE = Math.max(...Object.values(FEATURES).map(({ version }) => version));

type Services = Pick<NodeServices, 'versions'>;

/** Throws Refused unless every member knows the feature. */
export function requireFeature({ versions }: Services, feature: Feature): void {
  const refusal = versions.refusalOf(feature);
  if (refusal !== undefined) throw new Refused(refusal);
}

/** The error for a command on keys that some member could not coordinate or store. */
export function featureProblem({ versions }: Services, args: readonly Buffer[]): RespValue | undefined {
  const feature = versions.lowest < LATEST_FEATURE ? featureOf(args) : undefined;
  const refusal = feature && versions.refusalOf(feature);
  return refusal === undefined ? undefined : failure(refusal);
}

/** An older entry node passes any RESTORE on, so the node that runs it checks again. Throws TooMuch. */
export function checkRestoredType(services: Services, args: readonly Buffer[]): void {
  const problem = featureProblem(services, args);
  if (problem !== undefined) throw new TooMuch(errorOf(problem) as string);
}

function isOfRedis8(name: string, args: readonly Buffer[]): boolean {
  if (name === 'set') return (readValueOptions(args, 'SET')?.comparison?.option ?? 'IFEQ') !== 'IFEQ';
  if (name === 'bitop') return ['DIFF', 'DIFF1', 'ANDOR', 'ONE'].includes(optionName(args[1]));
  if (name === 'xadd' || name === 'xtrim')
    return unlessRefused(() => readTrimOptions(args, () => {}).policy) !== undefined;
  return ['delex', 'digest', 'msetex', 'xdelex', 'xackdel'].includes(name);
}

function featureOf(args: readonly Buffer[]): Feature | undefined {
  const { spec, name } = resolve(args);
  if (spec?.group === 'json' || (name === 'restore' && args[3]?.[0] === TYPE.module)) return FEATURES.json;
  if (isOfRedis8(name, args)) return FEATURES.redis8;
  if (name === 'hgetex' || name === 'hsetex' || name === 'hgetdel') return FEATURES.fieldAccess;
  if (name === 'delifeq' || (name === 'set' && spec?.appliesTo !== undefined)) return FEATURES.comparisons;
  const group = spec?.group;
  if (group === 'scripting') return FEATURES.scripts;
  if (group !== 'stream') return undefined;
  return readsLastEntry(args) ? FEATURES.lastEntry : FEATURES.streams;
}
