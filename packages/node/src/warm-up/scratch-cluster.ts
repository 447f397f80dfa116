/**
 * Runs requests through two small nodes within this process, so that V8 compiles the code that serves them. Compiled code
 * belongs to the process, so the real node then has it too.
 *
 * The scratch nodes have their own files and sockets, all in memory. So they can touch no user's key, count in no
 * statistic, and cause no work at another member. Each is an entry node, a coordinator, a leader and a replica.
 */
import { Buffer } from 'node:buffer';
import { InlineRunner, MemoryFileSystem } from '@kvd/lsm/testing';
import { type Command, encodeReply } from '@kvd/redis';
import { KvdNode } from '../node.ts';
import { MemoryNetwork } from '../runtime/memory-network.ts';
import { NextStep } from '../runtime/next-step.ts';
import type { Network, Runtime, WarmUpResult, WarmUpWork } from '../runtime/runtime.ts';
import type { NodeConfig } from '../settings/config.ts';
import { Workload } from './workload.ts';

const HOST = '127.0.0.1';
const PORTS = [7379, 7380];
/** Many, so that the warm-up gets most of each turn of the event loop beside the real node's replicas. */
const CLIENTS = 64;
/** V8 optimizes a function after some thousand calls, and most functions run only for a part of the requests. */
const REQUESTS = 12_000;
/** With small memtables, requests also read tables, and the files take little memory. */
const ENGINE = { memtableSizeBytes: 1024 * 1024, blockCacheSizeBytes: 128 * 1024, rowCacheSizeBytes: 64 * 1024 };
const WATCH_MS = 1000;
const SHARDS_MAX = 8;
const CONSISTENT_DATABASE = 1;
const PING: Command = [Buffer.from('PING')];
const PONG = Buffer.from('+PONG\r\n');
const ERROR = '-'.charCodeAt(0);

/** Resolves once the scratch nodes have stopped. Rejects if they cannot start. */
export async function runScratchCluster(real: Runtime, work: WarmUpWork): Promise<WarmUpResult> {
  const network = new MemoryNetwork(real.timers);
  const nodes = PORTS.map((port) => new KvdNode(configOf(port, work), runtimeOf(real, network)));
  const databases = [...(work.isAlwaysWritable ? [0] : []), ...(work.shards > 0 ? [CONSISTENT_DATABASE] : [])];
  const workload = new Workload(work.commands, work.valueBytes, real.random);
  const result = { requests: 0, errors: 0 };
  const goesOn = (): boolean => result.requests < REQUESTS && work.goesOn(result.requests / REQUESTS);
  const runClient = async (number: number): Promise<void> => {
    const client = new Client(network, PORTS[number % PORTS.length] as number);
    const database = databases[Math.floor(number / PORTS.length) % databases.length];
    await client.send([[Buffer.from('SELECT'), Buffer.from(`${database}`)]]);
    while (!client.isClosed && goesOn()) {
      const commands = workload.next();
      result.requests += commands.length;
      if (!(await client.send(commands)) && !client.isClosed) result.errors++;
    }
  };
  // A request that is stuck must not keep the real node from becoming ready, or from stopping.
  const over = Promise.withResolvers<void>();
  const watch: NextStep = new NextStep(real.timers, () => (goesOn() ? watch.after(WATCH_MS) : over.resolve()));
  try {
    await Promise.all(nodes.map((node) => node.start()));
    const clients = Promise.all(Array.from({ length: CLIENTS }, (_, number) => runClient(number)));
    watch.after(WATCH_MS);
    await Promise.race([clients, over.promise]);
  } finally {
    watch.stop();
    await Promise.all(nodes.map((node) => node.stop()));
  }
  return result;
}

function configOf(port: number, { shards }: WarmUpWork): NodeConfig {
  return {
    ...{ id: `scratch-${port}`, host: HOST, port, dataDirectory: '/scratch', engine: ENGINE, warmUpMs: 0 },
    initialMembers: PORTS.map((each) => `scratch-${each}=${HOST}:${each}`).join(),
    replicas: `${PORTS.length}`,
    ...(shards > 0 && { consistentDatabases: `${CONSISTENT_DATABASE}`, shards: Math.min(shards, SHARDS_MAX) }),
  };
}

/** It keeps as much of the real runtime as it can, because V8 compiles code for the objects that it has seen. */
function runtimeOf(real: Runtime, network: Network): Runtime {
  const { timers, clock } = real;
  const fileSystem = new MemoryFileSystem({ deferAsync: (completion) => timers.defer(completion) });
  const tasks = new InlineRunner({ fileSystem, timers, slices: { ms: 1, nowMs: () => clock.monotonicMs() } });
  return { ...real, network, fileSystem, tasks, tls: undefined, sharedSettings: undefined, log: () => {} };
}

class Client {
  isClosed = false;
  readonly #socket: ReturnType<Network['connect']>;
  #answered: (isOk: boolean) => void = () => {};
  #isOk: boolean | undefined;
  #awaitsPong = false;

  constructor(network: Network, port: number) {
    const closed = (): void => {
      this.isClosed = true;
      this.#answered(false);
    };
    this.#socket = network.connect({ host: HOST, port }, { data: (chunk) => this.#received(chunk), closed });
  }

  /** Resolves to false if the first reply is an error. A lone reply comes in one chunk, and a PING ends a pipeline. */
  send(commands: readonly Command[]): Promise<boolean> {
    this.#isOk = undefined;
    this.#awaitsPong = commands.length > 1;
    const all = this.#awaitsPong ? [...commands, PING] : commands;
    this.#socket.write(Buffer.concat(all.map((command) => encodeReply(command, 2))));
    return new Promise((resolve) => (this.#answered = resolve));
  }

  #received(chunk: Buffer): void {
    this.#isOk ??= chunk[0] !== ERROR;
    if (!this.#awaitsPong || chunk.subarray(-PONG.length).equals(PONG)) this.#answered(this.#isOk);
  }
}
