/** The clients of a consistent database and their history. Seeds, scenarios and the test with real processes share it. */
import { shardOfKey } from '../../../packages/node/src/cluster/databases/database-layout.ts';
import { InvariantViolation } from '../invariant.ts';
import { checkQueue, type QueueHistory } from '../models/exact-queue.ts';
import { type Access, checkSerializable, checkValues, type Transaction } from '../models/list-append.ts';
import { isError, isOk, LOST, type Reply, type Result, textOf } from '../workloads/kind.ts';
import type { RandomStream } from '../world/random.ts';

export const DATABASE = 1;
export const FORMS = ['plain', 'pipeline', 'multi', 'script', 'watch', 'discard', 'push', 'pop'] as const;
export type Form = (typeof FORMS)[number];
export type Command = readonly string[];

/** A connection that has selected the database. */
export interface Link {
  /** For failure messages. */
  readonly name: string;
  /** Sends a pipeline. Each reply that a broken connection has cut off is LOST. */
  send(commands: readonly Command[]): Promise<readonly Reply[]>;
}

interface Request {
  readonly form: 'plain' | 'multi' | 'script' | 'hiding script' | 'discard';
  readonly accesses: readonly Access[];
  /** Reads after a WATCH. They are still valid if the transaction commits. */
  readonly watched?: readonly Access[];
}

const QUEUE = 'queue';
/** A window of keys moves on with the appends, so that lists stay short. */
const ACTIVE_KEYS = 4;
const APPENDS_PER_KEY = 12;
const SCRIPT = `local replies = {}
for i, key in ipairs(KEYS) do
  replies[i] = ARGV[i] == '' and redis.call('LRANGE', key, 0, -1) or redis.call('RPUSH', key, ARGV[i])
end
return replies`;
/** The same with undeclared keys. */
const HIDING_SCRIPT = `local KEYS = { unpack(ARGV, #ARGV / 2 + 1) } ${SCRIPT}`;
/** Their balances start at 0, and so always add up to it. */
const ACCOUNTS = ['a', 'b', 'c', 'd', 'e'];
const TRANSFER = `local amount = (redis.call('GET', KEYS[1]) or 0) % 7 + 1
redis.call('DECRBY', KEYS[1], amount)
return redis.call('INCRBY', KEYS[2], amount)`;

export class Workload {
  shards = 1;
  readonly transactions: Transaction[] = [];
  readonly queue: QueueHistory = { pushes: new Map(), popped: [], unknownPops: 0 };
  /** The texts of all error replies. */
  readonly errors: string[] = [];
  readonly #malformed: string[] = [];
  #remaining: readonly string[] = [];
  #unbalanced: string | undefined;
  #values = 0;
  #clock = 0;

  /** Runs one random operation, and returns its last reply. */
  run(link: Link, form: Form, random: RandomStream): Promise<Reply> {
    const draw = (each: Request['form'], shard = this.#drawShard(random)): Request => {
      const length = each === 'plain' ? 1 : 2 + random.below(3);
      const spans = this.shards > 1 && random.chance(0.7);
      const accesses = Array.from({ length }, () => this.#drawAccess(random, spans ? this.#drawShard(random) : shard));
      return { form: spans && each === 'script' && random.chance(0.5) ? 'hiding script' : each, accesses };
    };
    if (form === 'discard' && this.shards > 1)
      return random.chance(0.3) ? this.audit(link) : this.transfer(link, random.pick(ACCOUNTS), random.pick(ACCOUNTS));
    if (form === 'push') return this.push(link);
    if (form === 'pop') return this.pop(link, random.pick([0.005, 0.1, 1]));
    if (form === 'watch') {
      const shard = this.#drawShard(random);
      return this.#watch(link, this.#drawKey(random, shard), draw('multi', shard));
    }
    if (form !== 'pipeline') return this.#send(link, [draw(form)]);
    const forms = Array.from({ length: this.shards > 1 ? 6 : 4 }, () =>
      random.pick(['plain', 'plain', 'multi', 'script'] as const),
    );
    return this.#send(
      link,
      forms.map((each) => draw(each)),
    );
  }

