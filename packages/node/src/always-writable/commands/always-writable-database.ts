/** An always-writable database, as commands see it. It chooses how each command travels through the cluster. */
import { COUNTED_KEYS, countOfSketches, setOf, union } from '@kvd/redis';
import { SLOT_COUNT } from '@kvd/ring';
import { addressIn, layoutOf } from '../../cluster/databases/database-layout.ts';
import { slotsOwnedBy } from '../../database/collaborators.ts';
import { isReadOnly } from '../../database/command-traits.ts';
import type {
  Call,
  CommandSpec,
  Copies,
  Database,
  Handler,
  KeyCounts,
  KeyTransaction,
  PipelinedCall,
  WantedCopies,
} from '../../database/database.ts';
import { mayLead } from '../../database/pipeline.ts';
import type { Entry } from '../driver/entry.ts';
import { jsonMgetBySlot, jsonMsetBySlot, msetexBySlot } from './across-slots/in-parts.ts';
import { delBySlot, existsBySlot, mgetBySlot, msetBySlot } from './across-slots/many-keys.ts';
import { allKeys, inOneSlotOr, overKeys } from './across-slots/over-keys.ts';
import { type Filter, filterAcrossSlots, sintercardAcrossSlots } from './across-slots/sets.ts';
import { asOperation } from './as-operation.ts';
import { atCoordinator, type OnReplies, runThere } from './at-coordinator.ts';
import { atEntry, lookUpAtEntry } from './at-entry.ts';
import { BlockedCommand } from './blocked-command.ts';
import { type ClusterAccess, clusterOf } from './cluster-access.ts';
import { execInSlot } from './exec.ts';
import { explain } from './explain.ts';
import { entryOf } from './key-requests.ts';
import { LOAD_ROUTES } from './keys/load.ts';
import { countConflicts, keysInSlot, loadingMarkers, refusalOfConflicts, SCAN_ROUTES } from './keys/scan.ts';
import { VERSION_ROUTES } from './keys/versions.ts';
import { asDecision, runNamed } from './named-requests.ts';
import { sendPipeline } from './pipelined-requests.ts';
import { evaluating } from './scripts.ts';
import { withLargeRestores } from './steps/large-restores.ts';
import { trimmingInSteps } from './steps/large-trims.ts';
import { withStagedRenames } from './steps/staged-renames.ts';
import { watchKeys } from './watch.ts';

/** Builds a command's handler from `usual`, the default handler for that kind of command. */
type Route = (usual: Handler, spec: CommandSpec) => Handler;

function filtering(filter: Filter): Handler {
  return inOneSlotOr(allKeys, (call) => filterAcrossSlots(call, allKeys(call.args), filter));
}

/** The handlers of the commands that do not use a default handler, by full command name. */
const OWN_HANDLERS: Readonly<Record<string, (call: Call, spec: CommandSpec) => void>> = {
  ...SCAN_ROUTES,
  ...VERSION_ROUTES,
  ...LOAD_ROUTES,
  ...{
    mget: mgetBySlot,
    mset: msetBySlot,
    del: delBySlot,
    unlink: delBySlot,
    exists: existsBySlot,
    touch: existsBySlot,
  },
  pfcount: overKeys('KVD.REGISTERS', countOfSketches),
  sunion: overKeys('SMEMBERS', (sets) => setOf(union(sets))),
  sinter: filtering({ isIntersection: true }),
  sdiff: filtering({ isIntersection: false }),
  sintercard: inOneSlotOr(COUNTED_KEYS.findKeys, sintercardAcrossSlots),
  'kvd.explain': explain,
};

/** The commands that bypass their default handler if they have keys of several slots, or are very large. */
const DETOURS: Readonly<Record<string, Route>> = {
  msetex: msetexBySlot,
  'json.mget': jsonMgetBySlot,
  'json.mset': jsonMsetBySlot,
  rename: withStagedRenames,
  restore: withLargeRestores,
  xadd: trimmingInSteps,
  xtrim: trimmingInSteps,
};

const HANDLERS = new Map<CommandSpec, (call: Call, spec: CommandSpec) => void>();

