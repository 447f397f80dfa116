/** Measures a change of the members: its duration, the clients' latency, and the records that the nodes move. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Redis } from 'ioredis';
import type { Answered, SteadyLoad } from '../../test/integration/support/steady-load.ts';

const LOOK_EVERY_MS = 1000;
const POLL_MS = 250;
const SLOTS = 16_384;
/** Records that a node has fetched from others to fill or repair its copies, and those that it has sent unasked. */
const MOVED = /^exchange_records_(?:received|sent):(\d+)/gm;

export interface Look {
  readonly atS: number;
  /** By member: how many slots it owns. */
  readonly slots: ReadonlyMap<string, number>;
  /** Since the nodes were started. */
  readonly movedRecords: number;
}

interface Status {
  readonly members: readonly { readonly id: string; readonly slots: number }[];
  readonly change?: unknown;
}

export class Observer {
  readonly #load: SteadyLoad;
  /** A member that stays. */
  readonly #asked: Redis;
  readonly #beganMs = performance.now();
  readonly #nodes = new Map<string, Redis>();
  /** By node, those that have left too. */
  readonly #moved = new Map<string, number>();
  readonly #timer: NodeJS.Timeout;

  constructor(load: SteadyLoad, asked: Redis) {
    this.#load = load;
    this.#asked = asked;
    // A node that leaves takes its counters with it, so they are read all the time.
    this.#timer = setInterval(() => void this.#countAll(), LOOK_EVERY_MS);
  }

  /** Seconds since the observer was created. */
  get seconds(): number {
    return (performance.now() - this.#beganMs) / 1000;
  }

  watch(node: string, client: Redis): void {
    this.#nodes.set(node, client);
  }

  async look(): Promise<Look> {
    const atS = this.seconds;
    await this.#countAll();
    const { members } = await this.#status();
    const movedRecords = [...this.#moved.values()].reduce((sum, records) => sum + records, 0);
    return { atS, slots: new Map(members.map(({ id, slots }) => [id, slots])), movedRecords };
  }

  /** Resolves once no change of the members is under way. Starting `kvctl` for this would take CPU from the nodes. */
  async untilChangeEnds(): Promise<void> {
    while ((await this.#status()).change !== undefined) await sleep(POLL_MS);
  }

  /** Of the requests that were due between the two times. */
  p99Ms(fromS: number, toS: number): number {
    const [from, to] = [fromS, toS].map((atS) => this.#beganMs + atS * 1000) as [number, number];
    return p99Of(this.#load.answered.filter(({ atMs }) => atMs >= from && atMs < to));
  }

  end(): void {
    clearInterval(this.#timer);
    for (const client of this.#nodes.values()) client.disconnect();
  }

  async #status(): Promise<Status> {
    return JSON.parse(String(await this.#asked.call('KVD.CLUSTER', 'STATUS'))) as Status;
  }

  async #countAll(): Promise<void> {
    await Promise.all([...this.#nodes].map(([node, client]) => this.#count(node, client)));
  }

  /** A node that has not started yet, or has left, keeps its last count. */
  async #count(node: string, client: Redis): Promise<void> {
    if (client.status !== 'ready') return;
    const info = await client.info('kvd').catch(() => '');
    const records = [...info.matchAll(MOVED)].reduce((sum, [, count]) => sum + Number(count), 0);
    this.#moved.set(node, Math.max(records, this.#moved.get(node) ?? 0));
  }
}

/** The least share of all records that has to move for members to own what they own afterwards. */
export function leastMoved(before: Look, after: Look): number {
  let gained = 0;
  for (const [id, slots] of after.slots) gained += Math.max(0, slots - (before.slots.get(id) ?? 0));
  return gained / SLOTS;
}

function p99Of(answered: readonly Answered[]): number {
  const times = answered.map(({ tookMs }) => tookMs).sort((a, b) => a - b);
  return times[Math.floor(times.length * 0.99)] ?? 0;
}
