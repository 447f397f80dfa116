/** One connection of the serial replay. It sends requests, and says what the single store must answer to them. */
import { COMMAND_TABLE } from '../world/command-table.ts';
import type { Link } from '../consistent/workload.ts';
import { examined } from '../observers/examined.ts';
import { isError, type Reply, textOf } from '../workloads/kind.ts';
import type { Command, CommandDraw } from './commands.ts';
import type { Moment } from './moments.ts';
import { difference, fail, type ReplayStep, type SerialReplay } from './serial-replay.ts';
import type { SingleStore } from './single-store.ts';

interface Request {
  readonly commands: readonly Command[];
  readonly isMulti?: boolean;
  /** Runs in the replay just before the commands. */
  readonly before?: ReplayStep['check'];
}

export interface ClientSetup {
  readonly replay: SerialReplay;
  readonly link: Link;
  readonly moments: Moment[];
  readonly draw: CommandDraw;
  /** Only with faults may a request be refused, or EXEC fail although no watched key has changed. */
  readonly hasFaults: boolean;
}

export class ReplayClient {
  readonly #setup: ClientSetup;

  constructor(setup: ClientSetup) {
    this.#setup = setup;
  }

  async runOne(): Promise<void> {
    const { draw } = this.#setup;
    const blocking = draw.random.chance(0.25) && draw.blocking();
    if (blocking) await this.#block(blocking);
    else if (draw.random.chance(0.2)) await this.#watch();
    else if (draw.random.chance(0.1)) await this.send(this.#some(6, () => ({ commands: [draw.creating()] })));
    else if (draw.random.chance(0.15)) await this.send(this.#some(6, () => ({ commands: [this.#read()] })));
    else await this.send(this.#some(draw.random.pick([1, 1, 8]), () => this.#request()));
  }

  /** Sends a pipeline, and returns its last reply. */
  async send(requests: readonly Request[]): Promise<Reply> {
    const sent = requests.map(({ commands, isMulti }) => (isMulti ? [['MULTI'], ...commands, ['EXEC']] : commands));
    const { replies, moments, interval } = await this.#exchange(sent.flat());
    let count = 0;
    for (const [i, { commands, isMulti, before }] of requests.entries()) {
      const reply = replies[(count += sent[i].length) - 1];
      if (this.#isRefusal(reply) || (isMulti && before && reply === null)) continue;
      const moment = moments.shift() ?? fail(`${commands} got ${textOf(reply)}, but has not run`);
      const check = (store: SingleStore) =>
        before?.(store) ?? difference(commands, isMulti ? reply : [reply], store.run(commands));
      this.#setup.replay.add({ ...moment, commands, check }, interval);
    }
    if (moments.length > 0) fail(`more has run than ${sent}, which got ${textOf(replies)}`);
    return replies.at(-1);
  }

  #some<Item>(most: number, make: () => Item): Item[] {
    return Array.from({ length: 1 + this.#setup.draw.random.below(most) }, make);
  }

  #read(): Command {
    const command = this.#setup.draw.plain();
    return COMMAND_TABLE.resolve(command.map((word) => Buffer.from(word))).spec?.flags.includes('readonly')
      ? command
      : this.#read();
  }

  #request(isMulti = this.#setup.draw.random.chance(0.25)): Request {
    const { draw } = this.#setup;
    const command = (): Command =>
      (isMulti && draw.random.chance(0.05) && draw.blocking()) ||
      (draw.random.chance(0.15) ? draw.script() : draw.plain());
    return { commands: this.#some(isMulti ? 4 : 1, command), isMulti };
  }

  /** WATCH and a failed EXEC have no moment of their own, so reads before and after them bound it. */
  async #watch(): Promise<void> {
    const { draw, link, hasFaults } = this.#setup;
    // Nobody else uses the key of its own, so only its deadline can change it.
    const own = draw.random.chance(0.5) && `own${draw.random.uint32()}`;
    if (own) await this.send([{ commands: [draw.fill(`SET ${own} 1 PX <ms>`)] }]);
    const keys = own ? [own] : this.#some(2, () => draw.key());
    const read = (before: Request['before']) => this.send([{ commands: [['EXISTS', ...keys]], before }]);
    const changes = {};
    await read((store) => void (changes.beforeWatch = store.changesOf(keys)));
    await link.send([['WATCH', ...keys]]);
    await read((store) => void (changes.afterWatch = store.changesOf(keys)));
    const before = (store: SingleStore) => {
      examined('I53 watches');
      return store.changesOf(keys) > changes.afterWatch ? `EXEC has run after a change of ${keys}` : undefined;
    };
    if ((await this.send([{ ...this.#request(true), before }])) !== null || hasFaults) return;
    await read((store) =>
      store.changesOf(keys) > changes.beforeWatch ? undefined : 'EXEC has failed without a change',
    );
  }

  /** Each attempt must equal the whole command at its moment, and only the last one may find something. */
  async #block(command: Command): Promise<void> {
    const { draw, replay } = this.#setup;
    if (command[0] !== 'XREADGROUP') await this.send([{ commands: [draw.fill('DEL <key> <key> <key> <key>')] }]);
    const { replies, moments, interval } = await this.#exchange([command]);
    const reply = this.#isRefusal(replies[0]) ? null : replies[0];
    if (moments.length === 0 && reply !== null) fail(`${command} got ${textOf(reply)}, but has not run`);
    let again = command;
    const first = (store: SingleStore): readonly Reply[] => {
      if (command.at(-1) === '$')
        again = command.slice(0, -2).concat(...store.run([['last-ids', ...command.slice(-4, -2)]]));
      return store.run([command]);
    };
    // A waiting client ignores keys of another type, and does not count as an active consumer.
    const later = (store: SingleStore): readonly Reply[] => {
      examined('I53 woken clients');
      const plain = command[0] === 'XREADGROUP' ? undefined : store.run([again]);
      return plain === undefined || isError(plain[0]) ? store.run([['next-attempt', '', ...again]]) : plain;
    };
    for (const [i, moment] of moments.entries()) {
      const got = [i === moments.length - 1 ? reply : null];
      const run = i === 0 ? first : later;
      const check = (store: SingleStore) => difference([command], got, run(store));
      replay.add({ ...moment, commands: [command], run, check }, interval);
    }
  }

  async #exchange(commands: readonly Command[]) {
    const { draw, link, moments } = this.#setup;
    const sentMs = draw.nowMs();
    const replies = await link.send(commands);
    return { replies, moments: moments.splice(0), interval: { sentMs, answeredMs: draw.nowMs() } };
  }

  #isRefusal(reply: Reply): boolean {
    return this.#setup.hasFaults && isError(reply) && /^CLUSTERDOWN|leaders in a row/.test(reply.text);
  }
}
