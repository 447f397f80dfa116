/**
 * Sends commands of a consistent database to the leaders of their shards. Adjacent commands of a pipeline share a
 * request.
 */
import {
  type Command,
  errorOf,
  failure,
  NOTHING,
  notAvailable,
  Refused,
  type RespValue,
  type RestOfReply,
} from '@kvd/redis';
import type { Consistency } from '@kvd/replication';
import { fields } from '@kvd/replication/internal';
import type { Checkpoints } from '../../backup/checkpoints.ts';
import { shardOfKey, layoutOf } from '../../cluster/databases/database-layout.ts';
import { argumentProblem, flushProblem } from '../../database/argument-checks.ts';
import { isReadOnly } from '../../database/command-traits.ts';
import type { Call, CommandSpec, Database, DatabaseServices, NamedRequest } from '../../database/database.ts';
import { encoded } from '../../database/encoded-replies.ts';
import { IN_SHARD, keysNamed } from '../../database/executor/internal-commands.ts';
import { afterEarlierMessages, hasEarlierMessages } from '../../database/messages/publish.ts';
import { TRACE } from '../../database/node-stats.ts';
import { CLIENT_HAS_GONE, STOPPING } from '../../database/reply-errors.ts';
import { onceCommand, whyNoIdsYet } from '../../database/request-ids.ts';
import { ownCall } from '../../database/run-command.ts';
import { isScript, ship } from '../../database/scripts/shipping.ts';
import { COMMAND, PackedList, some } from '../../resources/packed-list.ts';
import type { ConsistentDatabases } from '../databases.ts';
import type { Host } from '../host/host.ts';
import { type OpenPipelines, REQUESTS_PER_TRANSACTION } from '../host/open-pipelines.ts';
import type { Outcome, Pending } from '../pending.ts';
import { causeOf, type Request, type Result, type Transaction } from '../protocol.ts';
import { ReadPlan } from './read-plan.ts';

export const NOT_WATCHED: Transaction['watched'] = [];

export function notInConsistent(what: string): RespValue {
  return notAvailable(
    what,
    'every command there waits for a majority, and a key has one value',
    'in a consistent database',
  );
}

/**
 * Returns the error for a call option that a consistent database does not support. Unsupported options of KVD.SESSION
 * are ignored instead, because they apply to all databases.
 */
function optionProblem(call: Call): RespValue | undefined {
  const { overrides, request, local } = call;
  if (local) return notInConsistent('KVD.LOCAL');
  const hasQuorum = overrides !== undefined && Object.keys(overrides).some((name) => name !== 'timeoutMs');
  return hasQuorum ? notInConsistent('KVD.WITH, except for TIMEOUT and REQUEST,') : request && whyNoIdsYet(call);
}

export function timeoutOf({ services, session, overrides }: Call): number {
  return overrides?.timeoutMs ?? session.overrides.timeoutMs ?? (services.config.consistency as Consistency).timeoutMs;
}

export function toLeader(
  call: Call,
  shard: number,
  request: Request,
  done: (outcome: Outcome) => void,
): Pending | undefined {
  const { services, session } = call;
  const group = databasesOf(services).use(services.database)?.groups[shard];
  const problem = optionProblem(call);
  if (problem !== undefined || group === undefined) return void done(errorOf(problem ?? STOPPING) as string);
  const pending = group.forwarder.request(request, timeoutOf(call), done);
  if (session.tracker?.options.noLoop && request.kind !== 'read')
    session.tracker.noteOwn(group.forwarder.nameOf(pending));
  return pending;
}

export interface ClientTransaction extends Transaction {
  readonly isReadOnly: boolean;
  /** The transaction's shard. It is derived from the keys unless it is given. */
  shard?: number | undefined;
  /** True for a command that is meant for the given shard, whatever its keys are. */
  readonly isForShard?: boolean;
  /**
   * The number of write requests that are needed to send this transaction and the rest of its pipeline, if each request
   * goes to a single shard. The number is computed on first use.
   */
  writeRequests?: number | undefined;
  /** False if none of the commands is a script. */
  readonly mayHaveScripts?: boolean;
  /** The client's call. It gets an error reply if the whole transaction fails. */
  readonly call: Call;
  /**
   * Called with the replies, or with undefined if a watched key has changed. If `done` is absent, the single reply goes
   * directly to the client.
   */
  readonly done?: ((replies: readonly RespValue[] | undefined) => void) | undefined;
}

