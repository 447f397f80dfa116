/** Runs client commands against one LocalNode, without sockets, and counts the records that they read. */

import type { Cursor } from '@kvd/lsm';
import {
  type Consistency,
  FAMILY,
  type ReadOutcome,
  VersionVector,
  type WriteOperation,
  type WriteOutcome,
} from '@kvd/replication';
import { whole } from '../../../../test/simulation/world/encoded-reply.ts';
import { errorOf, type RespValue } from '../../../redis/src/resp/value.ts';
import { AlwaysWritableDatabase } from '../../src/always-writable/commands/always-writable-database.ts';
import { commandsAtCoordinator } from '../../src/always-writable/replica/commands/coordinated-commands.ts';
import { resolveFor } from '../../src/clients/command-intake.ts';
import { type CommandOwner, RunningCommand } from '../../src/clients/running-command.ts';
import { SlotQueues } from '../../src/clients/slot-queues.ts';
import { kindOf, type DatabaseServices } from '../../src/database/database.ts';
import { OpenReads } from '../../src/database/executor/open-reads.ts';
import { run } from '../../src/database/run-command.ts';
import { MemoryAccount } from '../../src/resources/memory-account.ts';
import { Scheduler } from '../../src/resources/scheduler.ts';
import { Session } from '../../src/sessions/session.ts';
import { CommandStats } from '../../src/stats/command-stats.ts';
import { addressOf, LocalNode, type LocalNodeOptions } from '../always-writable/replica/local-node.ts';
import { COMMAND_TABLE } from '../../../../test/simulation/world/command-table.ts';
import { ALL_CURRENT } from '../fakes/member-versions.ts';

/** In a key of the engine, the family follows slot, database and generation. */
const FAMILY_AT = 8;
const NO_CONTEXT = VersionVector.EMPTY.encode();

export type Reply = string | number | null | readonly Reply[];

export class LocalEntry {
  readonly node: LocalNode;
  readonly session: Session = new Session();
  /** Point reads and cursor steps of the engine. */
  reads = 0;
  /** Deleted entries that cursors skip are not among them, so this counts the cursors over the score index. */
  scoreIndexWalks = 0;
  /** Called before each request. An outcome that it returns replaces the request. */
  intercept: (operation: WriteOperation) => WriteOutcome | undefined = () => undefined;
  /** May replace the outcome of each read. */
  interceptRead: (outcome: ReadOutcome) => ReadOutcome = (outcome) => outcome;
  /** Calls of `Entry.read`. */
  readRequests = 0;
  /** How the bytes of replies become text. */
  encoding: BufferEncoding = 'utf8';
  /** Set over the consistency of all requests. */
  consistency: Partial<Consistency> = {};
  #requests = 0;
  readonly #underWay = new Set<() => boolean>();

  static async start(options: LocalNodeOptions = {}): Promise<LocalEntry> {
    return new LocalEntry(await LocalNode.start({ members: 1, replicas: 1, ...options }));
  }

  constructor(node: LocalNode) {
    this.node = node;
    node.commands = commandsAtCoordinator(
      () => this.#services(),
      new OpenReads({ timers: node.time, clock: node.time }),
    );
    this.#countReads();
  }

  async restart(): Promise<void> {
    await this.node.restart();
    this.node.agree();
    this.#countReads();
  }

