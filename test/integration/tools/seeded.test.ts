/**
 * Mixes backups, prunes, restores, flushes, quotas, siblings, deadlines and interruptions, in every kind of database.
 * Each round writes, backs up, has an accident, and restores until that succeeds. Exit code 0 must mean that every chosen
 * key equals the model. After a failure, each key has its old value or its new one, and the backup still exists.
 *
 * `TOOL_SEEDS=7` or `TOOL_SEEDS=1-50` chooses the seeds. A seed fixes the steps, but not the timing of the processes.
 */
import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFailed, test } from 'vitest';
import { S3Server } from '../../../packages/cli/test/kvctl/backup/s3-server.ts';
import { type RandomStream, SeedRandom } from '../../simulation/world/random.ts';
import { sized } from '../../size.ts';
import { range, scratchDirectory } from '../support/migration.ts';
import { resultOf } from '../support/program.ts';
import { type Contents, drawValue, readValue } from './model.ts';
import { type Interruption, LAYOUTS, Site } from './site.ts';

const [FIRST, LAST = FIRST] = (process.env['TOOL_SEEDS'] ?? sized({ full: '1-40', short: '1-2' }))
  .split('-')
  .map(Number);
const ACCIDENTS = ['overwrite', 'flush', 'loss'] as const;
const KEYS = ['a', 'b'].flatMap((prefix) => range(4).map((i) => `${prefix}:${i}`));

// Without a cache, each kvctl spends most of its time compiling the sources.
process.env['NODE_COMPILE_CACHE'] ??= join(tmpdir(), 'kvd-test-compile-cache');

const hasSiblings = (database: number): boolean => !LAYOUTS[database].startsWith('consistent');

interface Plan {
  readonly words: readonly string[];
  /** The chosen keys. */
  readonly wanted: Contents;
  readonly replaces: boolean;
}

class Run {
  readonly log: string[] = [];
  readonly #site: Site;
  readonly #s3: S3Server | undefined;
  /** The location and its key. */
  readonly #at: readonly string[];
  /** The backups that no prune may remove: pinned ones, and the last of each lost cluster. */
  readonly #kept = new Map<string, Contents>();
  readonly #random: RandomStream;
  #model: Contents = new Map();
  #soonMs = 0;
  #backupMs = 2000;

