/** The coordinator's side of a `commands` operation: runs the commands on one transaction, and encodes their replies. */
import { Buffer } from 'node:buffer';
import {
  ARGUMENT_OVERHEAD_BYTES,
  bytesIn,
  failure,
  type Fate,
  isFailure,
  LongRead,
  Refused,
  type RespProtocol,
  type RespValue,
  RespWriter,
  type Run,
  spells,
  TooMuch,
  TYPE_OF_GROUP,
} from '@kvd/redis';
import {
  type CommandsOperation,
  decodeAddress,
  elementAddress,
  KEY_TYPES,
  ReplicationError,
  type SequenceResult,
} from '@kvd/replication';
import { addressOfKey } from '@kvd/replication/internal';
import { resolve } from '../../../commands/dispatch.ts';
import type { NodeServices } from '../../../database/cluster-services.ts';
import { type CommandSpec, keysOf } from '../../../database/command-spec.ts';
import { isNothing } from '../../../database/encoded-replies.ts';
import { CacheUse } from '../../../database/eviction/cache-use.ts';
import { internalSpec, NEXT_PIECE, unwrapped } from '../../../database/executor/internal-commands.ts';
import { countLookups, hasLookups } from '../../../database/executor/key-lookups.ts';
import type { OpenReads } from '../../../database/executor/open-reads.ts';
import { type Execution, hasEvents, type Publisher, runWithEvents } from '../../../database/messages/command-events.ts';
import { deferPublish, isPublish, isPublishCommand } from '../../../database/messages/publish.ts';
import { runScript, type Surroundings } from '../../../database/scripts/script-run.ts';
import { decodeShipped, isShipped } from '../../../database/scripts/shipping.ts';
import { TAKES_LONG, WORK_BYTES_PER_STEP } from '../../../resources/request-budget.ts';
import { RunCounts } from '../../../stats/run-counts.ts';
import { RESULT_BYTES, resultOfMessage } from '../../quorum/writes/transaction-messages.ts';
import { isOfPipeline, PIPELINED } from '../../requests/internal-operations.ts';
import type { LookedAt } from '../../requests/stages.ts';
import { isRepeatable } from '../../retries/repeatable-commands.ts';
import type { OpenRead, UnfinishedCommands } from '../replica-contract.ts';
import type { ReplicatedStore } from '../store/replicated-store.ts';
import { changedSince } from '../transactions/transaction-limits.ts';
import { removeSome } from './large-removals.ts';

interface Context extends Publisher {
  readonly cacheUse: CacheUse | undefined;
  /** Made when it is first used. */
  readonly counts: RunCounts;
  /** Publishes the events of the command that goes on in steps. */
  publishEvents: ((reply: RespValue) => void) | undefined;
}

export function commandsAtCoordinator(
  services: () => NodeServices,
  openReads: OpenReads<OpenRead>,
): (transaction: ReplicatedStore, operation: CommandsOperation) => readonly SequenceResult[] | UnfinishedCommands {
  const shared = { writer: new RespWriter(), openReads };
  return (transaction, operation) => {
    const commands = new CoordinatedCommands(
      shared,
      services().inDatabase(transaction.database),
      transaction,
      operation,
    );
    if (transaction.onLongWork === 'throw') return commands.runAtOnce();
    const steps = commands.runInSteps();
    return { diskWait: transaction.diskWait, goOn: () => steps.next().value };
  };
}

interface Shared {
  readonly writer: RespWriter;
  readonly openReads: OpenReads<OpenRead>;
}

class CoordinatedCommands implements Context {
  readonly services: NodeServices;
  readonly cacheUse: CacheUse | undefined;
  publishEvents: Context['publishEvents'] = undefined;
  #counts: RunCounts | undefined;
  readonly #shared: Shared;
  readonly #transaction: ReplicatedStore;
  readonly #operation: CommandsOperation;
  readonly #protocol: RespProtocol;
  readonly #replies: SequenceResult[] = [];
  readonly #published: SequenceResult[] = [];

