/** The leader's side: runs the commands and scripts of one transaction, and encodes their replies. */
import {
  bytesIn,
  checkedPattern,
  type Command,
  type DataCommand,
  encodeReply,
  failure,
  type Fate,
  isFailure,
  Refused,
  type RespProtocol,
  type RespValue,
  RespWriter,
  type Run,
  spells,
  TooMuch,
  unlessRefused,
  weightOf,
} from '@kvd/redis';
import { resolve } from '../../commands/dispatch.ts';
import { timeReply } from '../../commands/server/server.ts';
import type { NodeServices } from '../../database/cluster-services.ts';
import { type CommandSpec, isReadOnly, keysOf } from '../../database/command-spec.ts';
import { isNothing } from '../../database/encoded-replies.ts';
import { CacheUse } from '../../database/eviction/cache-use.ts';
import { internalSpec, unwrapped, WATCH_AFTER } from '../../database/executor/internal-commands.ts';
import { countLookups, hasLookups } from '../../database/executor/key-lookups.ts';
import { hasEvents, runWithEvents } from '../../database/messages/command-events.ts';
import { MessageLists } from '../../database/messages/message-lists.ts';
import { deferPublish, isPublish } from '../../database/messages/publish.ts';
import { replyOfError } from '../../database/reply-errors.ts';
import { runScript, type Surroundings } from '../../database/scripts/script-run.ts';
import { decodeShipped, isShipped } from '../../database/scripts/shipping.ts';
import { Speculation, SPECULATION_ENDED } from '../../database/scripts/speculation.ts';
import { hasCode, reportBug } from '../../errors.ts';
import { memoryPlan } from '../../resources/memory-plan.ts';
import { BUFFER, COMMAND, type List, PackedList } from '../../resources/packed-list.ts';
import { SHORT_OF_MEMORY, TAKES_LONG, WORK_BYTES_PER_STEP } from '../../resources/request-budget.ts';
import { RunCounts } from '../../stats/run-counts.ts';
import { type Execution, type LeaderCommands, noSpace } from '../context.ts';
import type { PagedStore } from '../store/paged-store.ts';
import { STILL_SORTING } from '../store/scope.ts';
import { finishCommand, inBulk, inParts, splitOf } from './long-commands.ts';
import { encoded, flushProblem } from './requests.ts';
import { isForShard, usesAllKeys } from './shards.ts';

const NOT_ON_KEYS = failure('ERR kvd: the command does not run on keys');
const KEY_BY_KEY = new Set(['mget', 'exists', 'touch']);
const IGNORING_VALUES = new Set(
  'exists touch type ttl pttl del unlink mset msetex msetnx setnx setex psetex'.split(' '),
);

export class CommandsAtLeader implements LeaderCommands {
  readonly isForShard = isForShard;
  readonly #services: () => NodeServices;
  readonly #writer = new RespWriter();
  readonly #messageLists: MessageLists;

  constructor(services: () => NodeServices) {
    this.#services = services;
    this.#messageLists = new MessageLists(services);
  }

