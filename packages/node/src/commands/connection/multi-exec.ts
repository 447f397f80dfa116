/**
 * MULTI, EXEC and DISCARD. The database runs the commands on keys as one transaction. The other commands then run at
 * the entry node.
 */
import { type Command, failure, isArray, NO_ARRAY, notAvailable, OK, type RespValue, spells } from '@kvd/redis';
import { isConsistent } from '../../cluster/databases/database-layout.ts';
import { isReadOnly, keysOf, runsOnKeys } from '../../database/command-traits.ts';
import {
  type Call,
  type CommandSpec,
  type CommandTable,
  type DatabaseServices,
  derivedCall,
  kindOf,
  type Queued,
} from '../../database/database.ts';
import { isPublish } from '../../database/messages/publish.ts';
import { callOfStep, cannotHaveId, namedRequest, whyNoIdsYet } from '../../database/request-ids.ts';
import { whyNotPermitted } from '../../database/rights/authorization.ts';
import { run } from '../../database/run-command.ts';
import { isScript } from '../../database/scripts/shipping.ts';
import { rankOfExec } from '../../database/write-ranks.ts';
import { COMMAND, PackedList } from '../../resources/packed-list.ts';
import type { QueuedCommands } from '../../sessions/queued.ts';
import type { WatchedKey } from '../../sessions/watched-key.ts';
import { ORDERED_KEYS_MAX } from '../../settings/client-limits.ts';
import { usesTwoDatabases } from '../keys/move.ts';
import { commandBehindOptions } from './prefixes.ts';
import { earlyCommands, keylessProblem, orderProblem } from './transaction-order.ts';
import { transactional, WATCH_COMMANDS } from './watch-command.ts';

const CHANGED = NO_ARRAY;
const OTHER_DATABASE = failure('ERR kvd: a watched key is not in the database of the transaction');
const BROKEN = failure('EXECABORT Transaction discarded because of previous errors.');
const AFTER_NEW_RIGHTS = failure(
  'ERR kvd: a transaction cannot use keys after a login or a change of its own user; send that before MULTI or after EXEC',
);

/**
 * Stands for the transaction of a `KVD.WITH … MULTI` until MULTI runs. If the prefix is refused, it stays. The commands
 * that a client has sent behind it must not run one by one.
 */
export const NOT_BEGUN: QueuedCommands = Object.freeze({
  commands: new PackedList(COMMAND),
  bytes: 0,
  isBroken: true,
  changesRights: false,
  overrides: undefined,
});
const AFTER_REFUSED_MULTI = failure('ERR kvd: the MULTI before this command was refused; send DISCARD, or a new MULTI');

/** Whether the arguments of KVD.WITH end with the command MULTI, even if the options before it are invalid. */
export function isMultiWithOptions(table: CommandTable, args: Command): boolean {
  if (!spells(args.at(-1) as Buffer, 'multi')) return false;
  const command = commandBehindOptions(args);
  return command.length <= 1 || table.resolve(command).spec === undefined;
}

function multi({ session, overrides, request, reply }: Call): void {
  if (session.queued !== undefined && session.queued !== NOT_BEGUN)
    return reply(failure('ERR MULTI calls can not be nested'));
  const commands = new PackedList(COMMAND);
  const requestToken = request?.token;
  session.queued = { commands, bytes: 0, isBroken: false, changesRights: false, overrides, requestToken };
  reply(OK);
}

function discard({ session, reply }: Call): void {
  if (session.queued === undefined) return reply(failure('ERR DISCARD without MULTI'));
  session.forgetTransaction();
  reply(OK);
}

/**
 * Returns the error for a command that cannot be part of a transaction, or undefined. The error also makes EXEC fail.
 * Otherwise, after a refused SELECT for example, the other commands would write to the wrong database.
 */
