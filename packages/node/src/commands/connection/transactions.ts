/** MULTI EXEC DISCARD: commands on keys of one slot, run at its coordinator as one, and written as one. */
import {
  type Command,
  errorOf,
  failure,
  isArray,
  NO_ARRAY,
  notAvailable,
  NOTHING,
  OK,
  type RespValue,
} from '@kvd/redis';
import { compactCommands, compactSeenKeys } from '@kvd/replication/internal';
import { type Parts, partsOf } from '../../always-writable/commands/across-slots/per-slot-parts.ts';
import { scatter } from '../../always-writable/commands/across-slots/scatter.ts';
import { argumentProblem, runThere } from '../../always-writable/commands/at-coordinator.ts';
import { keyProblem } from '../../always-writable/commands/key-requests.ts';
import { commonSlot, isConsistent, onlySlotOf, slotIn } from '../../cluster/keyspaces/database-layout.ts';
import { runAtLeader } from '../../consistent/commands/requests.ts';
import { type Call, type CommandSpec, derivedCall, isReadOnly, keysOf } from '../../database/command-spec.ts';
import { resolve, run } from '../../database/command-table.ts';
import { isPublish } from '../../database/messages/publish.ts';
import { CROSS_SLOT } from '../../database/reply-errors.ts';
import { whyNotPermitted } from '../../database/rights/authorization.ts';
import { isScript } from '../../database/scripts/shipping.ts';
import { COMMAND, PackedList } from '../../resources/packed-list.ts';
import type { QueuedCommands } from '../../sessions/queued.ts';
import type { WatchedKey } from '../../sessions/watched-key.ts';
import { ORDERED_KEYS_MAX } from '../../settings/client-limits.ts';
import { usesTwoDatabases } from '../keys/move.ts';
import { earlyCommands, orderProblem, type Queued } from './transaction-order.ts';
import { isAnyGone, seenKeys, transactional, WATCH_COMMANDS, watchedProblem } from './watch.ts';

const CHANGED = NO_ARRAY;
const OTHER_DATABASE = failure('ERR kvd: a watched key is not in the database of the transaction');
const BROKEN = failure('EXECABORT Transaction discarded because of previous errors.');
const AFTER_NEW_RIGHTS = failure(
  'ERR kvd: a transaction cannot use keys after a login or a change of its own user; send that before MULTI or after EXEC',
);

function multi({ session, overrides, reply }: Call): void {
  if (session.queued !== undefined) return reply(failure('ERR MULTI calls can not be nested'));
  session.queued = { commands: new PackedList(COMMAND), bytes: 0, isBroken: false, changesRights: false, overrides };
  reply(OK);
}

function discard({ session, reply }: Call): void {
  if (session.queued === undefined) return reply(failure('ERR DISCARD without MULTI'));
  session.forgetTransaction();
  reply(OK);
}

/**
 * Why the command cannot be part of a transaction. The error is sent before EXEC, which then does nothing: after a
 * refused SELECT, the other commands would write to the wrong database.
 */
export function whyNotInside(
  services: Call['services'],
  queued: QueuedCommands,
  spec: CommandSpec,
  args: readonly Buffer[],
): RespValue | undefined {
  const isAtLeader = spec.paged !== undefined && isConsistent(services);
  const hasKeys = isAtLeader || keysOf(spec, args).length > 0;
  // Commands on keys run before all others, so they would still have the old rights.
  if (queued.changesRights && (hasKeys || isScript(args))) return AFTER_NEW_RIGHTS;
  const isElsewhere = hasKeys && spec.run === undefined && !isScript(args) && !usesTwoDatabases(args);
  if (isAtLeader || (!isElsewhere && !spec.outermost)) return undefined;
  const name = String(args[0]).toUpperCase();
  const advice =
    name === 'KVD.WITH' ? 'set its options with KVD.SESSION before MULTI' : 'send it before MULTI or after EXEC';
  return notAvailable(name, advice, 'in a transaction');
}

function queuedOf(args: readonly Buffer[], spec = resolve(args).spec as CommandSpec): Queued {
  return { args, spec, keys: usesTwoDatabases(args) ? [] : keysOf(spec, args) };
}

/** A command of a long transaction. Its arguments stay encoded, and are decoded for each use. */
class PackedCommand implements Queued {
  readonly spec: CommandSpec;
  readonly #commandAt: (index: number) => Command;
  readonly #index: number;

