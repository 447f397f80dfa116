/**
 * Which commands CLIENT PAUSE holds back. The rules are those of Redis, except that CLIENT UNPAUSE never waits.
 * Otherwise nobody could end a pause of all commands. A command that would be refused anyway is refused at once.
 */
import { unlessRefused } from '@kvd/redis';
import { isReadOnly } from '../database/command-traits.ts';
import type { CommandSpec, DatabaseServices } from '../database/database.ts';
import { isPublish } from '../database/messages/publish.ts';
import { flagsOf } from '../database/scripts/bodies.ts';
import { catalogOf } from '../database/scripts/libraries.ts';
import { digestOf, isFunctionCall, isScript } from '../database/scripts/shipping.ts';
import { some } from '../resources/packed-list.ts';
import type { PauseMode } from '../sessions/client-pause.ts';

type Known = Pick<DatabaseServices, 'commandTable' | 'scripts' | 'keyspaces'>;

export function isHeldBack(
  known: Known,
  mode: PauseMode,
  args: readonly Buffer[],
  queued: Iterable<readonly Buffer[]> = [],
): boolean {
  const { spec, name } = known.commandTable.resolve(args);
  if (spec === undefined || name === 'client|unpause') return false;
  if (mode === 'all' || known.commandTable.chain(args).some(([each, own]) => mayWrite(each.spec, own, known)))
    return true;
  return name === 'exec' && some(queued, (each) => isHeldBack(known, mode, each));
}

function mayWrite(spec: CommandSpec, args: readonly Buffer[], known: Known): boolean {
  if (!isScript(args)) return spec.flags.includes('write') || isPublish(spec);
  if (isReadOnly(spec)) return false;
  const given = args[1] as Buffer;
  if (isFunctionCall(args)) return !catalogOf(known.keyspaces()).find(given)?.flags.includes('no-writes');
  // If this node has not fetched the script's body yet, assume that the script writes.
  const body = spec.name === 'eval' ? given : known.scripts.get(digestOf(given))?.body;
  return body === undefined || unlessRefused(() => !flagsOf(body)?.includes('no-writes')) === true;
}
