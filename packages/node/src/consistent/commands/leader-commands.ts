/** The leader's side: runs the commands and scripts of one transaction, and encodes their replies. */
import {
  bytesIn,
  type Command,
  encodeReply,
  isFailure,
  Refused,
  type RespProtocol,
  type RespValue,
  RespWriter,
  type Run,
  TooMuch,
  weightOf,
} from '@kvd/redis';
import { whyClosed } from '../../cluster/databases/closed-databases.ts';
import { refusalOfRole } from '../../cluster/databases/history-settings.ts';
import { isReadOnly } from '../../database/command-traits.ts';
import type { CommandSpec, ExecutorServices } from '../../database/database.ts';
import type { CacheUse } from '../../database/eviction/cache-use.ts';
import { Executor, type Runnable } from '../../database/executor/executor.ts';
import { checkReservedKeys } from '../../database/argument-checks.ts';
import { WATCH_AFTER, type Wrapper } from '../../database/executor/internal-commands.ts';
import { countLookups, hasLookups } from '../../database/executor/key-lookups.ts';
import { MessageLists } from '../../database/messages/message-lists.ts';
import { replyOfError } from '../../database/reply-errors.ts';
import type { ScriptCall } from '../../database/scripts/shipping.ts';
import { SPECULATION_ENDED, Speculation } from '../../database/scripts/speculation.ts';
import { hasCode, reportBug } from '../../errors.ts';
import { tooMuch } from '../../resources/error-reply.ts';
import { memoryPlan } from '../../resources/memory-plan.ts';
import { BUFFER, COMMAND, type List, PackedList } from '../../resources/packed-list.ts';
import { SHORT_OF_MEMORY, TAKES_LONG } from '../../resources/request-budget.ts';
import type { Runtime } from '../../runtime/runtime.ts';
import { RunCounts } from '../../stats/run-counts.ts';
import type { PagedStore } from '../store/paged-store.ts';
import { STILL_SORTING } from '../store/scope.ts';
import { OWN_RUNS } from './all-keys.ts';
import { finishCommand, inBulk, inParts, splitOf } from './long-commands.ts';

const KEY_BY_KEY = new Set(['mget', 'exists', 'touch']);

export interface Execution {
  readonly database: number;
  readonly protocol: RespProtocol;
  readonly commands: List<Command>;
  /** Whether the transaction is a write. The replies and messages of a write are also stored as its receipt. */
  readonly isWrite: boolean;
  /** The limit on the total size of the transaction's replies and published messages. */
  readonly outputBytesMax: number;
  /** If true, commands that add data are refused. */
  readonly isDiskFull: boolean;
  /** Set by the first command that adds data. */
  addsData: boolean;
  /** The command statistics of this run, created on first use. Commit them once the transaction will not run again. */
  counts?: RunCounts | undefined;
  /** The published messages. Created at the first PUBLISH. */
  messages: PackedList<Command> | undefined;
  /** If set, the version of this key after the transaction is appended to the replies. */
  keyToWatch?: Buffer | undefined;
}

const DISK_FULL =
  'NOREPLICAS kvd: the disks of this consistent database are nearly full; free space or delete keys; nothing was done';

/** The error for a write that finds no space. */
export function noSpace({ fileSystem: { whyFull } }: Pick<Runtime, 'fileSystem'>): string {
  return whyFull === undefined ? DISK_FULL : `OOM kvd: ${whyFull}; nothing was done`;
}

export class CommandsAtLeader {
  readonly #servicesOf: (database: number) => ExecutorServices;
  readonly #writer = new RespWriter();
  readonly #messageLists: MessageLists;

  constructor(servicesOf: (database: number) => ExecutorServices) {
    this.#servicesOf = servicesOf;
    this.#messageLists = new MessageLists(() => servicesOf(0));
  }

