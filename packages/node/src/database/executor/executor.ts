/**
 * Runs the commands of one transaction on a store: at the coordinator of a slot, or at the leader of a shard. It
 * implements what both kinds of database have in common: scripts, keyspace events, messages, quotas, and where long
 * work pauses. Each difference between the kinds is an abstract member below.
 */
import {
  type Command,
  type DataCommand,
  errorOf,
  type Fate,
  failure,
  isFailure,
  type RespProtocol,
  type RespValue,
  type Rest,
  type Store,
  TooMuch,
} from '@kvd/redis';
import type { List } from '../../resources/packed-list.ts';
import { type RequestBudget, TAKES_LONG, WORK_BYTES_PER_STEP } from '../../resources/request-budget.ts';
import type { RunCounts } from '../../stats/run-counts.ts';
import { flushProblem } from '../argument-checks.ts';
import type { CommandSpec, ExecutorServices } from '../database.ts';
import { timeReply } from '../encoded-replies.ts';
import { CacheUse } from '../eviction/cache-use.ts';
import { observerOf } from '../messages/command-events.ts';
import { deferPublish, isPublish } from '../messages/publish.ts';
import { runScript, type Surroundings } from '../scripts/script-run.ts';
import { decodeShipped, isShipped, type ScriptCall } from '../scripts/shipping.ts';
import { keysNamed, ONCE_SPEC, specOf, type Wrapper, wrapperOf } from './internal-commands.ts';
import { ONCE, RequestRecord } from './request-record.ts';

/** A store that counts its memory and work, and can leave the rest of a long command for later steps. */
export interface TransactionStore extends Store {
  readonly budget: RequestBudget;
  /** `items` is the number of commands or elements that one step processes. */
  readonly sizes: { readonly items: number };
  readonly rest: Rest<unknown> | undefined;
  fate: Fate | undefined;
  isLong(items: number): boolean;
}

/** The implementation of a command. It is the command's spec, unless the kind of database needs a different one. */
export interface Runnable extends Pick<DataCommand, 'run' | 'operation' | 'read'> {
  /** Converts the result of `run` to the reply that a client would get. Set only if the two differ. */
  readonly clientReply?: (reply: RespValue) => RespValue;
}

/** Stands for the reply of a command that has none. */
const NO_REPLY = failure('');
const NOT_ON_KEYS = failure('ERR kvd: the command does not run on keys');

export abstract class Executor<On extends TransactionStore> implements Surroundings {
  readonly services: ExecutorServices;
  readonly protocol: RespProtocol;
  readonly nowMs: number;
  protected readonly store: On;
  protected readonly cacheUse: CacheUse | undefined;
  /** Set if the transaction has a request id. */
  protected request: RequestRecord | undefined;
  /** The Lua interpreter steps that have not been charged to the request's budget yet. */
  #uncountedSteps = 0;
  /** Publishes the keyspace events of the running command, given its final reply. */
  #publishEvents: ((reply: RespValue) => void) | undefined;

  /**
   * `isRepeated` is true if another node may already have run the transaction. A quota never refuses such a
   * transaction.
   */
  constructor(store: On, services: ExecutorServices, protocol: RespProtocol, isRepeated: boolean) {
    const cache = services.caches[services.database];
    this.store = store;
    this.services = services;
    this.protocol = protocol;
    this.nowMs = store.nowMs;
    this.cacheUse = cache && new CacheUse(cache, store, isRepeated);
  }

  /** The command statistics of this run. They are added to the node's totals once the transaction has taken effect. */
  protected abstract get counts(): RunCounts;
  /**
   * The number of records written so far, or 0 if the store's cost does not depend on that number. A transaction with
   * many records counts as long, like one with many arguments.
   */
  protected abstract get writtenRecords(): number;
  /**
   * Returns the implementation to run for the command on this store, or undefined if the command does not run on keys.
   * Throws TooMuch if the command is refused.
   */
  protected abstract prepare(spec: CommandSpec, args: Command, wrapper: Wrapper | undefined): Runnable | undefined;
  /**
   * Runs one command on the store, and turns an error into a reply. `mayBeLong` is true if the reply goes straight to a
   * client.
   */
  protected abstract execute(runnable: Runnable, args: Command, spec: CommandSpec, mayBeLong: boolean): RespValue;
  /** Runs the work that a command has left in `store.rest`, and pauses after each step. Returns the final reply. */
  protected abstract finish(command: Command, first: RespValue): Generator<undefined, RespValue>;
  /** Adds a command's reply to the transaction's replies, and enforces the limit on their size. */
  protected abstract addReply(command: Command, reply: RespValue): void;
  /** Called for each key of a request that has run before. That run may have reached fewer nodes than it asked for. */
  protected abstract replicateAgain(key: Buffer): void;
  abstract publishLater(args: Command): void;

  /** Runs all commands without a pause. Throws TAKES_LONG if they should run in steps instead. */
  protected runAtOnce(commands: List<Command>): void {
    for (let i = 0, items = commands.length; i < commands.length; i++) {
      const command = commands.at(i) as Command;
      if (commands.length > 1 && this.store.isLong(Math.max((items += extraItemsOf(command)), this.writtenRecords)))
        throw TAKES_LONG;
      const reply = this.request?.hasRun ? this.request.nextReply() : this.#replyTo(command);
      if (reply === NO_REPLY) continue;
      this.request?.add(reply);
      this.addReply(command, reply);
    }
    if (this.request !== undefined) this.#endRequest(this.request, commands);
  }

