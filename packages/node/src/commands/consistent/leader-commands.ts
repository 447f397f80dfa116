/** The leader's side: runs the commands and scripts of one transaction, and encodes their replies. */
import type { Command, DataCommand, RespProtocol, RespValue, Run } from '@kvd/redis';
import { bytesIn, encodeReply, failure, RespWriter, TooMuch, weightOf } from '@kvd/redis';
import type { Execution, LeaderCommands } from '../../consistent/context.ts';
import type { PagedStore } from '../../consistent/store/paged-store.ts';
import type { NodeServices } from '../../driver/services.ts';
import { type CommandSpec, isReadOnly, keysOf } from '../command-spec.ts';
import { isNothing } from '../common/encoded-replies.ts';
import { replyOfError } from '../common/reply-errors.ts';
import { resolve } from '../dispatch.ts';
import { internalSpec, unwrapped } from '../execution/internal-commands.ts';
import { hasEvents, runWithEvents } from '../notifications/command-events.ts';
import { deferPublish, isPublish, publish } from '../pubsub/publish.ts';
import { runScript, type Surroundings, WORK_BYTES_PER_STEP } from '../scripts/script-run.ts';
import { decodeShipped, isShipped } from '../scripts/shipping.ts';
import { encoded, flushProblem } from './requests.ts';

const DISK_FULL =
  'NOREPLICAS kvd: the disks of this consistent database are nearly full; free space or delete keys; nothing was done';
const NOT_ON_KEYS = failure('ERR kvd: the command does not run on keys');

export function commandsAtLeader(services: () => NodeServices): LeaderCommands {
  const writer = new RespWriter();
  return {
    run: (store, execution) => {
      const transaction = new LeaderTransaction(store, services().inDatabase(execution.database), execution);
      return execution.commands.map((command) => {
        const reply = transaction.replyTo(command);
        store.budget.endCommand();
        store.budget.keep(weightOf(reply));
        writer.write(reply, execution.protocol);
        return writer.take();
      });
    },
    keysOf: (command) => {
      const { args } = unwrapped(command);
      const spec = internalSpec(args) ?? resolve(args).spec;
      return spec === undefined ? [] : keysOf(spec, args);
    },
    replyOfError: (error) => encodeReply(replyOfError(error), 2),
    isNothing: (reply) => isNothing(encoded(reply)),
    publish: (messages, id, done) => {
      const sentTo = new Set<string>();
      for (const [i, command] of messages.entries()) publish(services(), command, { sentTo, id: `${id} ${i}` });
      services().subscriptions.whenDelivered(sentTo, done);
    },
  };
}

class LeaderTransaction implements Surroundings {
  readonly services: NodeServices;
  readonly protocol: RespProtocol;
  readonly nowMs: number;
  readonly #store: PagedStore;
  readonly #execution: Execution;

  constructor(store: PagedStore, services: NodeServices, execution: Execution) {
    this.services = services;
    this.protocol = execution.protocol;
    this.nowMs = store.nowMs;
    this.#store = store;
    this.#execution = execution;
  }

  replyTo(command: Command): RespValue {
    if (isShipped(command)) return this.#runScript(command);
    const { args, attempt } = unwrapped(command);
    const { spec, refusal } = resolve(args);
    if (spec === undefined) {
      const internal = internalSpec(args);
      return internal === undefined
        ? refusal
        : this.#execute({ ...internal, paged: internal as DataCommand }, args, undefined);
    }
    if (isPublish(spec)) return deferPublish(args, this);
    if (attempt !== undefined) return this.#run(spec, { run: spec.runAgain } as DataCommand, args);
    return this.#execute(spec, args, isReadOnly(spec) ? this.protocol : undefined);
  }

  canRun(spec: CommandSpec): boolean {
    return spec.paged !== undefined;
  }

  runOnKeys(spec: CommandSpec, args: Command): RespValue {
    return flushProblem(this.services, args) ?? this.#execute(spec, args, undefined);
  }

  publishLater(args: Command): void {
    this.#store.budget.keep(2 * bytesIn(args));
    this.#execution.messages.push(args);
  }

  #execute(spec: CommandSpec, args: Command, protocol: RespProtocol | undefined): RespValue {
    const { paged, flags, name } = spec;
    if (this.#execution.isDiskFull && flags.includes('denyoom')) throw new TooMuch(DISK_FULL);
    if (name === 'flushdb') {
      const { runtime, database } = this.services;
      runtime.log('warn', 'flush', { command: 'FLUSHDB', database, keys: this.#store.keyCount });
    }
    return paged === undefined ? NOT_ON_KEYS : this.#run(spec, paged, args, protocol);
  }

  #run(spec: CommandSpec, command: DataCommand, args: Command, protocol?: RespProtocol): RespValue {
    if (!hasEvents(this, spec)) return this.#store.execute(command, args, protocol);
    const execute = (run: Run): RespValue => this.#store.execute({ run } as DataCommand, args);
    return runWithEvents(this, args, { run: command.run, execute });
  }

  #runScript(command: Command): RespValue {
    const { lua } = this.services;
    const before = lua.stepsTaken;
    const reply = runScript(decodeShipped(this.services, command), this);
    this.#store.budget.work((lua.stepsTaken - before) * WORK_BYTES_PER_STEP);
    return reply;
  }
}