  /**
   * Runs the transaction's commands on the store, and returns their encoded replies. An exception aborts the
   * transaction.
   */
  run(store: PagedStore, execution: Execution): List<Buffer> {
    return new LeaderExecutor(store, this.#servicesOf(execution.database), execution, this.#writer).run();
  }

  /** Like `run`, but for a long transaction. It yields after each step. */
  runInSteps(store: PagedStore, execution: Execution): Generator<undefined, List<Buffer>> {
    return new LeaderExecutor(store, this.#servicesOf(execution.database), execution, this.#writer).steps();
  }

  /** Resets the loaded Lua function libraries. Call it when transactions that have run may be lost. */
  onUndone(): void {
    this.#servicesOf(0).lua.resetLibraries();
  }

  /** The encoded reply for an exception that has aborted a transaction. */
  replyOfError(error: unknown): Buffer {
    const isBug = !(error instanceof Refused || hasCode(error));
    return encodeReply(replyOfError(isBug ? reportBug(this.#servicesOf(0).runtime.log, error) : error), 2);
  }

  /**
   * Publishes the messages to subscribers, in the order of the calls, and only once for each `id`. Calls `done` when
   * they are delivered.
   */
  publish(messages: List<Command>, id: string, done: () => void): void {
    this.#messageLists.publish(messages, id, done);
  }
}

/**
 * Throws TooMuch if the database's role forbids the command. A standby refuses writes, and a loading database refuses
 * reads too. KVD.ADVANCE is always allowed.
 */
function checkRole(database: number, role: 'loading' | 'standby', { name, flags }: CommandSpec): void {
  if (name === 'kvd.advance') return;
  if (role === 'loading' || flags.includes('write')) throw new TooMuch(refusalOfRole(database, role));
}

function tooMuchOutput(bytesMax: number, advice: string): TooMuch {
  return tooMuch(
    `the replies and messages of a command or transaction can have at most ${Math.floor(bytesMax / 2 ** 20)} MB ${advice}`,
  );
}

class LeaderExecutor extends Executor<PagedStore> {
  readonly seesAllKeys = true;
  /**
   * Tracks the running script while it continues past data that has not been fetched. Set only if the store may lack
   * data.
   */
  speculation: Speculation | undefined = undefined;
  readonly #execution: Execution;
  readonly #writer: RespWriter;
  #replies: Buffer[] | PackedList<Buffer> | undefined;
  #outputBytes = 0;
  #isInScript = false;

  constructor(store: PagedStore, services: ExecutorServices, execution: Execution, writer: RespWriter) {
    super(store, services, execution.protocol, false);
    this.#execution = execution;
    this.#writer = writer;
    if (execution.commands.length !== 1) this.#replies = new PackedList(BUFFER);
  }

  run(): List<Buffer> {
    this.runAtOnce(this.#execution.commands);
    return this.#replies as List<Buffer>;
  }

  *steps(): Generator<undefined, List<Buffer>> {
    yield* this.runInSteps(this.#execution.commands);
    return this.#replies as List<Buffer>;
  }

  protected get counts(): RunCounts {
    return (this.#execution.counts ??= new RunCounts(this.services.commandStats));
  }

  /**
   * Always 0. A consistent database limits a write by the bytes of the pages that it changes, which the budget counts,
   * and not by a number of records.
   */
  protected get writtenRecords(): number {
    return 0;
  }

  /** Nothing is needed, because the earlier run is committed. */
  protected replicateAgain(): void {}

  protected prepare(spec: CommandSpec, args: Command, wrapper: Wrapper | undefined): Runnable | undefined {
    const { store } = this;
    const execution = this.#execution;
    // A script checks the keys of its commands itself.
    if (!this.#isInScript) checkReservedKeys(spec, args);
    if (store.role !== 'primary') checkRole(execution.database, store.role, spec);
    const closer = this.services.closers[execution.database];
    if (closer !== undefined && spec.flags.includes('write'))
      throw new TooMuch(`TRYAGAIN kvd: ${whyClosed(closer)}; nothing was done`);
    if (wrapper?.attempt !== undefined) return { run: spec.runAgain as Run };
    store.lookups = undefined;
    if (spec.name === WATCH_AFTER) execution.keyToWatch = args[1];
    const runnable =
      args.length > store.sizes.longItems ? this.#splitIfLong(spec, args) : (OWN_RUNS.get(spec.name) ?? spec);
    if (spec.usesAllKeys) this.#admitAll(spec.name);
    execution.addsData ||= spec.flags.includes('denyoom');
    if (execution.isDiskFull && execution.addsData) throw new TooMuch(noSpace(this.services.runtime));
    if (spec.name === 'flushdb' && !store.hasMissed) {
      const { runtime, database } = this.services;
      runtime.log('warn', 'flush', { command: 'FLUSHDB', database, keys: store.keyCount });
    }
    if (this.cacheUse !== undefined) this.#noteReads(this.cacheUse, spec, args);
    if (spec.lookups !== undefined) this.#countLookups(spec, args);
    return (runnable.run ?? runnable.operation) && runnable;
  }

  /**
   * Checks that a command on all keys may run now. Throws if other transactions have locked keys, or if the sorted list
   * of keys for KEYS or SCAN is not ready. A script needs no such list, because its commands never reply in pieces.
   */
  #admitAll(name: string): void {
    const { store } = this;
    const listsKeys = store.takesPieces && !this.#isInScript && (name === 'keys' || name === 'scan');
    store.guard?.admitAll(store.access, listsKeys && name === 'scan');
    if (listsKeys && store.mayRunAgain && store.prepareCursor?.() === false) throw STILL_SORTING;
  }

  /**
   * Counts the command's keyspace hits and misses. Where possible, the store counts them while the command runs, which
   * saves a second lookup of each key.
   */
  #countLookups(spec: CommandSpec, args: Command): void {
    const isKeyByKey = spec.firstKey === spec.lastKey ? spec.findKeys === undefined : KEY_BY_KEY.has(spec.name);
    if (spec.lookups === 'all' && isKeyByKey) {
      this.store.lookups = this.counts;
      this.store.countedKey = undefined;
    } else if (hasLookups(spec.lookups, args)) countLookups(spec, args, this.store, this.counts);
  }

  #noteReads(cacheUse: CacheUse, spec: CommandSpec, args: Command): void {
    this.store.execute({ run: () => cacheUse.noteReads(spec, args) ?? null }, args);
  }

  #splitIfLong(spec: CommandSpec, args: Command): Runnable {
    const { store } = this;
    const { run } = spec;
    const split = store.onLongWork === 'run' ? undefined : splitOf(store, spec, args);
    if (split === undefined || run === undefined || spec.operation !== undefined)
      return OWN_RUNS.get(spec.name) ?? spec;
    if (store.onLongWork === 'throw') throw TAKES_LONG;
    return { run: () => store.defer(inBulk(store, spec, args, split) ?? inParts(store, run, args, split)) };
  }

  protected execute(runnable: Runnable, args: Command, spec: CommandSpec, mayBeLong: boolean): RespValue {
    const isLoneRead = mayBeLong && isReadOnly(spec) && runnable.run !== spec.runAgain;
    return this.store.execute(runnable, args, isLoneRead ? this.protocol : undefined);
  }

  protected finish(command: Command, first: RespValue): Generator<undefined, RespValue> {
    return finishCommand(this.store, command, first);
  }

  protected addReply(_: Command, reply: RespValue): void {
    // Abort the whole transaction if a change from a standby's source fails. Skipping the change would make the standby
    // differ from its source.
    if (this.store.progress !== undefined && isFailure(reply)) throw new TooMuch(reply.text);
    this.store.lookups = undefined;
    this.store.budget.endCommand();
    this.#countOutput(weightOf(reply));
    this.#writer.write(reply, this.protocol);
    if (this.#replies === undefined) this.#replies = [this.#writer.take()];
    else this.#replies.push(this.#writer.take());
  }

  publishLater(args: Command): void {
    this.#countOutput(bytesIn(args));
    this.#execution.messages ??= new PackedList(COMMAND);
    this.#execution.messages.push(args);
  }

  /**
   * Adds the size of a reply or a published message to the transaction's output. Throws TooMuch if the output is too
   * large.
   */
  #countOutput(bytes: number): void {
    const { config, memory } = this.services;
    const { isWrite, outputBytesMax } = this.#execution;
    this.#outputBytes += bytes;
    if (this.#outputBytes > outputBytesMax) throw tooMuchOutput(outputBytesMax, 'here; send it in smaller parts');
    if (isWrite && !memory.affords(this.#outputBytes, memoryPlan(config).assuredReceiptBytes))
      throw tooMuchOutput(memoryPlan(config).assuredReceiptBytes, SHORT_OF_MEMORY);
    this.store.budget.keep(bytes);
  }

  /**
   * Runs a script and returns its reply. A script cannot pause, so it may continue speculatively after it has accessed
   * data of other shards that has not been fetched.
   */
  protected override runScript(call: ScriptCall): RespValue {
    const { store } = this;
    const { onLongWork } = store;
    // Check the script's second key before the run. The first key has chosen this shard. If the second is in another
    // shard, a run here would most likely be wasted.
    if (call.keys[1]?.length) store.guard?.admit(call.keys[1], 'scan');
    store.onLongWork = 'run';
    this.#isInScript = true;
    if (store.keys.changes.isPartial) this.speculation = new Speculation(store);
    let reply: RespValue = null;
    try {
      reply = super.runScript(call);
    } catch (error) {
      // When the script's speculation ends, continue with the transaction's later commands. They may find more data
      // that has to be fetched.
      if (error !== SPECULATION_ENDED) throw error;
    }
    store.onLongWork = onLongWork;
    this.#isInScript = false;
    this.speculation = undefined;
    this.countScripts();
    return reply;
  }
}
