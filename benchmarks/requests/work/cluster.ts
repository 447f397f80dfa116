/** Real nodes in a simulated world, and their clients. */
import { InlineRunner, MemoryFileSystem } from '@kvd/lsm/testing';
import { KvdNode, type NodeConfig } from '@kvd/node';
import { nodeMac } from '../../../packages/node/src/runtime/node-mac.ts';
import type { Log, Runtime, Socket } from '../../../packages/node/src/runtime/runtime.ts';
import { PauseWatch } from '../../../packages/node/src/stats/pause-watch.ts';
import { SeedRandom } from '../../../test/simulation/world/random.ts';
import { Bytes, World } from './world.ts';

export const NODES = 3;
export const CLIENTS = 48;
export const START_MS = 1_760_000_000_000;
const [HOST, PORT] = ['127.0.0.1', 7379];
/** A new cluster has elected its leaders and compared its replicas by then. */
const SETTLE_MS = 20_000;

export async function startCluster(size: number, config: Partial<NodeConfig>): Promise<World> {
  return (await startNodes(size, config)).world;
}

/** A member that keeps its directory across restarts. */
export class Member {
  readonly #world: World;
  readonly #config: NodeConfig;
  readonly #runtime: Runtime;
  #node: KvdNode | undefined;

  constructor(world: World, config: NodeConfig & { readonly id: string }) {
    this.#world = world;
    this.#config = config;
    this.#runtime = runtimeOf(world, config.id);
  }

  get node(): KvdNode {
    return this.#node as KvdNode;
  }

  start(): Promise<void> {
    this.#node = new KvdNode(this.#config, this.#runtime);
    return this.#node.start();
  }

  stop(): Promise<void> {
    return this.#world.settle(this.node.stop());
  }
}

export async function startNodes(
  size: number,
  config: Partial<NodeConfig>,
): Promise<{ world: World; members: Member[] }> {
  const world = new World();
  const addresses = Array.from({ length: size }, (_, i) => ({ id: `n${i}`, host: HOST, port: PORT + i }));
  const initialMembers = addresses.map(({ id, host, port }) => `${id}=${host}:${port}`).join();
  const members = addresses.map(
    (own) => new Member(world, { ...own, initialMembers, dataDirectory: '/data', ...config, id: own.id }),
  );
  await world.settle(Promise.all(members.map((member) => member.start())));
  await world.wait(SETTLE_MS);
  return { world, members };
}

export function runtimeOf(
  world: Pick<World, 'nowMs' | 'timers' | 'network'> & { readonly input: Pick<World['input'], 'add'> },
  id: string,
): Runtime {
  const { timers, network } = world;
  const random = new SeedRandom(1).stream(id);
  const clock = { monotonicMs: () => world.nowMs, wallMs: () => START_MS + Math.floor(world.nowMs) };
  const fileSystem = new MemoryFileSystem({ deferAsync: (completion) => world.input.add(completion) });
  fileSystem.diskSpace = { totalBytes: 1e11, freeBytes: 1e11 };
  const log: Log = (level, event, fields) => {
    if (level === 'error') throw new Error(`${id} logged ${event} ${JSON.stringify(fields)}`);
  };
  const pauses = new PauseWatch({ clock, log });
  return {
    ...{ clock, timers, random, network, fileSystem, log },
    secrets: { fill: (bytes) => bytes.set(bytes.map(() => random.uint32())) },
    mac: nodeMac,
    tasks: new InlineRunner({ fileSystem, timers }),
    workedMs: () => 0,
    idleMs: () => world.nowMs,
    doing: (what) => pauses.doing(what),
  };
}

export interface Exchange {
  readonly request: Uint8Array;
  /** Matches all replies together. */
  readonly reply: RegExp;
  /** The number of commands in the request. @default 1 */
  readonly commands?: number;
}

/** One exchange for each client. */
export type Round = readonly Exchange[];

/** Clients that are spread over the nodes. */
export class Clients {
  readonly #world: World;
  readonly #connections: readonly { readonly socket: Socket; readonly received: Bytes }[];
  #waiting = 0;
  #round: Exchange[] = [];
  /** Returns a client's next exchange, if it does not wait for the other clients. */
  #next: ((client: number) => Exchange | undefined) | undefined;

  /** They connect to the first `nodes` nodes. */
  constructor(world: World, nodes: number = NODES) {
    this.#world = world;
    this.#connections = Array.from({ length: CLIENTS }, (_, i) => this.#connect(i, PORT + (i % nodes)));
  }

  /**
   * A round begins when all clients have their replies to the last one. It keeps the replies for `check`, so that checking
   * them is not counted.
   */
  run(rounds: readonly Round[]): Promise<void> {
    let next = 0;
    return this.#world.run(() => {
      if (this.#waiting > 0) return false;
      const round = rounds[next++];
      if (round === undefined) return true;
      this.#waiting = CLIENTS;
      this.#round = round as Exchange[];
      for (let i = 0; i < CLIENTS; i++) this.#connections[i]?.socket.write((round[i] as Exchange).request);
      return false;
    });
  }

  /** Like `run`, but each client goes on as soon as it has its own replies. */
  async runFreely(rounds: readonly Round[]): Promise<void> {
    const done = new Array<number>(CLIENTS).fill(0);
    this.#next = (client) => rounds[++(done[client] as number)]?.[client];
    await this.run([[...(rounds[0] as Round)]]);
    this.#next = undefined;
  }

  /** Throws if a reply of the last run is wrong. */
  check(rounds: readonly Round[]): void {
    for (const [client, { received }] of this.#connections.entries()) {
      const text = Buffer.from(received.array.buffer).toString('latin1', 0, received.length);
      let start = 0;
      for (const round of rounds) {
        const { reply, commands } = round[client] as Exchange;
        const found = text.slice(start, endOfReplies(received, start, commands));
        if (!reply.test(found)) throw new Error(`expected ${reply}, but the reply is ${JSON.stringify(found)}`);
        start += found.length;
      }
      received.length = 0;
    }
  }

  #connect(client: number, port: number) {
    const received = new Bytes();
    let start = 0;
    const data = (chunk: Buffer): void => {
      if (received.length === 0) start = 0;
      received.append(chunk);
      if (endOfReplies(received, start, this.#round[client]?.commands) > received.length) return;
      start = received.length;
      const next = this.#next?.(client);
      if (next === undefined) this.#waiting--;
      else socket.write((this.#round[client] = next).request);
    };
    const closed = (): void => {
      throw new Error('a node disconnected a client');
    };
    const socket = this.#world.network.connect({ host: HOST, port }, { data, closed });
    return { socket, received };
  }
}

const [CR, BULK, ARRAY, MINUS, ZERO] = [0x0d, 0x24, 0x2a, 0x2d, 0x30];

/** The offset after the RESP2 replies at `start`. It is beyond `length` if they are incomplete. */
function endOfReplies({ array, length }: Bytes, start: number, count = 1): number {
  let at = start;
  for (let values = count; values > 0 && at <= length; values--) {
    const type = array[at++];
    const hasSize = (type === BULK || type === ARRAY) && array[at] !== MINUS;
    let size = 0;
    for (; at < length && array[at] !== CR; at++) if (hasSize) size = 10 * size + (array[at] as number) - ZERO;
    at += 2;
    if (type === ARRAY) values += size;
    else if (hasSize) at += size + 2;
  }
  return at;
}
