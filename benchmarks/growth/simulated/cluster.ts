/** Real nodes on simulated machines with a third of a core each. Node `i` has the name `ni`. */
import { KvdNode } from '@kvd/node';
import type { Dial } from '../../faults/bystanders/client.ts';
import type { Site } from '../../faults/bystanders/events.ts';
import { World } from '../../requests/work/world.ts';
import { Machine } from './machine.ts';

export const [HOST, PORT] = ['127.0.0.1', 7379];
const SHARE = 1 / 3;

export class SimulatedCluster implements Site {
  readonly nodes = 3;
  readonly world: World = new World();
  /** The nodes that run, by number. */
  readonly running: Map<number, KvdNode> = new Map();
  readonly #machines = new Map<number, Machine>();
  readonly #seed: number;

  constructor(seed = 1) {
    this.#seed = seed;
    void this.world.run(() => false, Infinity);
  }

  dial(node: number): Dial {
    return (data, closed) => {
      const socket = this.world.network.connect({ host: HOST, port: PORT + node }, { data, closed });
      return (bytes) => void socket.write(bytes);
    };
  }

  wait(durationMs: number): Promise<void> {
    return new Promise((resolve) => this.world.timers.set(durationMs, resolve));
  }

  /** A node keeps its disk across restarts. One beyond the first members asks to join. */
  start(number: number, id = `n${number}`): Promise<void> {
    const machine = this.#machines.getOrInsertComputed(
      number,
      () => new Machine(this.world, `${id} ${this.#seed}`, SHARE),
    );
    const initialMembers = Array.from({ length: this.nodes }, (_, i) => `n${i}=${HOST}:${PORT + i}`).join();
    const wayIn = number < this.nodes ? { initialMembers } : { initialMembers: '', join: `${HOST}:${PORT}` };
    const node = new KvdNode(
      { id, host: HOST, port: PORT + number, dataDirectory: '/data', ...wayIn },
      machine.runtime,
    );
    this.running.set(number, node);
    return node.start();
  }

  async stop(number: number): Promise<void> {
    await this.running.get(number)?.stop();
    this.running.delete(number);
  }
}
