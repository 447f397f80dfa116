/**
 * Runs today's nodes on in-memory copies of a fixture's directories. The network is in memory too, because the ring names
 * fixed ports. The clock starts a day after the fixture was written, whatever today's date is.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { InlineRunner, MemoryFileSystem, SeededRandom } from '@kvd/lsm/testing';
import { KvdNode, type Runtime } from '@kvd/node';
import { nodeMac } from '../../../packages/node/src/runtime/node-mac.ts';
import { ManualTime } from '../../../packages/node/test/fakes/manual-time.ts';
import { MemoryNetwork } from '../../../packages/node/test/fakes/memory-network.ts';
import { encodeCommand, replyEnd } from '../../integration/support/raw-resp.ts';
import type { FixtureCluster } from './contents.ts';

const DAY_MS = 86_400_000;
const STEP_MS = 2;
/** In simulated time. */
const WAIT_MS_MAX = 120_000;

export class OpenedCluster {
  readonly fixture: FixtureCluster;
  readonly nodes = new Map<string, KvdNode>();
  readonly disks = new Map<string, MemoryFileSystem>();
  /** The events that nodes have logged as errors. */
  readonly errors: string[] = [];
  readonly #time = new ManualTime();
  readonly #network = new MemoryNetwork(this.#time);
  readonly #random = new SeededRandom(1);

  constructor(directory: string) {
    this.fixture = JSON.parse(readFileSync(join(directory, 'cluster.json'), 'utf8'));
    for (const { id } of this.fixture.nodes) this.disks.set(id, this.#copy(join(directory, id)));
  }

  async start(ids: readonly string[]): Promise<void> {
    const { nodes, initialMembers } = this.fixture;
    const started = nodes
      .filter(({ id }) => ids.includes(id))
      .map((address) => {
        const isFounder = initialMembers.includes(`${address.id}=`);
        const way = isFounder ? { initialMembers } : { initialMembers: '', join: `127.0.0.1:${nodes[0]?.port}` };
        const node = new KvdNode({ ...address, ...way, dataDirectory: '/data' }, this.#runtime(address.id));
        this.nodes.set(address.id, node);
        return node.start();
      });
    await this.#settle(Promise.all(started));
  }

  async stop(): Promise<void> {
    await this.#settle(Promise.all([...this.nodes.values()].map((node) => node.stop())));
    this.nodes.clear();
  }

  /** Opens a RESP2 connection to the node. The function sends a command and returns the reply as plain data. */
  connect(id: string): (command: string) => Promise<unknown> {
    const { host, port } = (this.nodes.get(id) as KvdNode).config;
    let received = Buffer.alloc(0);
    const data = (chunk: Buffer): void => void (received = Buffer.concat([received, chunk]));
    const socket = this.#network.host('127.0.0.1').connect({ host, port }, { data, closed: () => {} });
    return async (command) => {
      received = Buffer.alloc(0);
      socket.write(encodeCommand(command.split(' ')));
      await this.until(`${id} answers ${command}`, () => replyEnd(received, 0) !== undefined, STEP_MS);
      return parseReply(received);
    };
  }

  /** Advances the clock until the condition holds. */
  async until(what: string, condition: () => boolean, stepMs = 50): Promise<void> {
    for (let waitedMs = 0; !condition(); waitedMs += stepMs) {
      if (waitedMs > WAIT_MS_MAX) throw new Error(`waited in vain until ${what}`);
      this.#time.advance(stepMs);
      await new Promise((resolve) => setImmediate(resolve));
    }
  }

  async #settle<T>(work: Promise<T>): Promise<T> {
    let isDone = false;
    const end = (): void => void (isDone = true);
    work.then(end, end);
    await this.until('the call ends', () => isDone, STEP_MS);
    return work;
  }

  #copy(directory: string): MemoryFileSystem {
    const disk = new MemoryFileSystem({ deferAsync: (completion) => this.#time.defer(completion) });
    for (const entry of readdirSync(directory, { recursive: true, withFileTypes: true })) {
      if (!entry.isFile()) continue;
      const source = join(entry.parentPath, entry.name);
      const path = `/data/${relative(directory, source)}`;
      disk.mkdir(dirname(path));
      const file = disk.open(path, 'create');
      file.write(readFileSync(source), 0);
      file.close();
    }
    return disk;
  }

  #runtime(id: string): Runtime {
    const [timers, random] = [this.#time, this.#random];
    const fileSystem = this.disks.get(id) as MemoryFileSystem;
    const monotonicMs = (): number => timers.monotonicMs();
    return {
      ...{ timers, random, fileSystem, mac: nodeMac },
      clock: { monotonicMs, wallMs: () => this.fixture.writtenAtMs + DAY_MS + monotonicMs() },
      secrets: { fill: (bytes) => bytes.set(bytes.map(() => random.uint32())) },
      network: this.#network.host('127.0.0.1'),
      tasks: new InlineRunner({ fileSystem, timers }),
      log: (level, event, fields) => {
        if (level === 'error') this.errors.push(`${id}: ${event} ${JSON.stringify(fields)}`);
      },
    };
  }
}

/** `bytes` begins with a complete RESP2 reply. An error keeps its leading minus sign. */
function parseReply(bytes: Buffer): unknown {
  const line = bytes.toString('utf8', 0, bytes.indexOf('\r'));
  const [type, number] = [line[0], Number(line.slice(1))];
  let at = bytes.indexOf('\n') + 1;
  if (type === '+') return line.slice(1);
  if (type === '-') return line;
  if (type === ':') return number;
  if (number < 0) return null;
  if (type === '$') return bytes.toString('utf8', at, at + number);
  return Array.from({ length: number }, () => parseReply(bytes.subarray(at, (at = replyEnd(bytes, at) as number))));
}