  constructor(commandAt: (index: number) => Command, index: number) {
    this.#commandAt = commandAt;
    this.#index = index;
    this.spec = resolve(this.args).spec as CommandSpec;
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
  transaction: QueuedCommands,
  watched: readonly WatchedKey[],
  keepAlive: () => void,
): CommandSpec {
  const { commands, isBroken, overrides } = transaction;
  // The passes over a very long transaction take seconds.
  const commandAt = (index: number): Command => {
    if (index % 256 === 0) keepAlive();
    return commands.at(index) as Command;
  };
  const queued: readonly Queued[] =
    commands.packedBytes === 0
      ? Array.from(commands, (args) => queuedOf(args))
      : Array.from({ length: commands.length }, (_, i) => new PackedCommand(commandAt, i));
  const keys = watched.slice(0, ORDERED_KEYS_MAX + 1).map(({ key }) => key);
  for (const each of queued) for (const key of keys.length > ORDERED_KEYS_MAX ? [] : each.keys) keys.push(key);
  const isLong = keys.length > ORDERED_KEYS_MAX;
  const isPlain = !isBroken && watched.length === 0 && overrides === undefined;
  const mayShare = isPlain && !isLong && queued.every((each) => each.keys.length > 0);
  // Changes of rights and subscriptions run at this node, and later messages depend on them.
  const publishesHere =
    transaction.changesRights === true || queued.some(({ spec }) => spec.name.endsWith('subscribe'));
  return {
    ...EXEC,
    ...(mayShare && queued.some(({ spec }) => !isReadOnly(spec)) && { queued: queued.map(({ args }) => args) }),
    findKeys: () => keys,
    queuedNames: queued.map(({ spec }) => spec.fullName ?? spec.name),
    alone: isLong || queued.some(({ spec, args }) => spec.alone !== undefined || (keys.length === 0 && isScript(args))),
    handler: (call) =>
      isBroken ? call.reply(BROKEN) : exec(derivedCall(call, { overrides }), queued, watched, publishesHere),
  };
}

function exec(call: Call, queued: readonly Queued[], watched: readonly WatchedKey[], publishesHere: boolean): void {
  // A client may send EXEC without reading the error of its WATCH.
  if (watched.some(({ isSeen }) => !isSeen)) return call.reply(CHANGED);
  if (watched.some((key) => key.database !== call.services.database)) return call.reply(OTHER_DATABASE);
  const problem = orderProblem(queued, watched.length > 0);
  if (problem !== undefined) return call.reply(problem);
  const early = earlyCommands(queued);
  if (early.length > 0) return execAfter(call, early, queued, publishesHere);
  if (isConsistent(call.services)) return execAtLeader(call, queued, watched, publishesHere);
  const keyed = queued.filter((each) => each.keys.length > 0);
  // A script that declares no keys may use those of the transaction's slot.
  const there = queued.filter((each) => each.keys.length > 0 || isScript(each.args));
  if (isAnyGone(call, watched)) return call.reply(CHANGED);
  const keys = there.flatMap((each) => each.keys);
  const { services } = call;
  if (keys.length === 0 && watched[0] !== undefined) keys.push(watched[0].key);
  // In a single-slot database any key leads to the coordinator.
  if (keys.length === 0 && there.length > 0 && onlySlotOf(services.database, services.generation()) !== undefined)
    keys.push(NOTHING);
  if (keys.length === 0) return callHere(call, queued, new Map());
  const slot = slotIn(services, keys[0] as Buffer);
  const refusal = watchedProblem(call, watched, slot);
  if (refusal !== undefined) return call.reply(refusal);
  if (keys.some((key) => slotIn(services, key) !== slot)) {
    if (services.config.transactions === 'per-slot' && watched.length === 0) return execPerSlot(call, queued, keyed);
    const maySplit = watched.length === 0 && keyed.every((each) => partsIn(services, each) !== undefined);
    return call.reply(maySplit ? SEVERAL_SLOTS : CROSS_SLOT);
  }
  const seen = compactSeenKeys(seenKeys(call, watched, slot));
  const isRead = there.every(({ spec }) => isReadOnly(spec));
  const sent = isRead || publishesHere ? there : withMessages(call, queued, there);
  const commands = compactCommands(commandsOf(sent));
  // One key stands for all, which would fill the heap while the request waits.
  const key = keys.find(keyProblem) ?? (keys[0] as Buffer);
  runThere(call, { commands, keys: [key], isReadOnly: isRead, watched: seen }, (replies) => {
    if (replies === undefined) return call.reply(CHANGED);
    callHere(call, queued, new Map(sent.map((each, i) => [each, replies[i] as RespValue])));
  });
}

function* commandsOf(queued: readonly Queued[]): Generator<Command, void> {
  for (const { args } of queued) yield args;
}

/** Runs `early` here, and then the rest. If that fails as a whole, each of its commands gets the error. */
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

function execAtLeader(
  call: Call,
  queued: readonly Queued[],
  watched: readonly WatchedKey[],
  publishesHere: boolean,
): void {
  const isOnKeys = ({ spec }: Queued): boolean => spec.consistentHandler !== undefined;
  if (watched.length === 0 && !queued.some(isOnKeys)) return callHere(call, queued, new Map());
  // TIME must return the moment at which the other commands run.
  const there = queued.filter((each) => isOnKeys(each) || (!publishesHere && each.spec.name === 'time'));
  const sent = publishesHere ? there : withMessages(call, queued, there);
  runAtLeader({
    commands: new PackedList(COMMAND, commandsOf(sent)),
    watched: watched.map(({ key, version }) => ({ key, version })),
    isReadOnly: sent.every(({ spec }) => isReadOnly(spec) || spec.name === 'time'),
    call,
    done: (replies) => {
      if (replies === undefined) call.reply(CHANGED);
      else callHere(call, queued, new Map(sent.map((each, i) => [each, replies[i] as RespValue])));
    },
  });
}

/** Adds each PUBLISH to the commands for the coordinator, which knows the order of the slot's writes. */
function withMessages(call: Call, queued: readonly Queued[], there: readonly Queued[]): readonly Queued[] {
  const keyed = new Set(there);
  return queued.filter(
    (each) => keyed.has(each) || (isPublish(each.spec) && argumentProblem(call, each.args) === undefined),
  );
}

/**
 * Runs the commands of each slot as a separate transaction, all concurrently. If one transaction fails as a whole, its
 * commands are answered with the reason; the other transactions stay in effect.
 */
function execPerSlot(call: Call, queued: readonly Queued[], there: readonly Queued[]): void {
  const { services } = call;
  const splits = there.map((each) => partsIn(services, each));
  if (!splits.every((each) => each !== undefined)) return call.reply(CROSS_SLOT);
  const parts = splits.map(({ commands }, i) => commands.map((args) => queuedOf(args, there[i]?.spec)));
  const transactions = [...Map.groupBy(parts.flat(), ({ keys }) => slotIn(services, keys[0] as Buffer)).values()];
  const replies = new Map<Queued, RespValue>();
  const joined = (i: number): RespValue =>
    (splits[i] as Parts).join((parts[i] as Queued[]).map((part) => replies.get(part) as RespValue));
  scatter<true>(
    services.scheduler,
    transactions.length,
    (i, settled) => {
      const own = transactions[i] as Queued[];
      const answer = (replyTo: (place: number) => RespValue): void => {
        for (const [place, each] of own.entries()) replies.set(each, replyTo(place));
        settled(true);
      };
      const what = {
        commands: own.map(({ args }) => args),
        keys: own.flatMap(({ keys }) => keys),
        isReadOnly: own.every(({ spec }) => isReadOnly(spec)),
      };
      runThere(derivedCall(call, { reply: (failed) => answer(() => failed) }), what, (replies) =>
        answer((place) => replies?.[place] as RespValue),
      );
    },
    () => callHere(call, queued, new Map(there.map((each, i) => [each, joined(i)]))),
  );
}

/** The command in parts of one slot each. Undefined if its keys are in several slots and it cannot be split. */
function partsIn(services: Call['services'], { args, spec, keys }: Queued): Parts | undefined {
  if (commonSlot(services, keys) === undefined) return partsOf(spec.name, args);
  return { commands: [args], join: ([reply]) => reply as RespValue };
}

const SEVERAL_SLOTS = failure(
  `${errorOf(CROSS_SLOT)}; or send no MULTI (in redis-py: pipeline(transaction=False)); nodes started with --transactions per-slot make one transaction for each slot`,
);

/** Runs the commands without keys on this node, one by one, after those with keys. Then answers all in their order. */
function callHere(call: Call, queued: readonly Queued[], replies: Map<Queued, RespValue>): void {
  const { services } = call;
  // EXEC has forgotten its watched keys already. Those of the session are now from a later WATCH in the pipeline.
  for (const each of queued) if (each.spec.name === 'unwatch') replies.set(each, OK);
  const here = queued.filter((each) => !replies.has(each));
  let begun = 0;
  const goOn = (): void => {
    while (begun < here.length) {
      if (services.scheduler.isSpent) return services.scheduler.later(goOn);
      const next = here[begun++] as Queued;
      const { args } = next;
      // Most commands reply synchronously and the loop continues: thousands of nested calls would overflow the stack.
      let isWithinCall = true;
      const reply = (value: RespValue): void => {
        replies.set(next, value);
        if (!isWithinCall) goOn();
      };
      const denial = whyNotPermitted(services, call.session, args, 'multi');
      if (denial === undefined) run(resolve(args), derivedCall(call, { args, reply }));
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