  constructor(shared: Shared, services: NodeServices, transaction: ReplicatedStore, operation: CommandsOperation) {
    this.#shared = shared;
    this.services = services;
    this.#transaction = transaction;
    this.#operation = operation;
    this.#protocol = operation.protocol === 3 ? 3 : 2;
    transaction.budget.keepOverhead(
      ARGUMENT_OVERHEAD_BYTES * operation.commands.reduce((sum, { length }) => sum + length, 0),
    );
    const cache = (transaction.cache = services.caches[services.database]);
    this.cacheUse = cache && new CacheUse(cache, transaction, transaction.records.isRepeated);
  }

  get counts(): RunCounts {
    return (this.#counts ??= new RunCounts(this.services.commandStats));
  }

  readonly publishLater = (args: readonly Buffer[]): void => {
    this.#transaction.budget.keepOverhead(RESULT_BYTES);
    this.#transaction.budget.keep(2 * bytesIn(args));
    this.#published.push(resultOfMessage(args));
  };

  runAtOnce(): readonly SequenceResult[] | UnfinishedCommands {
    const transaction = this.#transaction;
    const { commands } = this.#operation;
    const replyToScript = commands.some(isShipped) ? scriptsOn(transaction, this.#protocol, this) : undefined;
    // An earlier command of the pipeline may make room for the script, so they are sent again one by one.
    if (replyToScript && this.cacheUse?.refusal !== undefined && isOfPipeline(this.#operation))
      throw new TooMuch(this.cacheUse.refusal);
    for (const command of commands) {
      if (commands.length > 1 && transaction.isLong(Math.max(commands.length, transaction.records.writtenRecords)))
        throw TAKES_LONG;
      const args = argumentsOf(command);
      if (spells(args[0] as Buffer, NEXT_PIECE)) return nextPiece(this.#shared.openReads, args);
      if (spells(args[0] as Buffer, PIPELINED)) break;
      const reply =
        replyToScript !== undefined && isShipped(args) ? replyToScript(args) : replyTo(transaction, args, this);
      if (reply instanceof LongRead) return this.#inPieces(reply);
      this.#add(args, reply as RespValue);
    }
    this.#counts?.commit();
    return this.#published.length === 0 ? this.#replies : this.#replies.concat(this.#published);
  }

  /** For a long write, which has neither scripts nor a long read. */
  *runInSteps(): Generator<undefined, readonly SequenceResult[]> {
    const transaction = this.#transaction;
    let items = 0;
    for (const command of this.#operation.commands) {
      const [args, { writtenRecords }] = [argumentsOf(command), transaction.records];
      let reply = replyTo(transaction, args, this) as RespValue;
      while (transaction.rest !== undefined) {
        yield;
        reply = this.#runRest(reply);
      }
      this.#add(args, reply);
      items += Math.max(1, transaction.records.writtenRecords - writtenRecords);
      if (items < transaction.sizes.items) continue;
      items = 0;
      yield;
    }
    this.#counts?.commit();
    return this.#replies.concat(this.#published);
  }

  /** Runs a step of the current command, and returns its reply so far. */
  #runRest(first: RespValue): RespValue {
    try {
      const { done, value = first } = this.#transaction.runRest();
      if (done) this.publishEvents?.(value as RespValue);
      return done ? (value as RespValue) : first;
    } catch (error) {
      return replyOfError(this.#transaction, error);
    } finally {
      if (this.#transaction.rest === undefined) this.publishEvents = undefined;
    }
  }

  #inPieces(read: LongRead): OpenRead {
    const [{ budget, diskWait }, { openReads }, { services }] = [this.#transaction, this.#shared, this];
    budget.lift();
    this.#counts?.commit();
    return inPieces(read, {
      protocol: this.#protocol,
      diskWait,
      keep: (open) => `${services.config.id} ${openReads.put(open)}`,
    });
  }

  #add(args: readonly Buffer[], reply: RespValue): void {
    const { writer } = this.#shared;
    // A reply is in memory twice: encoded here, and in the message that carries it.
    this.#transaction.budget.keep(2 * bytesIn(reply));
    writer.write(reply, this.#protocol);
    const value = writer.take();
    this.#replies.push({ applied: true, value });
    const reportTo = unwrapped(args).attempt?.reportTo;
    if (reportTo !== undefined && !isNothing({ kind: 'encoded', bytes: value }))
      this.services.waitingClients.reportReply(reportTo, value);
  }
}

/** Returns the function that runs a script of the request. Throws Refused. */
function scriptsOn(
  transaction: ReplicatedStore,
  protocol: RespProtocol,
  publisher: Context,
): (command: readonly Buffer[]) => RespValue {
  // Other commands find out from their keys whether they have run before. A script may use other keys each time.
  if (transaction.records.isRepeated) throw new Refused('another node may have run the script', true);
  transaction.records.hasScripts = true;
  const { services, publishLater } = publisher;
  const runOnKeys: Surroundings['runOnKeys'] = (spec, args) => {
    const reply = runSpec(transaction, publisher, { spec, args, run: spec.run as Run<ReplicatedStore> }) as RespValue;
    publisher.counts.addCall(spec.fullName ?? spec.name, isFailure(reply));
    return reply;
  };
  const quotaRefusal = publisher.cacheUse?.refusal;
  const fate = (): Fate => (transaction.fate ??= { isKept: false });
  const surroundings = { services, protocol, nowMs: transaction.nowMs, quotaRefusal, fate, runOnKeys, publishLater };
  let countedSteps = services.lua.stepsTaken;
  return (command) => {
    // Each script has its own limit on steps. This limits how many long ones a request may have.
    transaction.budget.work((services.lua.stepsTaken - countedSteps) * WORK_BYTES_PER_STEP);
    countedSteps = services.lua.stepsTaken;
    return runScript(decodeShipped(services, command), surroundings);
  };
}

interface Pieces extends Pick<OpenRead, 'diskWait'> {
  readonly protocol: RespProtocol;
  /** Stores the open read for the request for the next piece, and returns where it is. */
  readonly keep: (open: OpenRead) => string;
}

function inPieces(read: LongRead, { protocol, diskWait, keep }: Pieces): OpenRead {
  const open = {
    diskWait,
    goOn: (): readonly SequenceResult[] | undefined => {
      const piece = read.goOn(protocol);
      if (piece === undefined) return undefined;
      const result = { applied: true, value: piece.bytes };
      return piece.isLast ? [result] : [result, { applied: true, value: Buffer.from(keep(open)) }];
    },
    close: () => read.close(),
  };
  return open;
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

function argumentsOf(command: readonly Uint8Array[]): readonly Buffer[] {
  return command.every(Buffer.isBuffer) ? (command as readonly Buffer[]) : command.map((each) => Buffer.from(each));
}

function replyTo(transaction: ReplicatedStore, command: readonly Buffer[], publisher: Context): ReturnType<Run> {
  if (isPublishCommand(command)) return deferPublish(command, publisher);
  const { args, progress, attempt } = unwrapped(command);
  const spec = internalSpec(args) ?? resolve(args).spec;
  if (spec?.run === undefined) return resolve(args).refusal ?? failure('ERR kvd: the command does not run on keys');
  // As in Redis, a client that is already blocked is served even if the database has become full.
  if (attempt?.isFirst !== false) publisher.cacheUse?.admit(spec, args);
  const { removal } = spec;
  const run = (attempt?.isFirst === false && spec.runAgain) || spec.run;
  if (progress === undefined || removal === undefined) return runSpec(transaction, publisher, { spec, args, run });
  return runSpec(transaction, publisher, {
    ...{ spec, args, run: () => removeSome(transaction, removal, args, progress) },
    clientReply: (reply) => Number((reply as readonly RespValue[])[0]),
  });
}

interface Runnable extends Pick<Execution<ReplicatedStore>, 'clientReply'> {
  readonly spec: CommandSpec;
  readonly args: readonly Buffer[];
  readonly run: Run<ReplicatedStore>;
}

function runSpec(
  transaction: ReplicatedStore,
  publisher: Context,
  { spec, args, run, clientReply }: Runnable,
): ReturnType<Run> {
  const execute = (each: Run<ReplicatedStore>): RespValue =>
    runCommand(transaction, () => {
      publisher.cacheUse?.noteReads(spec, args);
      if (hasLookups(spec.lookups, args)) countLookups(spec, args, transaction, publisher.counts);
      return each(transaction, args);
    }) as RespValue;
  publisher.cacheUse?.noteWrite(spec, args);
  if (!hasEvents(publisher, spec)) return execute(run);
  const postpone = (publish: (reply: RespValue) => void): boolean => {
    if (transaction.rest !== undefined) publisher.publishEvents = publish;
    return transaction.rest !== undefined;
  };
  return runWithEvents(publisher, args, { run, execute, clientReply, postpone });
}

function runCommand(transaction: ReplicatedStore, command: () => ReturnType<Run>): ReturnType<Run> {
  try {
    return transaction.run(command);
  } catch (error) {
    return replyOfError(transaction, error);
  }
}

/** An error of the command becomes its reply. One that ends the whole request is thrown. */
function replyOfError(transaction: ReplicatedStore, error: unknown): RespValue {
  if (error instanceof TooMuch) throw error;
  // A first run may have found another type, and succeeded.
  if (error instanceof Refused && transaction.records.hasChangedKeys) throw changedSince();
  if (error instanceof Refused && !error.isUnclear) return failure(error.message);
  if (error instanceof ReplicationError && error.code.startsWith('REPLICATION_'))
    return failure(`ERR kvd: ${error.message}`);
  throw error;
}

export function areRepeatable({ commands, watched }: CommandsOperation): boolean {
  const mayRepeat = (args: readonly Buffer[]): boolean =>
    spells(args[0] as Buffer, PIPELINED) || isRepeatable(resolve(args).spec, args);
  return watched.length === 0 && commands.every((command) => mayRepeat(unwrapped(argumentsOf(command)).args));
}

/** Key flags of commands that return elements to the client and remove them. */
const TAKES = ['access', 'delete'] as const;

/** The records and collections that the commands read. `address`: the record of their first key. */
export function lookedAt({ commands }: CommandsOperation, address: Uint8Array): LookedAt {
  const { slot, keyspace, generation } = decodeAddress(address);
  const records = new Map<string, Uint8Array>();
  const keys = new Map<string, Uint8Array>();
  let hasWhole = false;
  let isTaking = false;
  let needsValues = false;
  for (const command of commands) {
    const { args } = unwrapped(argumentsOf(command));
    const spec = internalSpec(args) ?? resolve(args).spec;
    if (spec === undefined || isPublish(spec)) continue;
    const isWhole = spec.elementsOf === undefined;
    hasWhole ||= isWhole;
    needsValues ||= !spec.needsNoValue;
    isTaking ||= isWhole && TAKES.every((flag) => spec.keyFlags?.includes(flag) === true);
    for (const key of keysOf(spec, args)) {
      const text = key.toString('latin1');
      let ofKey = keys.get(text);
      if (ofKey === undefined) {
        const made = addressOfKey(slot, keyspace, generation, key);
        keys.set(text, (ofKey = made));
        if (!made.equals(address)) records.set(made.toString('latin1'), made);
      }
      const type = KEY_TYPES.indexOf(TYPE_OF_GROUP[spec.group] ?? 'string');
      for (const name of spec.elementsOf?.(args) ?? []) {
        const element = elementAddress(ofKey, type, name);
        records.set(element.toString('latin1'), element);
      }
    }
  }
  // A transaction that reads a whole collection runs only on a node that is not behind on any of its keys (command-runner.ts).
  const collections = hasWhole ? [...keys.values()] : [];
  return { records: [...records.values()], collections, isTaking, needsValues, hasScripts: commands.some(isShipped) };
}
