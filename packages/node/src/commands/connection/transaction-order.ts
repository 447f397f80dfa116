/**
 * Commands without keys, MOVE, and copies to another database are not part of a transaction's atomic write. They
 * run before or after it, and EXEC is refused if the result would differ from that of the queued order.
 */
import { failure, type RespValue, spells } from '@kvd/redis';
import { isCopyWithDatabase } from '../../database/argument-checks.ts';
import { isReadOnly, takesKeys } from '../../database/command-traits.ts';
import type { Queued } from '../../database/database.ts';
import { isFunctionCall, isScript } from '../../database/scripts/shipping.ts';
import { textOf } from '../../messaging/broker.ts';

const CHANGE_BEFORE_CALL = failure(
  'EXECABORT kvd: a transaction cannot change functions between two FCALLs, or before an FCALL while keys are watched; send FUNCTION before MULTI',
);
const WRITE_AFTER_COPY = failure(
  'EXECABORT kvd: COPY to another database runs after the rest of a transaction, so no later command may change its source; send COPY before MULTI',
);
const USE_AFTER_MOVE = failure(
  'EXECABORT kvd: MOVE runs after the rest of a transaction, so no later command may use its key; send MOVE before MULTI',
);
const MOVE_AFTER_WATCH = failure(
  'EXECABORT kvd: MOVE and COPY to another database run after the rest of a transaction, so WATCH cannot guard them; send them without WATCH',
);

const isAboutFunctions = ({ args }: Queued): boolean => spells(args[0] as Buffer, 'function');
const isCall = ({ args }: Queued): boolean => isFunctionCall(args);

/** The FUNCTION commands that must run first, because an FCALL depends on them. */
export function earlyCommands(queued: readonly Queued[]): readonly Queued[] {
  const before = queued.slice(0, queued.findLastIndex(isCall) + 1).filter(isAboutFunctions);
  return before.slice(0, before.findLastIndex(({ spec }) => spec.flags.includes('write')) + 1);
}

/** A command without keys runs after those with keys. Returns an error if one of the later ones would notice, or be noticed. */
export function keylessProblem(queued: readonly Queued[], isConsistent: boolean): RespValue | undefined {
  if (queued.every(({ spec }) => takesKeys(spec))) return undefined;
  let [hasWrite, hasScript, hasBody] = [false, false, false];
  for (const each of queued.toReversed()) {
    const { spec } = each;
    const name = spec.fullName ?? spec.name;
    // The leader of a consistent database runs the commands on all keys in their place.
    const readsKeys = spec.usesAllKeys ? !isConsistent : name.endsWith('keysinslot');
    if (hasWrite && (readsKeys || (name === 'config|set' && each.args.some(isAboutEvents))))
      return runsLater(name, 'a write');
    if ((hasScript && name === 'script|flush') || (hasBody && name === 'script|exists'))
      return runsLater(name, 'a script');
    const runsScript = spec.group === 'scripting' && isScript(each.args);
    hasWrite ||= runsScript ? !isReadOnly(spec) : spec.flags.includes('write') && takesKeys(spec);
    hasScript ||= runsScript && !isCall(each);
    hasBody ||= name === 'eval' || name === 'eval_ro';
  }
  return undefined;
}

const isAboutEvents = (arg: Buffer): boolean => spells(arg, 'notify-keyspace-events');

function runsLater(name: string, what: string): RespValue {
  const command = name.replace('|', ' ').toUpperCase();
  return failure(
    `EXECABORT kvd: ${command} runs after the rest of a transaction, so it cannot come before ${what}; send it before MULTI`,
  );
}

export function orderProblem(queued: readonly Queued[], isWatching: boolean): RespValue | undefined {
  const change = earlyCommands(queued).at(-1);
  if (change !== undefined && (isWatching || queued.findIndex(isCall) < queued.indexOf(change)))
    return CHANGE_BEFORE_CALL;
  const sources = new Set<string>();
  let moved: Set<string> | undefined;
  for (const { args, spec, keys } of queued) {
    if (spec.name === 'move') (moved ??= new Set()).add(textOf(args[1] as Buffer));
    else if (isCopyWithDatabase(args)) sources.add(textOf(args[1] as Buffer));
    else if (moved !== undefined && mayUse({ args, spec, keys }, moved)) return USE_AFTER_MOVE;
    if (isWatching && (moved !== undefined || sources.size > 0)) return MOVE_AFTER_WATCH;
    if (sources.size === 0 || isReadOnly(spec)) continue;
    if (isScript(args) || spec.name === 'flushdb' || keys.some((key) => sources.has(textOf(key))))
      return WRITE_AFTER_COPY;
  }
  return undefined;
}

/** Scripts, and commands on the whole database such as DBSIZE, may use any key. */
function mayUse({ args, spec, keys }: Queued, names: ReadonlySet<string>): boolean {
  return isScript(args) || (keys.length === 0 ? spec.usesAllKeys === true : keys.some((key) => names.has(textOf(key))));
}
