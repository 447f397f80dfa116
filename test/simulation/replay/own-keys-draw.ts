/**
 * Random commands on a few keys that only one client uses. The keys change their types as they are copied, renamed and
 * replaced.
 *
 * No reply may depend on the exact time. So a deadline is hours away or has passed, except in the last command of a
 * request, after which the client waits for it.
 */
import { COMMAND_TABLE } from '../world/command-table.ts';
import type { RandomStream } from '../world/random.ts';
import { ANY_TYPE, type Command, CommandDraw, FAMILIES, type Family } from './commands.ts';

/** Far deadlines are different multiples of this, so that delays cannot change their order. */
export const DEADLINE_STEP_MS = 10_000_000;
const DEADLINE_STEPS = 9973;

const FAMILIES_OF_TYPE: Record<string, readonly Family[]> = {
  string: ['string'],
  hash: ['hash'],
  list: ['list'],
  set: ['set'],
  zset: ['zset', 'zset', 'geo'],
  stream: ['stream'],
  'ReJSON-RL': ['json'],
};
const GENERAL = [...new Set(Object.values(FAMILIES_OF_TYPE).flat())];
/** These templates make collections around the sizes at which a node treats them differently. */
const FILLS = { hash: 'HSET', list: 'RPUSH', set: 'SADD', zset: 'ZADD' };
const DEADLINES = ['PEXPIREAT <key> <at-ms>', 'PEXPIRE <key> <ms>', 'PEXPIRETIME <key>'];

export class OwnKeysDraw extends CommandDraw {
  /** All in one slot. */
  readonly keys: readonly string[];
  /** Redis encodes a HyperLogLog differently, so these keys are never read as strings. */
  readonly sketches: readonly string[];
  /** In another slot. */
  readonly remoteKey: string;
  /** The types in the single store, by key. */
  readonly types = new Map<string, string>();
  /** How long the client must wait after the current request, until its short deadline has passed. */
  waitMs = 0;
  readonly #name: string;
  readonly #knows: (command: string) => boolean;
  readonly #families: readonly Family[];
  readonly #beganMs: number;
  #deadlines: number;
  #firstKey: string | undefined;
  #place = { isLast: false, isAtomic: false };

  /** `knows` says whether the single store has a command, by its name in upper case. */
  constructor(random: RandomStream, name: string, nowMs: () => number, knows: (command: string) => boolean) {
    super(random, 'string', nowMs);
    this.#name = name;
    this.#knows = knows;
    this.#families = random.shuffled(GENERAL.filter((each) => knows(firstName(each)))).slice(0, 2 + random.below(4));
    this.#beganMs = nowMs();
    this.#deadlines = random.below(DEADLINE_STEPS);
    this.keys = Array.from({ length: 2 + random.below(4) }, (_, i) => `{${name}}k${i}`);
    this.sketches = [`{${name}}h0`, `{${name}}h1`];
    this.remoteKey = `{${name}+}k`;
  }

  /** `isAtomic`: the command is part of a transaction or script. `isLast`: it ends its request. */
  next(place: { readonly isLast: boolean; readonly isAtomic: boolean; readonly isReadOnly?: boolean }): Command {
    this.#place = place;
    for (const waitMs = this.waitMs; ; this.waitMs = waitMs) {
      const command = this.fill(this.#template());
      const name = String(command[0]);
      // DBSIZE counts other clients' keys, and KEYS is no part of a transaction.
      if (!this.#knows(name) || name === 'DBSIZE' || (name === 'KEYS' && place.isAtomic)) continue;
      // JSON.MSET is atomic only within a slot, and may fail in one.
      if (name === 'JSON.MSET' && command.includes(this.remoteKey)) continue;
      const { spec } = COMMAND_TABLE.resolve(command.map((word) => Buffer.from(word)));
      if (!place.isReadOnly || spec?.flags.includes('readonly')) return command;
    }
  }

  override key(): string {
    const { random } = this;
    const first = this.#firstKey;
    this.#firstKey = undefined;
    if (this.family === 'sketch') return random.pick(this.sketches);
    if (!this.#place.isAtomic && random.chance(0.03)) return this.remoteKey;
    return first ?? random.pick(this.keys);
  }

  override drawWord(word: string): unknown {
    const { random } = this;
    switch (word) {
      case '<ms>':
        if (!this.#place.isLast || !random.chance(0.15)) return this.#farMs();
        return (this.waitMs = this.shortMs());
      case '<s>':
        return random.chance(0.1) ? 0 : this.#farMs() / 1000;
      case '<at-ms>':
        return this.#farOrPastMs();
      case '<at-s>':
        return Math.floor(this.#farOrPastMs() / 1000);
      case '<idle>':
        return random.pick([0, 0, DEADLINE_STEP_MS]);
      case '<glob>':
        return `{${this.#name}[+}]*`;
      case '<lookup>':
        return `{${this.#name}}k*->m1`;
      // A sum of positions is no position, and Redis does not define searches among such scores.
      case '<how>':
        return random.pick(['MIN', 'MAX']);
      case '<short>':
        return `{${this.#name}}t${random.below(2)}`;
      case '<pairs>':
        return Array.from({ length: 2 * this.#pairCount() }, (_, i) => i);
      default:
        return super.drawWord(word);
    }
  }

  #template(): string {
    const { random } = this;
    this.#firstKey = random.pick(this.keys);
    const fitting = FAMILIES_OF_TYPE[this.types.get(this.#firstKey) ?? 'none'];
    this.family = random.pick(fitting !== undefined && random.chance(0.93) ? fitting : this.#families);
    if (random.chance(0.04)) this.family = random.pick(['sketch', 'text']);
    const { plain, blocking } = FAMILIES[this.family];
    if (fitting === undefined && random.chance(0.5))
      return FILLS[this.family] && random.chance(0.6) ? `${FILLS[this.family]} <key> <pairs>` : plain[0];
    if (random.chance(0.12)) return random.pick(DEADLINES);
    if (blocking !== undefined && random.chance(0.02)) return random.pick(blocking);
    return random.pick(random.chance(0.2) ? ANY_TYPE : plain);
  }

  #pairCount(): number {
    const { random } = this;
    if (random.chance(0.005)) return 600;
    return random.pick([2, 2, 2, 2, 10, 10, 62 + random.below(8), 125 + random.below(15), 255 + random.below(4)]);
  }

  #farMs(): number {
    this.#deadlines = (this.#deadlines + 4409) % DEADLINE_STEPS;
    return (1 + this.#deadlines) * DEADLINE_STEP_MS;
  }

  #farOrPastMs(): number {
    return this.#beganMs + (this.random.chance(0.05) ? -DEADLINE_STEP_MS : this.#farMs());
  }
}

function firstName(family: Family): string {
  return FAMILIES[family].plain[0].split(/[ |]/)[0];
}