  protected *runInSteps(commands: List<Command>): Generator<undefined, void> {
    let items = 0;
    for (const command of commands) {
      if (items >= this.store.sizes.items) {
        items = 0;
        yield;
      }
      const { writtenRecords } = this;
      let reply = this.request?.hasRun ? this.request.nextReply() : this.#replyTo(command);
      if (reply === NO_REPLY) continue;
      if (this.store.rest !== undefined) this.#endEvents((reply = yield* this.finish(command, reply)));
      this.request?.add(reply);
      this.addReply(command, reply);
      items += Math.max(1 + extraItemsOf(command), this.writtenRecords - writtenRecords);
    }
    if (this.request !== undefined) this.#endRequest(this.request, commands);
  }

  #endRequest(request: RequestRecord, commands: List<Command>): void {
    this.#withRequest((store) => {
      if (!request.hasRun) return request.save(store);
      for (const command of commands)
        for (const key of keysNamed(this.services.commandTable, command)) this.replicateAgain(key);
    });
  }

  /** Reads or writes the request key, as a command of its own. Any error ends the transaction without effect. */
  #withRequest(action: (store: Store) => void): RespValue {
    const run = (store: Store): RespValue => action(store) ?? null;
    const error = errorOf(this.execute({ run }, [ONCE], ONCE_SPEC, false));
    if (error !== undefined) throw new TooMuch(error);
    return NO_REPLY;
  }

  #replyTo(command: Command): RespValue {
    if (isShipped(command)) return this.runScript(decodeShipped(this.services, command));
    const wrapper = wrapperOf(command);
    const args = wrapper?.args ?? command;
    const spec = specOf(this.services.commandTable, args);
    if (spec === undefined) return this.services.commandTable.resolve(args).refusal as RespValue;
    if (spec === ONCE_SPEC) {
      this.request = new RequestRecord(args, this.protocol);
      return this.#withRequest(this.request.load.bind(this.request));
    }
    if (isPublish(spec)) return deferPublish(args, this);
    if (spec.name === 'time') return timeReply(this.nowMs);
    // As in Redis, a client that is already blocked is served even if the database has become full.
    if (wrapper?.attempt?.isFirst !== false) this.cacheUse?.admit(spec, args);
    return this.#run(spec, args, wrapper, true);
  }

  #run(spec: CommandSpec, args: Command, wrapper: Wrapper | undefined, isForClient: boolean): RespValue {
    const runnable = this.prepare(spec, args, wrapper);
    if (runnable === undefined) return NOT_ON_KEYS;
    const hasEvents = this.services.events.isOn && spec.flags.includes('write');
    const reply = hasEvents ? this.#runObserved(runnable, args, spec) : this.execute(runnable, args, spec, isForClient);
    this.cacheUse?.noteWrite(spec, args);
    return reply;
  }

  #runObserved({ run, clientReply }: Runnable, args: Command, spec: CommandSpec): RespValue {
    const [{ events, database }, observer] = [this.services, observerOf(spec, run)];
    const reply = this.execute(observer, args, spec, false);
    this.#publishEvents = (final) => {
      for (const event of observer.eventsOf(clientReply?.(final) ?? final))
        for (const message of events.messagesOf(database, event)) this.publishLater(message);
    };
    if (this.store.rest === undefined) this.#endEvents(reply);
    return reply;
  }

  #endEvents(reply: RespValue): void {
    if (errorOf(reply) === undefined) this.#publishEvents?.(reply);
    this.#publishEvents = undefined;
  }

  protected runScript(call: ScriptCall): RespValue {
    const { lua } = this.services;
    // Charge the earlier scripts to the budget, to limit how many long scripts one transaction may run. The step limit
    // applies only to each script by itself.
    this.countScripts();
    const before = lua.stepsTaken;
    try {
      return runScript(call, this);
    } finally {
      this.#uncountedSteps = lua.stepsTaken - before;
    }
  }

  /**
   * Charges the work of the scripts that have run to the request's budget. Throws TooMuch if the budget is exceeded.
   */
  protected countScripts(): void {
    if (this.#uncountedSteps > 0) this.store.budget.work(this.#uncountedSteps * WORK_BYTES_PER_STEP);
    this.#uncountedSteps = 0;
  }

  get quotaRefusal(): string | undefined {
    return this.cacheUse?.refusal;
  }

  fate(): Fate {
    return (this.store.fate ??= { isKept: false });
  }

  runOnKeys(spec: CommandSpec, args: Command): RespValue {
    const reply =
      (spec.usesAllKeys ? flushProblem(this.services, args) : undefined) ?? this.#run(spec, args, undefined, false);
    this.counts.addCall(spec.fullName ?? spec.name, isFailure(reply));
    return reply;
  }
}

/**
 * Returns how many items of work a command counts as beyond the first: one for each pair of arguments after the fifth.
 */
function extraItemsOf(command: Command): number {
  return Math.max(0, command.length - 5) / 2;
}