export function whyNotInside(
  services: Call['services'],
  queued: QueuedCommands,
  spec: CommandSpec,
  args: readonly Buffer[],
): RespValue | undefined {
  if (queued === NOT_BEGUN) return AFTER_REFUSED_MULTI;
  const isAtLeader = (runsOnKeys(spec) || spec.usesAllKeys === true) && isConsistent(services);
  const hasKeys = isAtLeader || keysOf(spec, args).length > 0;
  // Refuse a command on keys, or a script, after a queued command that changes rights. EXEC runs the commands on keys
  // before all others, so they would still have the old rights.
  if (queued.changesRights && (hasKeys || isScript(args))) return AFTER_NEW_RIGHTS;
  const isElsewhere = hasKeys && !runsOnKeys(spec) && !isScript(args) && !usesTwoDatabases(args);
  if (isAtLeader || (!isElsewhere && !spec.outermost)) return undefined;
  const name = String(args[0]).toUpperCase();
  const advice =
    name === 'KVD.WITH' ? 'set its options with KVD.SESSION before MULTI' : 'send it before MULTI or after EXEC';
  return notAvailable(name, advice, 'in a transaction');
}

function queuedOf(args: readonly Buffer[], spec: CommandSpec): Queued {
  return { args, spec, keys: usesTwoDatabases(args) ? [] : keysOf(spec, args) };
}

/** A command of a long transaction. Its arguments stay encoded, and are decoded for each use. */
class PackedCommand implements Queued {
  readonly spec: CommandSpec;
  readonly #commandAt: (index: number) => Command;
  readonly #index: number;

  constructor(table: CommandTable, commandAt: (index: number) => Command, index: number) {
    this.#commandAt = commandAt;
    this.#index = index;
    this.spec = table.resolve(this.args).spec as CommandSpec;
  }

  get args(): readonly Buffer[] {
    return this.#commandAt(this.#index);
  }

  get keys(): readonly Buffer[] {
    return queuedOf(this.args, this.spec).keys;
  }
}

/** The spec for an EXEC of these commands. Its keys are their keys and the watched keys. */
export function execSpec(
  { commandTable, scheduler }: Pick<DatabaseServices, 'commandTable' | 'scheduler'>,
  transaction: QueuedCommands,
  watched: readonly WatchedKey[],
): CommandSpec {
  const { commands, isBroken, overrides, requestToken } = transaction;
  // Reading all commands of a very long transaction takes seconds, so call `keepAlive` regularly.
  const commandAt = (index: number): Command => {
    if (index % 256 === 0) scheduler.keepAlive();
    return commands.at(index) as Command;
  };
  const queued: readonly Queued[] =
    commands.packedBytes === 0
      ? Array.from(commands, (args) => queuedOf(args, commandTable.resolve(args).spec as CommandSpec))
      : Array.from({ length: commands.length }, (_, i) => new PackedCommand(commandTable, commandAt, i));
  const keys = watched.slice(0, ORDERED_KEYS_MAX + 1).map(({ key }) => key);
  for (const each of queued) for (const key of keys.length > ORDERED_KEYS_MAX ? [] : each.keys) keys.push(key);
  const isLong = keys.length > ORDERED_KEYS_MAX;
  const isPlain = !isBroken && watched.length === 0 && overrides === undefined;
  const mayShare = isPlain && !isLong && queued.every((each) => each.keys.length > 0);
  // If the transaction changes rights or subscriptions, its messages are published from this node. Those changes run at
  // this node, and they affect the messages that follow them.
  const publishesHere =
    transaction.changesRights === true || queued.some(({ spec }) => spec.name.endsWith('subscribe'));
  return {
    ...EXEC,
    ...(mayShare && queued.some(({ spec }) => !isReadOnly(spec)) && { queued: queued.map(({ args }) => args) }),
    findKeys: () => keys,
    rank: rankOfExec(queued),
    queuedNames: queued.map(({ spec }) => spec.fullName ?? spec.name),
    alone: isLong || queued.some(({ spec, args }) => spec.alone !== undefined || (keys.length === 0 && isScript(args))),
    handler: (call) => {
      const refusal = isBroken ? BROKEN : requestToken && whyNoId(call, queued);
      if (refusal !== undefined) return call.reply(refusal);
      const isNamed = requestToken !== undefined && !queued.every(({ spec }) => isReadOnly(spec));
      const request = isNamed ? namedRequest(requestToken, watched.length > 0 ? namesOf(queued) : commands) : undefined;
      exec(derivedCall(call, { overrides, request }), queued, watched, publishesHere);
    },
  };
}

/** A retry of a transaction with WATCH reads its keys again, so its commands may have other arguments. */
function namesOf(queued: readonly Queued[]): readonly Command[] {
  return queued.map(({ args }) => args.slice(0, 1));
}

