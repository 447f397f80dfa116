/**
 * Clients that count through several nodes, whose connections are cut by chance while a command is under way, and what each of
 * their commands has come to: done, certainly not done, or nobody knows.
 */
import { CommandGenerator } from './command-generator.ts';
import { RawClient } from './raw-resp.ts';

/** One in so many commands loses its connection. */
const CUT_ONE_IN = 12;
/** The most turns of the event loop between sending a command and cutting its connection. */
const CUT_TURNS_MAX = 40;
/**
 * A coordinator knows the last 64 ids of a counter (docs/manual/reference/commands.md): one that waits for its retry is
 * not overtaken by more.
 */
const OVERTAKEN_MAX = 40;

export type Outcome = 'done' | 'not-done' | 'unknown';

/** What happened to one counter. */
export interface Tally {
  /** Commands that were answered with a number; with ids: increments, each answered in the end. */
  done: number;
  /** Without ids: commands whose fate nobody knows. */
  unknown: number;
}

/** A connection to one node after another. */
export class CuttableClient {
  readonly #ports: readonly number[];
  readonly #chance: CommandGenerator;
  #connection: RawClient | undefined;
  #at: number;
  cuts = 0;

  constructor(ports: readonly number[], index: number) {
    this.#ports = ports;
    this.#chance = new CommandGenerator(1000 + index, 0);
    this.#at = index;
  }

  /** Uniform below `n`. */
  below(n: number): number {
    return this.#chance.below(n);
  }

  /** Sends one command, and cuts the connection now and then before the answer. */
  async send(words: readonly string[]): Promise<Outcome> {
    const connection = await this.#connected();
    if (connection === undefined) return 'not-done';
    const isCut = this.below(CUT_ONE_IN) === 0;
    const reply = connection.pipeline([words]).then(
      ([bytes]) => (bytes as Buffer).toString('latin1'),
      () => undefined,
    );
    if (isCut) await this.#cut(connection, this.below(CUT_TURNS_MAX));
    const text = await reply;
    if (text === undefined || isCut) this.#leave();
    if (text === undefined) return 'unknown';
    if (text.startsWith(':')) return 'done';
    if (!text.startsWith('-')) throw new Error(`${words.join(' ')} was answered with ${text}`);
    return text.includes('the write may still appear') ? 'unknown' : 'not-done';
  }

  close(): void {
    this.#connection?.close();
  }

  /** None when the node does not take it: the next one is tried the next time. */
  async #connected(): Promise<RawClient | undefined> {
    if (this.#connection !== undefined) return this.#connection;
    const port = this.#ports[this.#at % this.#ports.length] as number;
    this.#connection = await RawClient.connect(port, 2).catch(() => undefined);
    if (this.#connection === undefined) this.#leave();
    return this.#connection;
  }

  async #cut(connection: RawClient, turns: number): Promise<void> {
    for (let turn = 0; turn < turns; turn++) await new Promise((resolve) => setImmediate(resolve));
    connection.close();
    this.cuts++;
  }

  #leave(): void {
    this.#connection?.close();
    this.#connection = undefined;
    this.#at++;
  }
}

/** Increments of one counter: how many there were, and which have begun and not ended. */
class Overtaking {
  readonly #begun = new Set<number>();
  #next = 0;
  #waiting: (() => void)[] = [];

  async begin(): Promise<number> {
    while (this.#next - Math.min(this.#next, ...this.#begun) >= OVERTAKEN_MAX) {
      await new Promise<void>((resolve) => this.#waiting.push(resolve));
    }
    this.#begun.add(this.#next);
    return this.#next++;
  }

  end(number: number): void {
    this.#begun.delete(number);
    for (const go of this.#waiting.splice(0)) go();
  }
}

export interface Counting {
  readonly clients: readonly CuttableClient[];
  readonly counters: readonly string[];
  /** Each increment bears an id and is repeated under it until it is done; without, each is tried once. */
  readonly hasIds: boolean;
  /** Told after each command that was done; the clients stop when it answers true. */
  readonly isOver: (done: number) => boolean;
}

/** All clients count at the same time, on counters that are drawn by lot. By counter, what happened. */
export async function count({ clients, counters, hasIds, isOver }: Counting): Promise<ReadonlyMap<string, Tally>> {
  const tallies = new Map(counters.map((counter) => [counter, { done: 0, unknown: 0 }]));
  const overtaking = new Map(counters.map((counter) => [counter, new Overtaking()]));
  let done = 0;
  let isEnded = false;
  const increment = async (client: CuttableClient, index: number): Promise<void> => {
    const counter = counters[client.below(counters.length)] as string;
    const tally = tallies.get(counter) as Tally;
    const order = overtaking.get(counter) as Overtaking;
    const number = await order.begin();
    const words = hasIds ? ['KVD.WITH', 'REQUEST', `${index}-${number}`, 'INCR', counter] : ['INCR', counter];
    let outcome = await client.send(words);
    while (hasIds && outcome !== 'done') outcome = await client.send(words);
    order.end(number);
    if (outcome === 'unknown') tally.unknown++;
    if (outcome !== 'done') return;
    tally.done++;
    isEnded = isOver(++done) || isEnded;
  };
  const work = async (client: CuttableClient, index: number): Promise<void> => {
    while (!isEnded) await increment(client, index);
  };
  await Promise.all(clients.map(work));
  return tallies;
}