/**
 * Builds the transaction for a single command, or for an EXEC whose commands are in `spec.queued` and that watches no
 * keys.
 */
export function transactionOf(call: Call, spec: CommandSpec): ClientTransaction {
  const done = spec.queued && (call.reply as ClientTransaction['done']);
  return {
    commands: spec.queued ?? [call.args],
    watched: NOT_WATCHED,
    isReadOnly: isReadOnly(spec),
    mayHaveScripts: spec.group === 'scripting' || done !== undefined,
    takesPieces: done === undefined,
    shard: undefined,
    writeRequests: undefined,
    call,
    done,
  };
}

export function problemOf({ call, commands }: ClientTransaction): RespValue | undefined {
  let problem: RespValue | undefined;
  for (let i = 0; i < commands.length && problem === undefined; i++) {
    const args = commands.at(i) as Command;
    problem = argumentProblem(call, args) ?? flushProblem(call.services, args);
  }
  return problem;
}

export function runAtLeader(transaction: ClientTransaction): void {
  const problem = problemOf(transaction);
  if (problem !== undefined) transaction.call.reply(problem);
  else runInOrder([transaction.call.request === undefined ? transaction : withRequestKey(transaction)]);
}

/** Returns the transaction with the command that makes it take effect once. */
function withRequestKey(transaction: ClientTransaction): ClientTransaction {
  if (transaction.isReadOnly) return transaction;
  const once = onceCommand(transaction.call.request as NamedRequest, firstKeyOf(transaction) ?? NOTHING);
  const commands = new PackedList(COMMAND, [once]);
  for (const command of transaction.commands) commands.push(command);
  return { ...transaction, commands };
}

function shardOf(transaction: ClientTransaction): number {
  return (transaction.shard ??= shardOfTransaction(
    transaction,
    layoutOf(transaction.call.services.generation()).shards,
  ));
}

/** Counts the consecutive transactions at the start of the list that belong to the same shard. */
function countInFirstShard(transactions: readonly ClientTransaction[]): number {
  const first = transactions[0] as ClientTransaction;
  if (layoutOf(first.call.services.generation()).shards === 1) return transactions.length;
  const other = transactions.findIndex((each) => shardOf(each) !== shardOf(first));
  return other < 0 ? transactions.length : other;
}

/**
 * Returns the database's tracker of open pipelines. Undefined unless the transactions are a pipeline in a database with
 * several shards.
 */
function pipelinesOf(transactions: readonly ClientTransaction[]): OpenPipelines | undefined {
  if (transactions.length === 1) return undefined;
  const { services } = (transactions[0] as ClientTransaction).call;
  const host = databasesOf(services).host(services.database);
  return host?.reads && host.pipelines;
}

/** How many of the first transactions should run as one transaction across shards. 0 if none should. */
function countToJoin(transactions: readonly ClientTransaction[], most: number): number {
  const pipelines = pipelinesOf(transactions);
  const count = Math.min(most, transactions.length, pipelines?.lockable ?? 0);
  if (pipelines === undefined || count <= REQUESTS_PER_TRANSACTION) return 0;
  const writeRequests = writeRequestsFrom(transactions, 0) - writeRequestsFrom(transactions, count);
  if (pipelines.wasBacklogged && !pipelines.isCheaperJoined(count, writeRequests)) return 0;
  const { services } = (transactions[0] as ClientTransaction).call;
  let [requests, last] = [0, -1];
  for (const each of transactions.slice(0, count)) {
    if (!databasesOf(services).group(services.database, shardOf(each))?.forwarder.isServing) return 0;
    if (shardOf(each) !== last) requests++;
    last = shardOf(each);
  }
  return requests > REQUESTS_PER_TRANSACTION ? count : 0;
}

/**
 * Returns the `writeRequests` of the transaction at `place`. It counts only once per pipeline, because counting before
 * each request would take quadratic time.
 */