/** Returns the error for a transaction with a request id, if a retry could repeat a part of it. */
function whyNoId(call: Call, queued: readonly Queued[]): RespValue | undefined {
  const hasWrite = queued.some(({ spec }) => spec.handler === undefined && !isReadOnly(spec));
  const apart = queued.find(
    ({ spec }) => spec.handler !== undefined && !isReadOnly(spec) && !spec.takesId && !(hasWrite && isPublish(spec)),
  );
  if (apart === undefined) return whyNoIdsYet(call);
  return cannotHaveId(`${apart.spec.name.toUpperCase()} does not run within the atomic write of a transaction`);
}

function exec(call: Call, queued: readonly Queued[], watched: readonly WatchedKey[], publishesHere: boolean): void {
  // A key whose WATCH has failed counts as changed, because a client may send EXEC without reading WATCH's error.
  if (watched.some(({ isSeen }) => !isSeen)) return call.reply(CHANGED);
  if (watched.some((key) => key.database !== call.services.database)) return call.reply(OTHER_DATABASE);
  const problem = orderProblem(queued, watched.length > 0) ?? keylessProblem(queued, isConsistent(call.services));
  if (problem !== undefined) return call.reply(problem);
  const early = earlyCommands(queued);
  if (early.length > 0) return execAfter(call, early, queued, publishesHere);
  kindOf(call.services).exec(call, { queued, watched, publishesHere }, (replies) =>
    replies === undefined ? call.reply(CHANGED) : callHere(call, queued, replies),
  );
}

/**
 * Runs the `early` commands on this node, and then the other `queued` commands as a transaction. If that transaction
 * fails as a whole, each of its commands gets the error as its reply.
 */
function execAfter(call: Call, early: readonly Queued[], queued: readonly Queued[], publishesHere: boolean): void {
  const replies = new Map<Queued, RespValue>();
  const execRest = (): void => {
    const rest = queued.filter((each) => !replies.has(each));
    const reply = (result: RespValue): void => {
      for (const [i, each] of rest.entries()) replies.set(each, isArray(result) ? (result[i] as RespValue) : result);
      callHere(call, queued, replies);
    };
    exec(derivedCall(call, { reply }), rest, [], publishesHere);
  };
  callHere(derivedCall(call, { reply: execRest }), early, replies);
}

/**
 * Runs the transaction's commands without keys on this node, one by one, after the commands with keys have run. Then
 * answers EXEC with all replies in their original order.
 */
function callHere(call: Call, queued: readonly Queued[], replies: Map<Queued, RespValue>): void {
  const { services } = call;
  // A queued UNWATCH gets OK without running. EXEC has already cleared its own watched keys, so UNWATCH would only
  // clear those of a later WATCH in the pipeline.
  for (const each of queued) if (each.spec.name === 'unwatch') replies.set(each, OK);
  const here = queued.filter((each) => !replies.has(each));
  let begun = 0;
  const goOn = (): void => {
    while (begun < here.length) {
      if (services.scheduler.isSpent) return services.scheduler.later(goOn);
      const next = here[begun++] as Queued;
      const { args } = next;
      // After a synchronous reply, the loop continues instead of `reply` calling `goOn`. Thousands of nested calls
      // would overflow the stack.
      let isWithinCall = true;
      const reply = (value: RespValue): void => {
        replies.set(next, value);
        if (!isWithinCall) goOn();
      };
      const denial = whyNotPermitted(services, call.session, args, 'multi');
      const own = derivedCall(callOfStep(call, `queued ${begun}`), { args, reply });
      if (denial === undefined) run(services.commandTable.resolve(args), own);
      else reply(denial);
      isWithinCall = false;
      if (!replies.has(next)) return;
    }
    call.reply(queued.map((each) => replies.get(each) as RespValue));
  };
  goOn();
}

const EXEC = transactional('exec', 1, ({ reply }) => reply(failure('ERR EXEC without MULTI')), {
  flags: ['noscript', 'loading', 'stale'],
});

export const TRANSACTION_COMMANDS: readonly CommandSpec[] = [
  transactional('multi', 1, multi),
  EXEC,
  transactional('discard', 1, discard),
  ...WATCH_COMMANDS,
];
