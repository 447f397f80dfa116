/**
 * I55: the serial replay of an always-writable database. A client has keys of its own, sends each request through any
 * node, and waits for the replies. Until it gets an error from the cluster, every reply must equal a single store's.
 *
 * The simulator and `npm run campaign -- nodes` both run this client.
 */
import { isError, LOST, type Reply, textOf } from '../workloads/kind.ts';
import { type Command, SCRIPT_CALLS } from './commands.ts';
import type { OwnKeysDraw } from './own-keys-draw.ts';
import { expectedInstead, type RunCommand } from './same-reply.ts';

export interface OwnKeysSetup {
  readonly draw: OwnKeysDraw;
  /** Sends a pipeline through some node. A reply that never comes is LOST. */
  send(commands: readonly Command[]): Promise<{ readonly node: string; readonly replies: readonly Reply[] }>;
  readonly runOnSingleStore: RunCommand;
  wait(delayMs: number): Promise<void>;
  /** Called for each reply that was compared. */
  compared(): void;
}

/** `sent` makes kvd run `commands`. `unwrap` finds their replies, and returns undefined if none of them has run. */
interface Request {
  readonly commands: readonly Command[];
  readonly sent: readonly Command[];
  readonly unwrap: (replies: readonly Reply[]) => readonly Reply[] | undefined;
}

export class WrongReply extends Error {}

/** The errors that a single store never gives. */
const CLUSTER_ERROR = /^(UNCERTAIN|NOREPLICAS|TRYAGAIN|CLUSTERDOWN|LOADING|TIMEOUT|ERR kvd: (?!OBJECT))/;
/** How much the nodes' clocks may be behind the client's. */
const CLOCK_MARGIN_MS = 100;
const SHOWN_REQUESTS = 40;
const CONTENTS = {
  string: ['GET'],
  hash: ['HGETALL'],
  list: ['LRANGE', '0', '-1'],
  set: ['SMEMBERS'],
  zset: ['ZRANGE', '0', '-1', 'WITHSCORES'],
  stream: ['XRANGE', '-', '+'],
  'ReJSON-RL': ['JSON.GET'],
};

export class OwnKeysClient {
  /** The error from the cluster after which the keys' values are unknown. */
  error: string | undefined;
  readonly #setup: OwnKeysSetup;
  readonly #history: string[] = [];

  constructor(setup: OwnKeysSetup) {
    this.#setup = setup;
  }

  /** Sends that many requests, or fewer if `isOver` says so, and then reads all keys. Throws WrongReply. */
  async run(requests: number, isOver = (): boolean => false): Promise<void> {
    const { draw, wait } = this.#setup;
    const { random } = draw;
    // Reads repair replicas, and may hide a fault that way. So some clients read little.
    const [readsAll, thinkMs] = [random.pick([0, 0.03, 0.2]), random.pick([20, 60, 200])];
    for (let i = 0; i < requests && this.error === undefined && !isOver(); i++) {
      await this.#send(random.chance(readsAll) ? this.#readOfAll() : this.#request());
      await wait(draw.waitMs > 0 ? draw.waitMs + CLOCK_MARGIN_MS : random.chance(0.3) ? 0 : random.below(thinkMs));
      draw.waitMs = 0;
      await this.#learnTypes();
    }
    for (let i = 0; i < 3 && this.error === undefined; i++) await this.#send(this.#readOfAll());
  }

  #request(): Request {
    const { draw } = this.#setup;
    const { random } = draw;
    const some = (most: number, isAtomic: boolean, isReadOnly = false): Command[] => {
      const length = 1 + random.below(most);
      return Array.from({ length }, (_, i) => draw.next({ isLast: i === length - 1, isAtomic, isReadOnly }));
    };
    if (random.chance(0.7)) return pipeline(some(random.pick([1, 1, 1, 6]), false));
    if (random.chance(0.65)) {
      const [commands, watch] = [some(4, true), random.chance(0.15) ? [['WATCH', random.pick(draw.keys)]] : []];
      const sent = [...watch, ['MULTI'], ...commands, ['EXEC']];
      return { commands, sent, unwrap: (replies) => replies.at(-1) ?? undefined };
    }
    const call = random.pick(SCRIPT_CALLS);
    const commands = some(4, true, call[0].endsWith('_RO'));
    // A script need not declare the other keys of its slot.
    const keys = random.chance(0.5) ? [random.pick(draw.keys)] : draw.keys;
    const sent = [draw.scriptCall(call, keys, commands)];
    return { commands, sent, unwrap: ([reply]) => (Array.isArray(reply) ? reply.slice(1) : reply) };
  }

  #readOfAll(): Request {
    const { keys, remoteKey, sketches, types } = this.#setup.draw;
    const reads = [...keys, remoteKey].flatMap((key) => {
      const [name, ...args] = CONTENTS[types.get(key) ?? 'none'] ?? ['EXISTS'];
      return [
        ['PEXPIRETIME', key],
        [name, key, ...args],
      ];
    });
    return pipeline([...reads, ['PFCOUNT', ...sketches]]);
  }

  async #learnTypes(): Promise<void> {
    const { draw, runOnSingleStore } = this.#setup;
    for (const key of [...draw.keys, draw.remoteKey]) draw.types.set(key, (await runOnSingleStore(['TYPE', key])).text);
  }

  async #send({ commands, sent, unwrap }: Request): Promise<void> {
    const { draw, send, runOnSingleStore, compared } = this.#setup;
    const sentMs = draw.nowMs();
    const { node, replies } = await send(sent);
    const text = sent.map(shown).join('; ');
    this.#history.push(
      `${sentMs}+${draw.nowMs() - sentMs} ${node}: ${text} -> ${cut(replies.map(textOf).join('; '), 300)}`,
    );
    const failure = replies
      .flat(2)
      .find((reply) => reply === LOST || (isError(reply) && CLUSTER_ERROR.test(reply.text)));
    if (failure !== undefined) {
      this.error = failure === LOST ? 'no reply' : failure.text;
      return;
    }
    const results = unwrap(replies);
    if (results === undefined) return;
    if (results.length !== commands.length) this.#fail(`the request got ${textOf(results)}`);
    for (const [i, command] of commands.entries()) {
      if (command.includes(draw.remoteKey) && results[i]?.text?.startsWith('CROSSSLOT')) continue;
      const expected = await expectedInstead(command, results[i], runOnSingleStore);
      compared();
      if (expected === undefined) continue;
      const [have, want] = [textOf(results[i]), expected];
      let at = 0;
      while (at < have.length && have[at] === want[at]) at++;
      const around = (reply: string): string => reply.slice(Math.max(0, at - 100), at + 100);
      this.#fail(`${shown(command)} got ${around(have)}, and one store answers ${around(want)}`);
    }
  }

  #fail(message: string): never {
    throw new WrongReply([message, ...this.#history.slice(-SHOWN_REQUESTS)].join('\n  '));
  }
}

function pipeline(commands: readonly Command[]): Request {
  return { commands, sent: commands, unwrap: (replies) => replies };
}

function shown(command: Command): string {
  const words = command.map((word) => cut(String(word).split('\n')[0], 24));
  // Most long commands have a run of numbers.
  return words.join(' ').replace(/ 0 1 2 3 4 5( \d+)*/g, (run) => ` 0..${run.split(' ').length - 2}`);
}

function cut(text: string, length: number): string {
  return text.length > length ? `${text.slice(0, length)}…` : text;
}
