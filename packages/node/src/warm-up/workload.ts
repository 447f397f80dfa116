/** The requests of a warm-up: the commands that clients send to the other members, on keys and values of its own. */
import { Buffer } from 'node:buffer';
import type { Command } from '@kvd/redis';
import type { Random } from '../runtime/runtime.ts';

const KEYS = 1500;
const ELEMENTS = 8;
/** One request in this many is a pipeline, as happens when a client's commands back up. */
const PIPELINE_EVERY = 12;
const PIPELINE_MAX = 6;
const SCRIPT = "local n = redis.call('incr', KEYS[1]) redis.call('expire', KEYS[1], ARGV[1]) return n";

/**
 * By a pattern for the names that each stands for. `#` becomes the number of a key, `%` that of an element, and `$` the
 * value. Each type has keys of its own, and stays small.
 */
const TEMPLATES: readonly (readonly [names: RegExp, ...variants: string[]])[] = [
  [/^get$/, 'GET s#'],
  [/^set$/, 'SET s# $', 'SET s# $', 'SET s# $', 'SET t# $ EX 600'],
  [/^(?:p?setex|setnx)$/, 'SET t# $ EX 600', 'SET t# $ NX PX 600000'],
  [/^(?:mget|exists)$/, 'MGET s# s# s#', 'EXISTS s#'],
  [/^mset$/, 'MSET s# $ s# $'],
  [/^(?:del|unlink)$/, 'DEL t#', 'SET t# $'],
  [/^p?(?:expire|ttl)/, 'EXPIRE t# 600', 'TTL t#', 'SET t# $'],
  [/^(?:incr|decr)/, 'INCR c#'],
  [/^h/, 'HSET h# f% $', 'HGET h# f%', 'HGETALL h#', 'HINCRBY h# count 1'],
  [/^b?[lr](?:push|pop|range|trim|len|move)/, 'LPUSH l# $', 'RPOP l#', 'LRANGE l# 0 9'],
  [/^s(?:add|rem|members|ismember|card|pop)$/, 'SADD m# e%', 'SISMEMBER m# e%', 'SMEMBERS m#'],
  [/^b?z/, 'ZADD z# % e%', 'ZRANGE z# 0 9 WITHSCORES', 'ZREM z# e%'],
  [/^x/, 'XADD x# MAXLEN 8 * body $', 'XRANGE x# - + COUNT 4'],
  [/^(?:eval|fcall)/, 'EVAL @ 1 c# 600'],
  [/^exec$/, 'MULTI;INCR {c#}a;EXEC'],
];

export class Workload {
  readonly #random: Random;
  readonly #value: Buffer;
  /** Each has the sum of the weights up to it. */
  readonly #choices: { readonly upTo: number; readonly variants: readonly string[] }[] = [];
  #totalWeight = 0;

  /** `commands` has the calls of each command by its name. Without any that it knows, it sends GET and SET. */
  constructor(commands: Readonly<Record<string, number>>, valueBytes: number, random: Random) {
    this.#random = random;
    this.#value = Buffer.from(Array.from({ length: valueBytes }, () => random.uint32()));
    this.#add(commands);
    if (this.#totalWeight === 0) this.#add({ get: 1, set: 1 });
  }

  /** The commands of the next request. */
  next(): readonly Command[] {
    const count = this.#below(PIPELINE_EVERY) === 0 ? 2 + this.#below(PIPELINE_MAX - 1) : 1;
    return Array.from({ length: count }, () => this.#draw().split(';'))
      .flat()
      .map((line) => line.split(' ').map((word) => this.#argumentOf(word)));
  }

  /** The square root gives rare commands enough calls too. */
  #add(commands: Readonly<Record<string, number>>): void {
    for (const [name, calls] of Object.entries(commands)) {
      const [, ...variants] = TEMPLATES.find(([names]) => names.test(name)) ?? [];
      if (variants.length > 0 && calls > 0)
        this.#choices.push({ upTo: (this.#totalWeight += Math.ceil(Math.sqrt(calls))), variants });
    }
  }

  #draw(): string {
    const weight = this.#below(this.#totalWeight);
    const variants = this.#choices.find(({ upTo }) => weight < upTo)?.variants ?? [];
    return variants[this.#below(variants.length)] as string;
  }

  #argumentOf(word: string): Buffer {
    if (word === '$') return this.#value;
    if (word === '@') return Buffer.from(SCRIPT);
    return Buffer.from(word.replace('#', `${this.#below(KEYS)}`).replace('%', `${this.#below(ELEMENTS)}`));
  }

  #below(count: number): number {
    return this.#random.uint32() % count;
  }
}