  /** The name, with a hash tag of the shard. */
  keyIn(shard: number, name: string): string {
    let tag = 0;
    while (shardOfKey(Buffer.from(`${tag}`), this.shards) !== shard) tag++;
    return this.shards === 1 ? name : `{${tag}}${name}`;
  }

  /** Appends to all the keys in one transaction. */
  append(link: Link, keys: readonly string[], sizeBytes = 0): Promise<Reply> {
    const accesses = keys.map((key) => ({ key, value: this.#newValue(sizeBytes) }));
    return this.#send(link, [{ form: keys.length > 1 ? 'multi' : 'plain', accesses }]);
  }

  read(link: Link, keys: readonly string[]): Promise<Reply> {
    return this.#send(link, [{ form: keys.length > 1 ? 'multi' : 'plain', accesses: keys.map((key) => ({ key })) }]);
  }

  async transfer(link: Link, from: string, to: string): Promise<Reply> {
    const [reply] = await link.send([['EVAL', TRANSFER, '2', from, to]]);
    this.#resultOf(reply);
    return reply;
  }

  async audit(link: Link): Promise<Reply> {
    const [reply] = await link.send([['MGET', ...ACCOUNTS]]);
    const balances = this.#resultOf(reply) === 'ok' ? reply.map((each) => Number(each ?? 0)) : [];
    if (balances.reduce((sum, each) => sum + each, 0) !== 0) this.#unbalanced ??= `${link.name} has seen ${balances}`;
    return reply;
  }

  async push(link: Link): Promise<Reply> {
    const element = `e${this.queue.pushes.size}`;
    this.queue.pushes.set(element, 'unknown');
    const [reply] = await link.send([['RPUSH', QUEUE, element]]);
    this.queue.pushes.set(element, this.#resultOf(reply));
    return reply;
  }

  async pop(link: Link, timeoutSeconds: number): Promise<Reply> {
    const others = this.shards > 1 && this.#values % 2 === 0 ? [this.keyIn(0, 'empty'), this.keyIn(1, 'empty')] : [];
    const [reply] = await link.send([['BLPOP', ...others, QUEUE, `${timeoutSeconds}`]]);
    if (this.#resultOf(reply) === 'unknown') this.queue.unknownPops++;
    if (Array.isArray(reply)) this.queue.popped.push(textOf(reply[1]));
    return reply;
  }

  /** Reads all lists and the queue, and returns whether that has succeeded. */
  async readAll(link: Link): Promise<boolean> {
    const keys = [...new Set(this.transactions.flatMap(({ accesses }) => accesses.map(({ key }) => key)))];
    while (keys.length > 0) if (!isOk(await this.read(link, keys.splice(0, 32)))) return false;
    if (this.shards > 1 && !isOk(await this.audit(link))) return false;
    const [remaining] = await link.send([['LRANGE', QUEUE, '0', '-1']]);
    if (isOk(remaining)) this.#remaining = remaining.map(textOf);
    return isOk(remaining);
  }

  /** Call it after `readAll`. Throws InvariantViolation. */
  check({ mayHaveLostData = false } = {}): void {
    if (this.#malformed.length > 0) throw new InvariantViolation('I46 replies', this.#malformed[0]);
    if (mayHaveLostData) return void checkValues(this.transactions);
    checkSerializable(this.transactions);
    if (this.#unbalanced !== undefined) throw new InvariantViolation('I46 transfers', this.#unbalanced);
    checkQueue(this.queue, this.#remaining);
  }

  /** Most requests meet in a few shards. The others go idle in between. */
  #drawShard(random: RandomStream): number {
    if (this.shards === 1) return 0;
    return random.chance(0.2)
      ? random.below(this.shards)
      : (Math.floor(this.#values / 50) + random.below(2)) % this.shards;
  }

  #drawKey(random: RandomStream, shard: number): string {
    return this.keyIn(shard, `list${Math.floor(this.#values / APPENDS_PER_KEY) + random.below(ACTIVE_KEYS)}`);
  }

  /** The large values take several log entries, and the medium ones split pages. */
  #drawAccess(random: RandomStream, shard: number): Access {
    const key = this.#drawKey(random, shard);
    if (random.chance(0.5)) return { key };
    return { key, value: this.#newValue(random.chance(0.005) ? 100_000 : random.chance(0.03) ? 3000 : 0) };
  }

  #newValue(sizeBytes: number): string {
    return `v${this.#values++}${sizeBytes > 0 ? `*${sizeBytes}` : ''}`;
  }

  async #watch(link: Link, key: string, request: Request): Promise<Reply> {
    const [reply] = await link.send([['WATCH', key]]);
    if (this.#resultOf(reply) !== 'ok') return reply;
    const watched = [{ key }];
    await this.#send(link, [{ form: 'plain', accesses: watched }]);
    return this.#send(link, [{ ...request, watched }]);
  }

  async #send(link: Link, requests: readonly Request[]): Promise<Reply> {
    const start = this.#clock++;
    const sent: Transaction[] = [];
    for (const { form, accesses, watched = [] } of requests) {
      const [name, after] = [`${form} at ${link.name}`, sent.at(-1)];
      sent.push({ name, accesses: [...watched, ...accesses], start, end: Infinity, result: 'unknown', after });
    }
    this.transactions.push(...sent);
    const commands = requests.map(commandsOf);
    const replies = await link.send(commands.flat());
    const end = this.#clock++;
    let count = 0;
    for (const [i, request] of requests.entries()) {
      count += commands[i].length;
      Object.assign(sent[i], { end, result: this.#record(request, replies[count - 1]) });
    }
    return replies.at(-1);
  }

  #record({ form, accesses, watched }: Request, reply: Reply): Result {
    if (form === 'discard' || (watched !== undefined && reply === null)) return 'failed';
    if (!isOk(reply)) return this.#resultOf(reply);
    for (const [i, access] of accesses.entries()) {
      const part = form === 'plain' ? reply : reply?.[i];
      if (access.value === undefined && Array.isArray(part)) access.list = part.map((each) => unpadded(textOf(each)));
      else if (access.value !== undefined && typeof part === 'number') access.length = part;
      else this.#malformed.push(`${form} ${JSON.stringify(access)} was answered with ${textOf(part).slice(0, 300)}`);
    }
    return 'ok';
  }

  #resultOf(reply: Reply): Result {
    if (!isError(reply)) return reply === LOST ? 'unknown' : 'ok';
    this.errors.push(reply.text);
    return reply.text.startsWith('UNCERTAIN') ? 'unknown' : 'failed';
  }
}

function commandsOf({ form, accesses }: Request): readonly Command[] {
  const keys = accesses.map(({ key }) => key);
  const values = accesses.map(({ value = '' }) => padded(value));
  if (form === 'script') return [['EVAL', SCRIPT, `${keys.length}`, ...keys, ...values]];
  if (form === 'hiding script') return [['EVAL', HIDING_SCRIPT, '0', ...values, ...keys]];
  const commands = keys.map((key, i) => (values[i] === '' ? ['LRANGE', key, '0', '-1'] : ['RPUSH', key, values[i]]));
  return form === 'plain' ? commands : [['MULTI'], ...commands, [form === 'multi' ? 'EXEC' : 'DISCARD']];
}

/** The value `v7*3000` is stored as 3000 bytes. */
function padded(value: string): string {
  return value.padEnd(Number(value.split('*')[1] ?? 0), ` ${value}`);
}

function unpadded(stored: string): string {
  const [value] = stored.split(' ', 1);
  return stored === padded(value) ? value : `a corrupted ${value}`;
}
