/** How each command of @kvd/redis travels through the cluster when it is sent alone. */
import { COUNTED_KEYS, countOfSketches, type DataCommand, setOf, union } from '@kvd/redis';
import { blockingRead } from '../../commands/blocking/blocking-reads.ts';
import { type Filter, filterAcrossSlots, sintercardAcrossSlots } from './across-slots/sets.ts';
import type { CommandSpec } from '../../database/command-spec.ts';
import { asOperation } from './as-operation.ts';
import { atCoordinator } from './at-coordinator.ts';
import { atEntry, lookUpAtEntry } from './at-entry.ts';
import { REMOVALS } from '../replica/commands/large-removals.ts';
import { delBySlot, existsBySlot, mgetBySlot, msetBySlot } from './across-slots/many-keys.ts';
import { jsonMgetBySlot, jsonMsetBySlot, msetexBySlot } from './across-slots/in-parts.ts';
import { allKeys, inOneSlotOr, overKeys } from './across-slots/over-keys.ts';
import { withStagedRenames } from './steps/staged-renames.ts';
import { withLargeRestores } from './steps/large-restores.ts';
import { container } from '../../commands/spec-builders.ts';
import { trimmingInSteps } from './steps/large-trims.ts';
import { withCopyToDatabase } from '../../commands/keys/copy.ts';

type Route = (spec: CommandSpec) => CommandSpec;

function withFields(fields: Partial<CommandSpec>): Route {
  return (spec) => ({ ...spec, ...fields });
}

function filtering(filter: Filter): Route {
  return withFields({ handler: inOneSlotOr(allKeys, (call) => filterAcrossSlots(call, allKeys(call.args), filter)) });
}

/** The commands that need more than the usual route of their kind. */
const SPECIAL: readonly (readonly [names: readonly string[], route: Route])[] = [
  [['incr', 'decr', 'incrby', 'decrby', 'incrbyfloat'], withFields({ repeatable: true })],
  [['mget'], withFields({ handler: mgetBySlot })],
  [['mset'], withFields({ handler: msetBySlot })],
  [['msetex'], msetexBySlot],
  [['json.mget'], jsonMgetBySlot],
  [['json.mset'], jsonMsetBySlot],
  [['del', 'unlink'], withFields({ handler: delBySlot, deletesKeys: true })],
  [['exists', 'touch'], withFields({ handler: existsBySlot })],
  [['pfcount'], withFields({ handler: overKeys('KVD.REGISTERS', countOfSketches) })],
  [['sunion'], withFields({ handler: overKeys('SMEMBERS', (sets) => setOf(union(sets))) })],
  [['sinter'], filtering({ isIntersection: true })],
  [['sdiff'], filtering({ isIntersection: false })],
  [['sintercard'], withFields({ handler: inOneSlotOr(COUNTED_KEYS.findKeys, sintercardAcrossSlots) })],
  [['copy'], withCopyToDatabase],
  [['rename'], withStagedRenames],
  [['restore'], withLargeRestores],
  [['xadd', 'xtrim'], trimmingInSteps],
  [['xread', 'xreadgroup'], blockingRead],
];

export function routed(command: DataCommand): CommandSpec {
  const spec = { ...usualRoute(command), ...(command.variant && { variant: usualRoute(command.variant) }) };
  return SPECIAL.find(([names]) => names.includes(spec.name))?.[1](spec) ?? spec;
}

function usualRoute(command: DataCommand): CommandSpec {
  const { name, subcommands, operation, read, lookup } = command;
  if (subcommands !== undefined) return container(name, subcommands.map(usualRoute));
  if (operation !== undefined) return asOperation(command, operation);
  if (read !== undefined) return atEntry(command, read);
  if (lookup !== undefined) return lookUpAtEntry(command, lookup);
  return atCoordinator({ ...command, removal: REMOVALS[name] });
}