function writeRequestsFrom(transactions: readonly ClientTransaction[], place: number): number {
  if (transactions[0]?.writeRequests === undefined) {
    let [count, shard, hasWrite] = [0, -1, false];
    for (const each of transactions.toReversed()) {
      if (shardOf(each) !== shard) [shard, hasWrite] = [shardOf(each), false];
      if (!each.isReadOnly && !hasWrite) [count, hasWrite] = [count + 1, true];
      each.writeRequests = count;
    }
  }
  return transactions[place]?.writeRequests ?? 0;
}

/**
 * Runs transactions in order. They must come from one connection, and `problemOf` must find no problem in them. The
 * first request contains at most `most` transactions. Each request waits for the previous one, which keeps their order
 * across shards.
 */
export function runInOrder(transactions: readonly ClientTransaction[], most?: number, withBodies?: boolean): void {
  const { call } = transactions[0] as ClientTransaction;
  if (hasEarlierMessages(call)) afterEarlierMessages(call, runNow.bind(undefined, transactions, most, withBodies));
  else runNow(transactions, most, withBodies);
}

function runNow(transactions: readonly ClientTransaction[], most?: number, withBodies?: boolean): void {
  if (withBodies || !tryReading(transactions)) sendFirst(transactions, most, withBodies);
}

/**
 * Plans an optimistic (lock-free) read for the read-only transactions at the start of the list. Returns undefined if
 * there is no usable plan. Also returns undefined if the next transaction needs a request that can carry those reads
 * too.
 */
function planReads(transactions: readonly ClientTransaction[], shards: number): ReadPlan | undefined {
  const plan = new ReadPlan(shards);
  for (const { call, commands, isReadOnly, mayHaveScripts, isForShard, done } of transactions) {
    const isPlain = isReadOnly && mayHaveScripts === false && done === undefined && isForShard !== true;
    const outcome =
      isPlain && optionProblem(call) === undefined
        ? plan.add(call.services.commandTable, commands.at(0) as Command)
        : 'unfit';
    if (outcome === 'added') continue;
    if (outcome === 'full') break;
    if (plan.length === 0 || countInFirstShard(transactions) > plan.length) return undefined;
    if (countToJoin(transactions, Infinity) > plan.length) return undefined;
    break;
  }
  return plan.isUsable ? plan : undefined;
}

/**
 * Starts an optimistic (lock-free) read for the read-only transactions at the start of the list. Returns false if no
 * read was started.
 */
function tryReading(transactions: readonly ClientTransaction[]): boolean {
  const { call } = transactions[0] as ClientTransaction;
  const { services, session, protocol } = call;
  const host = databasesOf(services).host(services.database);
  if (host?.reads === undefined || !transactions[0]?.isReadOnly) return false;
  const plan = planReads(transactions, host.groups.length);
  if (plan === undefined) return false;
  const pipelines = transactions.length > 1 ? host.pipelines : undefined;
  const isStarted = host.reads.read(plan.reads, protocol, timeoutOf(call), (outcome, rounds) => {
    pipelines?.end(0, false);
    services.runtime.probe?.(outcome === undefined ? 'optimistic-read-failed' : 'optimistic-read');
    if (outcome === undefined) return sendFirst(transactions);
    if (typeof outcome === 'string') return failAll(transactions, failure(outcome));
    if (plan.reads.length > plan.length) {
      const shards = [...new Set(plan.reads.map(({ shard }) => shard))];
      host.totals.transactions++;
      session.lastTrace = fields.encode(TRACE, { shards, attempts: 1, rounds, waitedMs: 0 });
    }
    plan.join(outcome).forEach((bytes, i) => void (transactions[i] as ClientTransaction).call.reply(encoded(bytes)));
    if (plan.length < transactions.length) runRest(transactions.slice(plan.length));
  });
  if (isStarted) pipelines?.begin(0);
  return isStarted;
}

