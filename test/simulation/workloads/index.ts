/**
 * All kinds of work, and the operations that a seed draws of them.
 *
 * To plug in another kind, add a row to one of the lists, or a list.
 */
import { DECISION_KINDS } from './decisions.ts';
import type { RandomStream } from '../world/random.ts';
import { SETUP } from '../replay/commands.ts';
import type { Operation } from '../schedule.ts';
import type { Settings } from '../swarm.ts';
import { APPEND_KINDS } from './appends.ts';
import { BLOCKED_CLIENT_KINDS } from './blocked-clients.ts';
import { CAUSAL_KINDS } from './causal.ts';
import { CELL_KINDS } from './cells.ts';
import { NUMBER_KINDS, POP_KINDS, SCRIPT_QUEUE_KINDS, SWAP_KINDS } from './claims.ts';
import { COLLECTION_KINDS, MIXED_COLLECTION_KINDS } from './collections.ts';
import { CONDITION_KINDS } from './conditions.ts';
import { CONSISTENT_KINDS } from './consistent.ts';
import { REPLAY_KINDS } from './replay.ts';
import { COUNTER_KINDS } from './counters.ts';
import { DATABASE_KINDS, FLUSH_KINDS } from './databases.ts';
import { DELETION_KINDS } from './deletions.ts';
import { EXPIRY_KINDS } from './expiry.ts';
import { HANDOVER_KINDS } from './handovers.ts';
import { KEYSPACE_KINDS } from './keyspaces.ts';
import type { WorkloadKind } from './kind.ts';
import { LATEST_KINDS, LATEST_PREPARATION } from './latest.ts';
import { DrawnNames } from './names.ts';
import { OWNED_COLLECTION_KINDS, OWNED_KINDS } from './owned.ts';
import { OWN_KEYS_KINDS } from './own-keys.ts';
import { PIPELINE_KINDS } from './pipelines.ts';
import { QUESTION_KINDS } from './questions.ts';
import { REGISTER_KINDS } from './registers.ts';
import { REQUEST_ID_KINDS } from './request-ids.ts';
import { SCAN_KINDS } from './scan.ts';
import { SCRIPT_KINDS } from './scripts.ts';
import { STREAM_KINDS } from './streams.ts';
import { STRICT_KINDS } from './strict.ts';
import { VERSION_KINDS } from './versions.ts';

export const WORKLOADS: Readonly<Record<string, readonly WorkloadKind[]>> = {
  registers: REGISTER_KINDS,
  versions: VERSION_KINDS,
  counters: COUNTER_KINDS,
  expiry: EXPIRY_KINDS,
  causal: CAUSAL_KINDS,
  scan: SCAN_KINDS,
  conditions: CONDITION_KINDS,
  cells: CELL_KINDS,
  appends: APPEND_KINDS,
  decisions: DECISION_KINDS,
  'request-ids': REQUEST_ID_KINDS,
  latest: LATEST_KINDS,
  handovers: HANDOVER_KINDS,
  owned: OWNED_KINDS,
  'own-keys': OWN_KEYS_KINDS,
  strict: STRICT_KINDS,
  questions: QUESTION_KINDS,
  keyspaces: KEYSPACE_KINDS,
  databases: DATABASE_KINDS,
  flushes: FLUSH_KINDS,
  deletions: DELETION_KINDS,
  collections: COLLECTION_KINDS,
  pops: POP_KINDS,
  swaps: SWAP_KINDS,
  numbers: NUMBER_KINDS,
  scripts: SCRIPT_KINDS,
  'script-queues': SCRIPT_QUEUE_KINDS,
  'blocked-clients': BLOCKED_CLIENT_KINDS,
  streams: STREAM_KINDS,
  pipelines: PIPELINE_KINDS,
  'owned-collections': OWNED_COLLECTION_KINDS,
  'mixed-collections': MIXED_COLLECTION_KINDS,
};

/** What must have been done, and be known to all members, before the work of that name begins. */
export const PREPARATIONS: Readonly<Record<string, readonly (readonly string[])[]>> = {
  latest: [LATEST_PREPARATION],
  'own-keys': SETUP,
};

const KINDS = new Map(
  [...Object.values(WORKLOADS), CONSISTENT_KINDS, REPLAY_KINDS].flat().map((kind) => [kind.name, kind]),
);

export function workloadKind(name: string): WorkloadKind {
  const kind = KINDS.get(name);
  if (kind === undefined) throw new Error(`no kind of work is called ${name}`);
  return kind;
}

/** Each client does the seed's mix, at times of its own. */
export function drawOperations(random: RandomStream, settings: Settings): Operation[] {
  const ofConsistent = settings.replay ? REPLAY_KINDS : CONSISTENT_KINDS;
  const kinds = settings.consistent ? ofConsistent : settings.workloads.flatMap((name) => WORKLOADS[name] ?? []);
  const names = new DrawnNames(random, settings);
  const operations: Operation[] = [];
  const meanMs = (1000 * settings.clients) / settings.operationsPerSecond;
  for (let client = 0; client < settings.clients; client++) {
    for (let atMs = random.exponential(meanMs); atMs < settings.chaosEndMs; atMs += random.exponential(meanMs)) {
      const kind = drawKind(random, kinds);
      operations.push({
        id: operations.length,
        atMs: Math.round(atMs),
        client,
        kind: kind.name,
        place: random.fraction(),
        moves: random.chance(0.1),
        parameters: kind.draw({ random, settings, client, names }),
      });
    }
  }
  return operations.sort((left, right) => left.atMs - right.atMs || left.id - right.id);
}

function drawKind(random: RandomStream, kinds: readonly WorkloadKind[]): WorkloadKind {
  let drawn = random.fraction() * kinds.reduce((sum, { weight }) => sum + weight, 0);
  return kinds.find(({ weight }) => (drawn -= weight) < 0) ?? (kinds[0] as WorkloadKind);
}