function addHandler(spec: CommandSpec): (call: Call, spec: CommandSpec) => void {
  const { name, fullName = name } = spec;
  const handler = OWN_HANDLERS[fullName] ?? DETOURS[fullName]?.(usualRoute(spec), spec) ?? usualRoute(spec);
  HANDLERS.set(spec, handler);
  return handler;
}

function usualRoute(spec: CommandSpec): Handler {
  const { operation, read, lookup, group } = spec;
  if (group === 'scripting') return evaluating(isReadOnly(spec));
  if (operation !== undefined) return asOperation(spec, operation);
  if (read !== undefined) return atEntry(spec, read);
  return lookup === undefined ? atCoordinator(spec) : lookUpAtEntry(spec, lookup);
}

export class AlwaysWritableDatabase implements Database {
  readonly shards = [];
  readonly status = undefined;
  readonly watch = watchKeys;
  readonly exec = execInSlot;
  readonly keysInSlot = keysInSlot;
  readonly loadingMarkers = loadingMarkers;
  readonly conflicts = {
    held: (): number => this.entry.conflictsHeld(),
    count: countConflicts,
    refusal: refusalOfConflicts,
  };
  readonly entry: Entry;
  readonly cluster: ClusterAccess;

  constructor(cluster: ClusterAccess, entry: Entry) {
    this.cluster = cluster;
    this.entry = entry;
  }

  run(call: Call, spec: CommandSpec): void {
    if (call.request !== undefined) return runNamed(call, spec, HANDLERS.get(spec) ?? addHandler(spec));
    const wait = spec.mayBlock?.(call.args) ? spec.waitOf?.(call.args, call.services) : undefined;
    if (wait === undefined) (HANDLERS.get(spec) ?? addHandler(spec))(call, spec);
    else new BlockedCommand(call, wait).start();
  }

  runPipeline(first: PipelinedCall): boolean {
    return first.next !== undefined && mayLead(first) && sendPipeline(first);
  }

  transact(call: Call, { commands, key, isReadOnly, ifVersion }: KeyTransaction, done: OnReplies): void {
    const watched = ifVersion === undefined ? [] : [{ address: addressIn(call.services, key), context: ifVersion }];
    const own = call.request === undefined || isReadOnly ? call : asDecision(call, key);
    runThere(own, { commands, keys: [key], isReadOnly, watched }, done);
  }

  /** Waits until replicas have stored the connection's last write, and sends the write to owners that lack it. */
  awaitCopies(call: Call, wanted: WantedCopies, done: (copies: Copies) => void): void {
    const { flushed, last } = call.session.writes;
    if (flushed !== undefined) return done({ nodes: flushed, here: true });
    if (last === undefined) return done(reachableCopies(call));
    const services = call.services.inDatabase(last.database);
    // If the database was flushed since the write, no node holds the write or ever will.
    if (last.generation === services.generation()) entryOf(services).countCopies({ ...last, ...wanted }, done);
    else done({ nodes: 0, here: false });
  }

  keysHeld(): ReturnType<Database['keysHeld']> {
    return this.entry.keysHeld();
  }

  /**
   * Estimates the number of keys in the whole database from this node's count. Assumes that keys are spread evenly over
   * the slots, unless the database has only one slot.
   */
  estimatedKeys(): KeyCounts {
    const [{ keys, expiring }, slots] = [this.keysHeld(), slotsOwnedBy(this.cluster.ring(), this.cluster.config.id)];
    if (layoutOf(this.cluster.generation()).name !== 'spread') return { keys, expiring };
    const ofAll = (count: number): number => (slots === 0 ? 0 : Math.round((count * SLOT_COUNT) / slots));
    return { keys: ofAll(keys), expiring: ofAll(expiring) };
  }
}

/**
 * Returns the number of replicas that WAIT reports to a connection that has written nothing. As in Redis, all reachable
 * replicas count. Cluster clients send WAIT to every node and take the smallest reply, so a 0 here would hide the reply
 * of the node that took the write.
 */
function reachableCopies({ services, session }: Call): Copies {
  const { members } = services.ring().near(services.config.id);
  const reachable = members.filter(({ id }) => clusterOf(services).reachable(id)).length;
  const consistency = session.consistency(services);
  return { nodes: Math.min(reachable, typeof consistency === 'string' ? 1 : consistency.n), here: true };
}