function sendFirst(transactions: readonly ClientTransaction[], most = transactions.length, withBodies = false): void {
  const allowed = most < transactions.length ? transactions.slice(0, most) : transactions;
  const count = allowed.length === 1 ? 1 : countInFirstShard(allowed);
  const joined = count < allowed.length ? countToJoin(transactions, most) : 0;
  const first = count === allowed.length ? allowed : allowed.slice(0, joined || count);
  // If the transactions are joined into one transaction across shards, send them to a shard that does not hold the
  // first command's keys. That shard's leader cannot run the first command itself, so it coordinates the whole request.
  const shard = shardOf(allowed[joined > 0 ? count : 0] as ClientTransaction);
  if (first.some(hasScripts)) sendScripts(transactions, first, shard, withBodies);
  else send(transactions, first, shard);
}

function sendScripts(
  transactions: readonly ClientTransaction[],
  first: readonly ClientTransaction[],
  shard: number,
  withBodies: boolean,
): void {
  const head = first[0] as ClientTransaction;
  const commands = first.length === 1 ? head.commands : { [Symbol.iterator]: () => commandsOf(first) };
  ship(head.call, { commands }, (shipped) => {
    const all = shipped(withBodies);
    const sent = first.map(({ commands: { length }, watched, takesPieces }) => {
      const commands = new PackedList(COMMAND);
      while (commands.length < length) commands.push(all.next().value as Command);
      return { commands, watched, takesPieces };
    });
    send(transactions, sent, shard);
  });
}

function* commandsOf(transactions: readonly Transaction[]): Generator<Command> {
  for (const { commands } of transactions) yield* commands;
}

function hasScripts({ commands, mayHaveScripts = true }: ClientTransaction): boolean {
  return mayHaveScripts && some(commands, isScript);
}

function send(transactions: readonly ClientTransaction[], sent: readonly Transaction[], shard: number): void {
  const { call } = transactions[0] as ClientTransaction;
  let kind: 'read' | 'write' = 'read';
  for (let i = 0; i < sent.length; i++) if (!transactions[i]?.isReadOnly) kind = 'write';
  const pipelines = pipelinesOf(transactions);
  const locked = pipelines !== undefined && shardOf(transactions[0] as ClientTransaction) !== shard ? sent.length : 0;
  pipelines?.begin(locked);
  toLeader(call, shard, { kind, protocol: call.protocol, transactions: sent }, (outcome) => {
    pipelines?.end(locked, locked > 0 && hasConflicted(outcome));
    if (typeof outcome === 'string') {
      const failed = Math.max(sent.length, countInFirstShard(transactions));
      failAll(transactions.slice(0, failed), failure(outcome));
      return runRest(transactions.slice(failed));
    }
    const last = outcome.at(-1) as Result;
    const cause = last.status === 'aborted' ? causeOf(last) : undefined;
    // Retry with half as many transactions, which isolates a failing command or reaches a size that fits. Include the
    // bodies of scripts, because the coordinator may lack one.
    if (cause === 'one-by-one') return runRest(transactions, Math.ceil(sent.length / 2), true);
    if (last.status === 'trace') call.session.lastTrace = last.replies.at(0);
    const needsBodies = cause === 'script-unknown';
    const count = outcome.length - Number(needsBodies || last.status === 'trace');
    for (let i = 0; i < count; i++) settle(transactions[i] as ClientTransaction, outcome[i] as Result, shard);
    if (count === transactions.length) return;
    // If the leader has answered only a part of the request, limit the next request to twice that part. The leader
    // would cut a longer one short too.
    const most = last.status === 'trace' || count < countInFirstShard(transactions) ? 2 * count : Infinity;
    runRest(transactions.slice(count), needsBodies ? 1 : most, needsBodies);
  });
}

/** Whether a transaction across shards was restarted or abandoned. */
function hasConflicted(outcome: Outcome): boolean {
  const last = typeof outcome === 'string' ? undefined : outcome.at(-1);
  return last?.status !== 'trace' || fields.decode(TRACE, last.replies.at(0) as Buffer).attempts > 1;
}

function runRest(rest: readonly ClientTransaction[], most?: number, withBodies?: boolean): void {
  if (rest[0]?.call.session.isClientGone) failAll(rest, CLIENT_HAS_GONE);
  else if (rest.length > 0) runInOrder(rest, most, withBodies);
}

function failAll(transactions: readonly ClientTransaction[], error: RespValue): void {
  for (const { call } of transactions) call.reply(error);
}