  run(store: PagedStore, execution: Execution): List<Buffer> {
    const transaction = new LeaderTransaction(store, this.#services().inDatabase(execution.database), execution);
    const { commands } = execution;
    if (commands.length === 1) return [transaction.answer(commands.at(0) as Command, this.#writer)];
    const replies = new PackedList(BUFFER);
    let items = commands.length;
    for (const command of commands) {
      if (store.isLong((items += extraItemsOf(command)))) throw TAKES_LONG;
      replies.push(transaction.answer(command, this.#writer));
    }
    return replies;
  }

  *runInSteps(store: PagedStore, execution: Execution): Generator<undefined, List<Buffer>> {
    const transaction = new LeaderTransaction(store, this.#services().inDatabase(execution.database), execution);
    const { commands } = execution;
    if (commands.length === 1) return [yield* transaction.answerInSteps(commands.at(0) as Command, this.#writer)];
    const replies = new PackedList(BUFFER);
    let items = 0;
    for (const command of commands) {
      if (items >= store.sizes.items) {
        items = 0;
        yield;
      }
      replies.push(yield* transaction.answerInSteps(command, this.#writer));
      items += 1 + extraItemsOf(command);
    }
    return replies;
  }

  onUndone(): void {
    this.#services().lua.resetLibraries();
  }

  keysOf(command: Command): readonly Buffer[] {
    const { args } = unwrapped(command);
    const spec = internalSpec(args) ?? resolve(args).spec;
    return spec === undefined || isPublish(spec) ? [] : keysOf(spec, args);
  }

  ignoresValues(command: Command): boolean {
    const { name, spec } = resolve(command);
    if (name !== 'set') return IGNORING_VALUES.has(name);
    // A SET that compares the old value is no operation.
    return spec?.operation !== undefined && !command.some((each, i) => i > 2 && spells(each, 'get'));
  }

  patternOfKeys(command: Command): Buffer | undefined {
    const isKeys = command.length === 2 && spells(command[0] as Buffer, 'keys');
    return isKeys && unlessRefused(() => checkedPattern(command[1] as Buffer)) ? command[1] : undefined;
  }

  replyOfError(error: unknown): Buffer {
    const isBug = !(error instanceof Refused || hasCode(error));
    return encodeReply(replyOfError(isBug ? reportBug(this.#services().runtime.log, error) : error), 2);
  }

  isNothing(reply: Buffer): boolean {
    return isNothing(encoded(reply));
  }

  publish(messages: List<Command>, id: string, done: () => void): void {
    this.#messageLists.publish(messages, id, done);
  }
}

function extraItemsOf(command: Command): number {
  return Math.max(0, command.length - 5) / 2;
}

function tooMuchOutput(bytesMax: number, advice: string): TooMuch {
  return new TooMuch(
    `ERR kvd: the replies and messages of a command or transaction can have at most ${Math.floor(bytesMax / 2 ** 20)} MB ${advice}; nothing was done`,
  );
}

class LeaderTransaction implements Surroundings {
  readonly services: NodeServices;
  readonly protocol: RespProtocol;
  readonly nowMs: number;
  /** That of the script that is running. */
  speculation: Speculation | undefined = undefined;
  readonly #store: PagedStore;
  readonly #execution: Execution;
  readonly #cacheUse: CacheUse | undefined;
  #outputBytes = 0;
  /** Publishes the events of the command that goes on in steps. */
  #publishEvents: ((reply: RespValue) => void) | undefined;

  constructor(store: PagedStore, services: NodeServices, execution: Execution) {
    this.services = services;
    this.protocol = execution.protocol;
    this.nowMs = store.nowMs;
    this.#store = store;
    this.#execution = execution;
    const cache = services.caches[services.database];
    this.#cacheUse = cache && new CacheUse(cache, store);
  }

  *answerInSteps(command: Command, writer: RespWriter): Generator<undefined, Buffer> {
    let reply = this.#replyTo(command);
    if (this.#store.rest !== undefined) {
      reply = yield* finishCommand(this.#store, command, reply);
      this.#publishEvents?.(reply);
      this.#publishEvents = undefined;
    }
    return this.answer(command, writer, reply);
  }

  /** Runs the command, unless its reply is given, and encodes the reply. */
  answer(command: Command, writer: RespWriter, reply = this.#replyTo(command)): Buffer {
    this.#store.lookups = undefined;
    this.#store.budget.endCommand();
    this.countOutput(weightOf(reply));
    writer.write(reply, this.protocol);
    return writer.take();
  }

  #replyTo(command: Command): RespValue {
    if (isShipped(command)) return this.#runScript(command);
    const { args, attempt } = unwrapped(command);
    const { spec, refusal } = resolve(args);
    if (spec === undefined) {
      if (isForShard(args)) return this.#replyTo(args.slice(1));
      if (WATCH_AFTER.equals(args[0] as Buffer)) this.#execution.keyToWatch = args[1];
      const internal = internalSpec(args);
      if (internal !== undefined) this.#cacheUse?.admit(internal, args);
      return internal === undefined
        ? refusal
        : this.#execute({ ...internal, paged: internal as DataCommand }, args, undefined);
    }
    if (isPublish(spec)) return deferPublish(args, this);
    if (spec.name === 'time') return timeReply(this.nowMs);
    if (attempt !== undefined) return this.#run(spec, { run: spec.runAgain } as DataCommand, args);
    this.#cacheUse?.admit(spec, args);
    return this.#execute(spec, args, isReadOnly(spec) ? this.protocol : undefined);
  }

  get quotaRefusal(): string | undefined {
    return this.#cacheUse?.refusal;
  }

  fate(): Fate {
    return (this.#store.fate ??= { isKept: false });
  }

  canRun(spec: CommandSpec): boolean {
    return spec.paged !== undefined;
  }

  runOnKeys(spec: CommandSpec, args: Command): RespValue {
    const reply = flushProblem(this.services, args) ?? this.#execute(spec, args, undefined);
    this.#counts.addCall(spec.fullName ?? spec.name, isFailure(reply));
    return reply;
  }

  get #counts(): RunCounts {
    return (this.#execution.counts ??= new RunCounts(this.services.commandStats));
  }

  publishLater(args: Command): void {
    this.countOutput(bytesIn(args));
    this.#execution.messages ??= new PackedList(COMMAND);
    this.#execution.messages.push(args);
  }

  /** Counts a reply or a message. Throws TooMuch. */
  countOutput(bytes: number): void {
    const { config, memory } = this.services;
    const { isWrite, outputBytesMax } = this.#execution;
    this.#outputBytes += bytes;
    if (this.#outputBytes > outputBytesMax) throw tooMuchOutput(outputBytesMax, 'here; send it in smaller parts');
    if (isWrite && !memory.affords(this.#outputBytes, memoryPlan(config).assuredReceiptBytes))
      throw tooMuchOutput(memoryPlan(config).assuredReceiptBytes, SHORT_OF_MEMORY);
    this.#store.budget.keep(bytes);
  }

  #execute(spec: CommandSpec, args: Command, protocol: RespProtocol | undefined): RespValue {
    const { flags, name } = spec;
    this.#store.lookups = undefined;
    const paged = args.length > this.#store.sizes.longItems ? this.#splitIfLong(spec, args) : spec.paged;
    if (this.#store.guard !== undefined && usesAllKeys(spec))
      this.#store.guard.admitAll(
        this.#store.access,
        name === 'scan' && protocol !== undefined && this.#store.takesPieces,
      );
    const listsKeys = this.#store.takesPieces && protocol !== undefined && (name === 'keys' || name === 'scan');
    if (listsKeys && this.#store.mayRunAgain && this.#store.prepareCursor?.() === false) throw STILL_SORTING;
    this.#execution.addsData ||= flags.includes('denyoom');
    if (this.#execution.isDiskFull && this.#execution.addsData) throw new TooMuch(noSpace(this.services.runtime));
    if (name === 'flushdb' && !this.#store.hasMissed) {
      const { runtime, database } = this.services;
      runtime.log('warn', 'flush', { command: 'FLUSHDB', database, keys: this.#store.keyCount });
    }
    if (this.#cacheUse !== undefined) this.#noteReads(this.#cacheUse, spec, args);
    if (spec.lookups !== undefined) this.#countLookups(spec, args);
    const reply = paged === undefined ? NOT_ON_KEYS : this.#run(spec, paged, args, protocol);
    this.#cacheUse?.noteWrite(spec, args);
    return reply;
  }

  /** The store counts the command's own lookups where it can, which saves a second lookup of each key. */
  #countLookups(spec: CommandSpec, args: Command): void {
    const isKeyByKey = spec.firstKey === spec.lastKey ? spec.findKeys === undefined : KEY_BY_KEY.has(spec.name);
    if (spec.lookups === 'all' && isKeyByKey) {
      this.#store.lookups = this.#counts;
      this.#store.countedKey = undefined;
    } else if (hasLookups(spec.lookups, args)) countLookups(spec, args, this.#store, this.#counts);
  }

  #splitIfLong(spec: CommandSpec, args: Command): DataCommand | undefined {
    const [store, { paged }] = [this.#store, spec];
    const split = store.onLongWork === 'run' ? undefined : splitOf(store, spec, args);
    if (split === undefined || paged?.run === undefined || paged.operation !== undefined) return paged;
    if (store.onLongWork === 'throw') throw TAKES_LONG;
    return {
      ...paged,
      run: () => store.defer(inBulk(store, spec, args, split) ?? inParts(store, paged.run as Run, args, split)),
    };
  }

  #noteReads(cacheUse: CacheUse, spec: CommandSpec, args: Command): void {
    const run: Run = () => {
      cacheUse.noteReads(spec, args);
      return null;
    };
    this.#store.execute({ run } as DataCommand, args);
  }

  #run(spec: CommandSpec, command: DataCommand, args: Command, protocol?: RespProtocol): RespValue {
    if (!hasEvents(this, spec)) return this.#store.execute(command, args, protocol);
    const execute = (run: Run): RespValue => this.#store.execute({ run } as DataCommand, args);
    const postpone = (publish: (reply: RespValue) => void): boolean => {
      if (this.#store.rest !== undefined) this.#publishEvents = publish;
      return this.#store.rest !== undefined;
    };
    return runWithEvents(this, args, { run: command.run, execute, postpone });
  }

  #runScript(command: Command): RespValue {
    const { lua } = this.services;
    const before = lua.stepsTaken;
    const call = decodeShipped(this.services, command);
    // The first key has chosen this shard. If the second is elsewhere, a run here would most likely be wasted.
    if (call.keys[1]?.length) this.#store.guard?.admit(call.keys[1], 'scan');
    const { onLongWork } = this.#store;
    this.#store.onLongWork = 'run';
    this.speculation = new Speculation(this.#store);
    let reply: RespValue = null;
    try {
      reply = runScript(call, this);
    } catch (error) {
      // The later commands may find more that has to be fetched.
      if (error !== SPECULATION_ENDED) throw error;
    }
    this.#store.onLongWork = onLongWork;
    this.#store.budget.work((lua.stepsTaken - before) * WORK_BYTES_PER_STEP);
    return reply;
  }
}