  constructor(random: RandomStream, site: Site, s3: S3Server | undefined) {
    [this.#random, this.#site, this.#s3] = [random, site, s3];
    if (s3 !== undefined) s3.nowMs = Date.now();
    const keyFile = join(scratchDirectory(), 'key');
    writeFileSync(keyFile, randomBytes(32));
    this.#at = [s3 ? 's3://bucket' : scratchDirectory(), ...(random.chance(0.4) ? ['--key-file', keyFile] : [])];
  }

  async round(accident: (typeof ACCIDENTS)[number]): Promise<void> {
    const random = this.#random;
    // Short deadlines should pass after the backup's checkpoints, however busy the machine is. The restore waits for them.
    await this.#write(0.7, 1000 + 1.5 * this.#backupMs);
    const [id, saved] = [await this.#goodBackup(), new Map(this.#model)];
    const isPinned = random.chance(0.25);
    if (isPinned) await this.#must('backup', 'pin', ...this.#at, '--id', id);
    if (isPinned || accident === 'loss') this.#kept.set(id, saved);
    let source = [...this.#at, ...(random.chance(0.3) ? ['--id', id] : [])];
    let database = random.chance(0.2) ? random.below(LAYOUTS.length) : undefined;
    this.log.push(`accident: ${accident}`);
    if (accident === 'loss') {
      await this.#site.setUpAgain();
      this.#model.clear();
    } else if (accident === 'flush') {
      database = random.below(LAYOUTS.length);
      await this.#site.channels[database].send(['FLUSHDB']);
      for (const key of KEYS) this.#model.delete(`${database}:${key}`);
      if (random.chance(0.7)) source = ['--flushed'];
    }
    await this.#write(accident === 'overwrite' ? 0.8 : 0.2, 0);
    await sleep(Math.max(0, this.#soonMs + 50 - Date.now()));
    const prefix = random.pick(['', '', '', 'a:']);
    const replaces = random.chance(accident === 'overwrite' ? 0.9 : 0.4);
    const flags = [
      database === undefined ? [] : ['-n', `${database}`],
      prefix ? ['--prefix', prefix] : [],
      replaces ? '--replace' : [],
    ];
    const wanted = new Map([...saved].filter(([name]) => name.startsWith(`${database ?? name[0]}:${prefix}`)));
    if (wanted.size > 0) await this.#restore({ words: ['restore', ...source, ...flags.flat()], wanted, replaces });
  }

  /** Whatever had to be kept can still be restored, and nothing else stays held. */
  async finish(): Promise<void> {
    await this.#scheduledBackup();
    expect(JSON.stringify(await this.#must('backup', 'list', ...this.#at))).not.toContain('being restored');
    for (const [id, wanted] of this.#kept)
      expect(
        await this.#attempt({ words: ['restore', ...this.#at, '--id', id, '--replace'], wanted, replaces: true }),
      ).toBe(0);
  }

  async #write(share: number, lifeMs: number): Promise<void> {
    const soonMs = Date.now() + Math.round(lifeMs);
    this.#soonMs = Math.max(this.#soonMs, soonMs);
    for (const [database, channel] of this.#site.channels.entries()) {
      for (const key of KEYS.filter(() => this.#random.chance(share))) {
        const { commands, summary } = drawValue(this.#random, key, soonMs, hasSiblings(database));
        await channel.sendAll(commands);
        if (summary === undefined) this.#model.delete(`${database}:${key}`);
        else this.#model.set(`${database}:${key}`, summary);
      }
    }
  }

  async #goodBackup(): Promise<string> {
    const random = this.#random;
    const words = ['backup', ...this.#at, ...(random.chance(0.25) ? ['--compact'] : [])];
    if (random.chance(0.2)) await this.#kvctl(words, { afterBytes: random.between(300, 2000), end: 'kill' });
    const before = this.#files();
    this.#s3?.next(
      /GET \/bucket\/files/,
      (_, response) => void response.writeHead(206, { 'Content-Length': 9 }).write('x', () => response.destroy()),
    );
    const startedMs = Date.now();
    const { id } = await this.#must(...words, '--keep', `${1 + random.below(2)}`);
    this.#backupMs = Date.now() - startedMs;
    if (!random.chance(0.3)) return id;
    for (const name of this.#files().filter((each) => !before.includes(each))) this.#corrupt(name);
    expect((await this.#kvctl(['backup', 'verify', ...this.#at])).code).toBe(7);
    return (await this.#must(...words)).id;
  }

  #files(): readonly string[] {
    return (
      this.#s3?.keys('files/') ??
      readdirSync(this.#at[0], { recursive: true }).filter((name) => name.startsWith('files/'))
    );
  }

  #corrupt(name: string): void {
    const bytes = this.#s3?.objects.get(name).bytes ?? readFileSync(join(this.#at[0], name));
    bytes[bytes.length >> 2] ^= 1;
    if (this.#s3 === undefined) writeFileSync(join(this.#at[0], name), bytes);
  }

  /** It is incomplete if a key is half written. */
  async #scheduledBackup(): Promise<void> {
    expect((await this.#kvctl(['backup', ...this.#at, '--keep', '1'])).output).toMatch(/removed \d+ of/);
  }

  async #restore(plan: Plan): Promise<void> {
    const random = this.#random;
    const setQuota = (bytes: number) =>
      Promise.all(this.#site.channels.map((channel) => channel.send(['CONFIG', 'SET', 'maxmemory', `${bytes}`])));
    const quota = random.pick([0, 0, 1000, 700_000, 2_000_000]);
    const interruption: Interruption = {
      afterBytes: Math.round(2 ** random.between(11, 21)),
      end: random.pick(['kill', 'kill', 'resume', 'disconnect']),
      ...(random.chance(0.5) && { meanwhile: () => this.#scheduledBackup() }),
    };
    this.log.push(`quota: ${quota}`);
    await setQuota(quota);
    const code = await this.#attempt(plan, random.chance(0.75) ? interruption : undefined);
    await setQuota(0);
    if (code === 0) return;
    await this.#scheduledBackup();
    expect(await this.#attempt(plan)).toBe(0);
  }

  async #attempt({ words, wanted, replaces }: Plan, interruption?: Interruption): Promise<number | null> {
    const { code } = await this.#kvctl(words, interruption);
    const goal = new Map(replaces ? [...this.#model, ...wanted] : [...wanted, ...this.#model]);
    // The last requests of a killed kvctl may still be running.
    let state = await this.#read();
    for (let last = {}; code === null && JSON.stringify(state) !== JSON.stringify(last);)
      [last, state] = [state, await this.#read()];
    const { found, marked } = state;
    if (code === 0) {
      expect({ found, marked }).toEqual({ found: Object.fromEntries(goal), marked: [] });
      this.#model = goal;
    }
    for (const name of new Set([...goal.keys(), ...Object.keys(found)]))
      if (this.#model.has(name) || !marked.includes(name))
        expect([this.#model.get(name), goal.get(name)], name).toContain(found[name]);
    return code;
  }

  async #read(): Promise<{ found: Record<string, string>; marked: string[] }> {
    const [found, marked] = [{}, []];
    for (const [database, channel] of this.#site.channels.entries()) {
      for (const key of (await channel.send(['KEYS', '*'])).map(String)) {
        if (key.startsWith('kvd:loading:')) marked.push(`${database}:${await channel.send(['GET', key])}`);
        else if (!key.includes(':kvd:staged:'))
          found[`${database}:${key}`] = await readValue(channel, key, hasSiblings(database)).catch(String);
      }
    }
    return { found, marked };
  }

  async #kvctl(words: readonly string[], interruption?: Interruption): ReturnType<Site['kvctl']> {
    const result = await this.#site.kvctl(words, interruption);
    this.log.push(
      `kvctl ${words.join(' ')} ${JSON.stringify(interruption) ?? ''}: ${result.code}`,
      result.output.slice(-500),
    );
    return result;
  }

  async #must(...words: string[]): Promise<{ readonly id: string }> {
    const { code, output } = await this.#kvctl([...words, '--json']);
    expect(code, output).toBe(0);
    return resultOf(output);
  }
}

test.each(range(LAST - FIRST + 1).map((i) => FIRST + i))(
  'seed %d leaves every key as the model has it',
  async (seed) => {
    const random = new SeedRandom(seed).stream('tools');
    const run = new Run(
      random,
      await Site.start(seed % 4 < 2 ? 1 : 3),
      seed % 2 === 1 ? await S3Server.start() : undefined,
    );
    onTestFailed(() => console.log(run.log.join('\n')));
    for (const accident of random.shuffled(ACCIDENTS)) await run.round(accident);
    await run.finish();
  },
);
