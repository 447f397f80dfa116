/** The coordinator's side of a `commands` operation: runs the commands on one transaction, and encodes their replies. */
import { Buffer } from 'node:buffer';
import {
  ARGUMENT_OVERHEAD_BYTES,
  bytesIn,
  type Command,
  failure,
  LongRead,
  NOTHING,
  type Read,
  Refused,
  type RespValue,
  RespWriter,
  type Run,
  restore,
  spells,
  TooMuch,
} from '@kvd/redis';
import { type CommandsOperation, ReplicationError, type SequenceResult, type SingleOperation } from '@kvd/replication';
import type { CommandSpec, ExecutorServices } from '../../../database/database.ts';
import { encoded, isNothing } from '../../../database/encoded-replies.ts';
import { Executor, type Runnable } from '../../../database/executor/executor.ts';
import { type Wrapper, wrapperOf } from '../../../database/executor/internal-commands.ts';
import { countLookups, hasLookups } from '../../../database/executor/key-lookups.ts';
import { checkedOperation } from '../../../database/executor/key-operations.ts';
import { usageOf } from '../../../database/executor/memory-usage.ts';
import type { OpenReads } from '../../../database/executor/open-reads.ts';
import { isShipped } from '../../../database/scripts/shipping.ts';
import { RunCounts } from '../../../stats/run-counts.ts';
import { RESULT_BYTES, resultOfMessage } from '../../requests/internal-operations.ts';
import { isOldPayload, restoreOld } from '../old-formats/old-dump-payloads.ts';
import type { OpenRead, UnfinishedCommands } from '../replica-contract.ts';
import type { ReplicatedStore } from '../store/replicated-store.ts';
import { changedSince } from '../transactions/transaction-limits.ts';
import { PUSHES, pushSome } from './large-pushes.ts';
import { REMOVALS, removeSome } from './large-removals.ts';
import { NEXT_PIECE } from './record-commands.ts';

/**
 * Special implementations of the commands that need more access to replicated records than the `Store` of @kvd/redis
 * offers.
 */
const OWN_RUNS: ReadonlyMap<string, Runnable> = new Map(
  Object.entries<Run<ReplicatedStore>>({
    restore: (store, args) => (isOldPayload(args[3] as Buffer) ? restoreOld : restore)(store, args),
    usage: (store, args) => usageOf(store, args, (key, type) => store.collection(key, type).elements()),
  }).map(([name, run]) => [name, { run: run as Run }]),
);

export type RunCommands = (store: ReplicatedStore, operation: CommandsOperation) => Results | UnfinishedCommands;
type Results = readonly SequenceResult[];

export function commandsAtCoordinator(
  servicesOf: (database: number) => ExecutorServices,
  openReads: OpenReads<OpenRead>,
): RunCommands {
  const writer = new RespWriter();
  return (store, operation) => {
    const all = operation.commands as readonly Command[];
    if (spells(all[0]?.[0] ?? NOTHING, NEXT_PIECE)) return nextPiece(openReads, all[0] as Command);
    const executor = new CoordinatorExecutor(store, servicesOf(store.database), operation, writer);
    const commands = store.isPipelined ? all.slice(0, -1) : all;
    if (store.onLongWork === 'throw') return executor.run(commands, openReads);
    const steps = executor.steps(commands);
    return { diskWait: store.diskWait, goOn: () => steps.next().value };
  };
}

class CoordinatorExecutor extends Executor<ReplicatedStore> {
  readonly #writer: RespWriter;
  readonly #commandCount: number;
  readonly #replies: SequenceResult[] = [];
  #published: SequenceResult[] | undefined;
  #counts: RunCounts | undefined;
  /** The read that produces a long reply. Set only if the request has a single command, and its reply is long. */
  #longRead: LongRead | undefined;

  /** Prepares to run the operation's commands on `store`. Throws Refused if they must not run. */
  constructor(store: ReplicatedStore, services: ExecutorServices, operation: CommandsOperation, writer: RespWriter) {
    const { commands, protocol } = operation;
    super(store, services, protocol === 3 ? 3 : 2, store.records.isRepeated);
    this.#writer = writer;
    this.#commandCount = commands.length;
    store.cache = services.caches[services.database];
    store.budget.keepOverhead(ARGUMENT_OVERHEAD_BYTES * commands.reduce((sum, { length }) => sum + length, 0));
    if (!commands.some(isShipped)) return;
    // Refuse a script that another coordinator may have run already. Other commands can detect an earlier run from
    // their keys, but a script may use different keys in each run.
    if (store.records.isRepeated) throw new Refused('another node may have run the script', true);
    store.records.hasScripts = true;
    // An earlier command of the pipeline may free space for the script, so the commands are sent again one by one.
    if (this.quotaRefusal !== undefined && store.isPipelined) throw new TooMuch(this.quotaRefusal);
  }

  run(commands: readonly Command[], openReads: OpenReads<OpenRead>): Results | OpenRead {
    this.runAtOnce(commands);
    const results = this.#results();
    return this.#longRead === undefined ? results : this.#inPieces(this.#longRead, openReads);
  }

  /** Runs the commands of a long write in steps. A long write has no scripts and no long read. */
  *steps(commands: readonly Command[]): Generator<undefined, Results> {
    yield* this.runInSteps(commands);
    return this.#results();
  }