function settle({ call, done }: ClientTransaction, { status, replies }: Result, shard: number): void {
  if (done !== undefined && status !== 'aborted')
    return done(status === 'ok' ? Array.from(replies, encoded) : undefined);
  const bytes = replies.at(0) as Buffer;
  if (status === 'partial')
    return call.reply({ kind: 'pieces', bytes, rest: restOfReply(call, shard, String(replies.at(1))) });
  call.reply(encoded(bytes));
}

function restOfReply(call: Call, shard: number, firstName: string): RestOfReply {
  let name: string | undefined = firstName;
  let isWanted = true;
  const next: RestOfReply['next'] = (done) => {
    const request: Request = { kind: 'piece', name: name ?? '', isWanted };
    name = undefined;
    toLeader(call, shard, request, (outcome) => {
      const result = typeof outcome === 'string' || outcome[0]?.status === 'aborted' ? undefined : outcome[0];
      name = result?.replies.at(1)?.toString();
      rest.isOver = result?.status === 'ok';
      if (isWanted) done(result?.replies.at(0));
      else rest.drop();
    });
  };
  const drop = (): void => {
    isWanted = false;
    if (name !== undefined) next(() => {});
  };
  const rest = { isOver: false, next, drop };
  return rest;
}

/** Sends the requests at once. Calls `done` with their results by shard, or with the first error. */
export function toLeaders(
  call: Call,
  requests: ReadonlyMap<number, Request>,
  done: (results: ReadonlyMap<number, Result>, error: RespValue | undefined) => void,
): void {
  const [results, errors] = [new Map<number, Result>(), [] as RespValue[]];
  for (const [shard, request] of requests)
    toLeader(call, shard, request, (outcome) => {
      if (typeof outcome === 'string') errors.push(failure(outcome));
      else if (outcome[0]?.status === 'aborted') errors.push(encoded(outcome[0].replies.at(0) as Buffer));
      else results.set(shard, outcome[0] as Result);
      if (results.size + errors.length === requests.size) done(results, errors[0]);
    });
  if (requests.size === 0) done(results, undefined);
}

/** Runs an internal read on one shard. If the read fails, the client gets the error. */
export function askShard(
  call: Call,
  shard: number,
  words: readonly (Buffer | string)[],
  done: (reply: Buffer) => void,
): void {
  const own = ownCall(call, words, done);
  const commands = [layoutOf(call.services.generation()).shards > 1 ? [Buffer.from(IN_SHARD), ...own.args] : own.args];
  runAtLeader({
    ...transactionOf(own, call.services.commandTable.resolve(own.args).spec as CommandSpec),
    commands,
    shard,
    isForShard: true,
  });
}

/** The consistent databases of the node. */
export function databasesOf({ kinds }: DatabaseServices): ConsistentDatabases {
  return (kinds.consistent as Database & { readonly all: ConsistentDatabases }).all;
}

export function checkpointsOf({ kinds }: DatabaseServices): Checkpoints {
  return (kinds.consistent as Database & { readonly checkpoints: Checkpoints }).checkpoints;
}

/**
 * Returns the `Host` of the selected database, and creates the host on first use. Throws Refused if the database is not
 * consistent.
 */
export function hostOf(services: DatabaseServices): Host {
  const host = databasesOf(services).use(services.database);
  if (host === undefined)
    throw new Refused(`ERR kvd: database ${services.database} is not consistent; see "kvctl database list"`);
  return host;
}

/**
 * Returns the shard of the transaction's first key, or shard 0 if it has no key. That shard's leader coordinates the
 * other shards, if the commands need them.
 */
function shardOfTransaction(transaction: ClientTransaction, shards: number): number {
  const key = shards === 1 ? undefined : firstKeyOf(transaction);
  return key === undefined ? 0 : shardOfKey(key, shards);
}

function firstKeyOf({ call, commands, watched }: ClientTransaction): Buffer | undefined {
  let key = watched[0]?.key;
  for (let i = 0; i < commands.length && key === undefined; i++)
    key = keysNamed(call.services.commandTable, commands.at(i) as Command)[0];
  return key;
}