  /** Sends the commands as a pipeline would, each before the previous one is answered. Errors are their text. */
  pipeline(...lines: readonly (string | readonly (string | number | Buffer)[])[]): readonly Reply[] {
    const replies: Reply[] = [];
    let waiting = lines.length;
    const owner: CommandOwner = {
      session: this.session,
      queues: new SlotQueues<RunningCommand>((command) => {
        command.stage = 'running';
        if (command.failure !== undefined) command.reply(command.failure);
        else if (!kindOf(command.services).runPipeline(command)) run(command.resolved, command);
      }),
      answered: (command, value) => {
        whole(value, (all) => {
          replies[commands.indexOf(command)] = plain(all, this.encoding);
          waiting--;
        });
        if (command.order === 'slot') owner.queues.leave(command);
      },
    };
    const commands: RunningCommand[] = [];
    const services = this.#services();
    for (const line of lines) {
      const words = typeof line === 'string' ? line.split(' ') : line;
      const args = words.map((word) => Buffer.from(typeof word === 'number' ? String(word) : word));
      const command = new RunningCommand(owner, services, args, resolveFor(services, this.session, args, 0));
      commands.push(command);
      if (command.order === 'slot') owner.queues.enter(command);
      else owner.queues.start(command);
    }
    owner.queues.startHeld();
    for (let ms = 0; waiting > 0; ms++) {
      if (ms > 100_000) throw new Error(`no reply to ${lines.join(', ').slice(0, 100)}`);
      this.node.time.advance(1);
      this.node.settle();
      for (const isDone of [...this.#underWay]) if (isDone()) this.#underWay.delete(isDone);
    }
    return replies;
  }

  say(line: string): Reply {
    return this.pipeline(line)[0] as Reply;
  }

  /** The number of records that the command reads. */
  cost(line: string): number {
    const before = this.reads;
    this.say(line);
    return this.reads - before;
  }

  #countReads(): void {
    const { engine } = this.node;
    const [getSync, open] = [engine.getSync.bind(engine), engine.cursor.bind(engine)];
    engine.getSync = (...args) => {
      this.reads++;
      return getSync(...args);
    };
    engine.cursor = (...args): Cursor => {
      const cursor = open(...args);
      if (args[0]?.gte?.[FAMILY_AT] === FAMILY.scores) this.scoreIndexWalks++;
      const step = cursor.step.bind(cursor);
      cursor.step = () => {
        this.reads++;
        return step();
      };
      return cursor;
    };
  }

  #services(): DatabaseServices {
    const { time, ring } = this.node;
    const write = (key, operation, _consistency, done) => this.#write(key, operation, done);
    const read = (key, _consistency, done, options) => {
      this.readRequests++;
      const address = addressOf(String(key));
      const record = this.node.replica.read(address);
      const elements = options?.subkeys?.map((subkey) => this.node.replica.read(Buffer.concat([address, subkey])));
      time.set(0, () => done(this.interceptRead({ status: 'ok', record, elements, answered: 1, degraded: false })));
    };
    const services = {
      memory: new MemoryAccount(64 * 1024 * 1024, { defer: setImmediate }),
      config: { maxMemoryBytes: 512 * 1024 * 1024, id: 'n1', maxValueBytes: 2 ** 23, transactions: 'per-slot' },
      runtime: { clock: time, timers: time },
      scheduler: new Scheduler({ clock: time, timers: time }),
      commandTable: COMMAND_TABLE,
      versions: ALL_CURRENT,
      database: 0,
      generation: () => 0,
      mark: () => 0,
      nowMs: () => this.node.wallMs,
      ring: () => ring,
      members: () => [],
      keyspaceOf: () => undefined,
      consistency: () => ({ mode: 'sloppy', r: 1, w: 1, ...this.consistency }) as Consistency,
      livesFromMs: () => this.node.wallMs,
      caches: [],
      commandStats: new CommandStats(),
      hot: { note: () => {} },
      events: { isOn: false },
      inDatabase: () => services,
      executorServices: () => services,
    };
    services.kinds = { alwaysWritable: new AlwaysWritableDatabase(services, { read, query: write, write }) };
    return services as unknown as DatabaseServices;
  }

  #write(key: Uint8Array, operation: WriteOperation, done: (outcome: WriteOutcome) => void): void {
    const replaced = this.intercept(operation);
    if (replaced !== undefined) return void this.node.time.set(0, () => done(replaced));
    const requestId = { entry: 'n1', incarnation: 1, n: (this.#requests += 1024) };
    const told = this.node.coordinate(String(key), undefined, { operation, requestId, isPartial: false });
    this.#underWay.add(() => {
      const { result, events, detail } = told;
      if (result !== undefined) done({ status: 'ok', context: NO_CONTEXT, acknowledged: 1, hinted: 0, result });
      else if (events.length > 0) done({ status: 'failed', reason: 'rejected', detail: detail ?? '' });
      return events.length > 0;
    });
  }
}

function plain(value: RespValue, encoding: BufferEncoding): Reply {
  const item = (each: RespValue): Reply => plain(each, encoding);
  if (Array.isArray(value)) return value.map(item);
  if (value === null || typeof value === 'number' || typeof value === 'string') return value;
  if (value instanceof Uint8Array) return Buffer.from(value).toString(encoding);
  if (typeof value === 'object' && 'items' in value) return value.items.map(item);
  return errorOf(value) ?? (value as { readonly text: string }).text;
}

/** `count` items that `item` makes of 0, 1, 2 …, separated by blanks. */
export function series(count: number, item: (i: number) => string = String): string {
  return Array.from({ length: count }, (_, i) => item(i)).join(' ');
}