  /** Returns the replies, followed by the published messages. */
  #results(): Results {
    this.#counts?.commit();
    return this.#published === undefined ? this.#replies : this.#replies.concat(this.#published);
  }

  /**
   * Returns a long reply in pieces. Each piece except the last is followed by the id of this node and the name under
   * which it keeps the rest of the reply.
   */
  #inPieces(read: LongRead, openReads: OpenReads<OpenRead>): OpenRead {
    const { protocol, services, store } = this;
    store.budget.lift();
    const goOn = (): Results | undefined => {
      const piece = read.goOn(protocol);
      if (piece === undefined) return undefined;
      const place = piece.isLast ? [] : [Buffer.from(`${services.config.id} ${openReads.put(open)}`)];
      return [piece.bytes, ...place].map((value) => ({ applied: true, value }));
    };
    const open = { diskWait: store.diskWait, goOn, close: () => read.close() };
    return open;
  }

  protected get counts(): RunCounts {
    return (this.#counts ??= new RunCounts(this.services.commandStats));
  }

  protected get writtenRecords(): number {
    return this.store.records.writtenRecords;
  }

  protected replicateAgain(key: Buffer): void {
    this.store.replicateAgain(key);
  }

  protected prepare(spec: CommandSpec, args: Command, wrapper: Wrapper | undefined): Runnable | undefined {
    const progress = wrapper?.progress;
    if (progress !== undefined) {
      const [removal, push] = [REMOVALS[spec.name], PUSHES[spec.name]];
      const clientReply = (reply: RespValue): number => Number((reply as readonly RespValue[])[0]);
      if (removal !== undefined) return { run: () => removeSome(this.store, removal, args, progress), clientReply };
      if (push !== undefined) return { run: () => pushSome(this.store, push, args, progress), clientReply };
    }
    if (wrapper?.attempt?.isFirst === false && spec.runAgain !== undefined) return { run: spec.runAgain };
    return (spec.run ?? spec.operation) && (OWN_RUNS.get(spec.name) ?? spec);
  }

  /**
   * Runs one command and returns its reply. Its key lookups are counted inside `store.run`, so that the first command
   * of a request can still run again after a wait for the disk.
   */
  protected execute({ run, operation, read }: Runnable, args: Command, spec: CommandSpec): RespValue {
    const { store } = this;
    try {
      return store.run(() => {
        this.cacheUse?.noteReads(spec, args);
        if (hasLookups(spec.lookups, args)) countLookups(spec, args, store, this.counts);
        if (operation === undefined) return (run as Run)(store, args) as RespValue;
        let change = checkedOperation(operation, args, store, store.valueBytesMax);
        if (this.request !== undefined) change &&= this.#withToken(change, this.request.token);
        return change ? operation.reply(store.change(args[1] as Buffer, change), args) : (read as Read)(store, args);
      });
    } catch (error) {
      return replyOfError(store, error);
    }
  }

  /** Gives a lone increment its request's id, because a retry that is decided locally looks for the id in the counter. */
  #withToken(change: SingleOperation, requestToken: Uint8Array): SingleOperation {
    const isAlone = this.#commandCount === 2 && !this.store.records.hasScripts;
    return isAlone && (change.type === 'add' || change.type === 'add-float') ? { ...change, requestToken } : change;
  }

  protected *finish(_: Command, first: RespValue): Generator<undefined, RespValue> {
    for (;;) {
      yield;
      try {
        const { done, value = first } = this.store.runRest();
        if (done) return value as RespValue;
      } catch (error) {
        return replyOfError(this.store, error);
      }
    }
  }

  protected addReply(command: Command, reply: RespValue | LongRead): void {
    if (reply instanceof LongRead) return void (this.#longRead = reply);
    // A reply is in memory twice: encoded here, and in the message that carries it.
    this.store.budget.keep(2 * bytesIn(reply));
    this.#writer.write(reply, this.protocol);
    const value = this.#writer.take();
    this.#replies.push({ applied: true, value });
    const reportTo = wrapperOf(command)?.attempt?.reportTo;
    if (reportTo !== undefined && !isNothing(encoded(value))) this.services.waitingClients.reportReply(reportTo, value);
  }

  publishLater(args: Command): void {
    this.store.budget.keepOverhead(RESULT_BYTES);
    this.store.budget.keep(2 * bytesIn(args));
    (this.#published ??= []).push(resultOfMessage(args));
  }
}

function nextPiece(
  openReads: OpenReads<OpenRead>,
  [, name, isDropped]: readonly Buffer[],
): readonly SequenceResult[] | OpenRead {
  const open = openReads.take(String(name));
  if (open !== undefined && isDropped === undefined) return open;
  open?.close();
  return [{ rejected: 'ERR kvd: the rest of the reply is no longer available' }];
}

/** Converts an error of the command into its reply. Throws if the error must end the whole request. */
function replyOfError(transaction: ReplicatedStore, error: unknown): RespValue {
  if (error instanceof TooMuch) throw error;
  // If a repeated request finds that its keys have changed, do not reply with the command's error. An earlier run of
  // the request may have found another type in the key, and succeeded.
  if (error instanceof Refused && transaction.records.hasChangedKeys) throw changedSince();
  if (error instanceof Refused && !error.isUnclear) return failure(error.message);
  if (error instanceof ReplicationError && error.code.startsWith('REPLICATION_'))
    return failure(`ERR kvd: ${error.message}`);
  throw error;
}
