/** A paged store on a real engine. The test decides when batches are sealed and applied. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Engine, WriteBatch } from '@kvd/lsm';
import { SPLICE_OPERATOR } from '@kvd/lsm/internal';
import { DATA_COMMANDS, type DataCommand, failure, wrongArity } from '@kvd/redis';
import { EffectsReader } from '../../src/consistent/pages/page-effects.ts';
import { RecordCache } from '../../src/consistent/pages/record-cache.ts';
import { PagedStore } from '../../src/consistent/store/paged-store.ts';

const MEBIBYTE = 1024 * 1024;
const COMMANDS = new Map(DATA_COMMANDS.map((command) => [command.name, command]));

export function commandOf(args: readonly unknown[]) {
  const command = COMMANDS.get(String(args[0]).toLowerCase());
  return command?.subcommands
    ? command.subcommands.find(({ name }) => name === String(args[1]).toLowerCase())
    : command;
}

export function hasArity({ arity }: DataCommand, args: readonly unknown[]) {
  return arity > 0 ? args.length === arity : args.length >= -arity;
}

export function execute(store: PagedStore, args: readonly unknown[]) {
  const command = commandOf(args);
  if (command === undefined) return failure(`ERR unknown command '${args[0]}'`);
  const buffers = args.map((each) => (Buffer.isBuffer(each) ? each : Buffer.from(String(each))));
  return hasArity(command, args) ? store.execute(command, buffers) : wrongArity(command.name);
}

/** The reply with strings in place of bytes. */
function plain(reply: unknown): unknown {
  if (Array.isArray(reply)) return reply.map(plain);
  return reply instanceof Uint8Array
    ? Buffer.from(reply).toString('latin1')
    : ((reply as { text?: string } | null)?.text ?? reply);
}

export class PagedDatabase {
  options = {
    nowMs: 1_800_000_000_000,
    memoryBytes: 96 * MEBIBYTE,
    workBytes: 1024 * MEBIBYTE,
    valueBytesMax: 8 * MEBIBYTE,
    draw: (count: number) => this.#draws++ % count,
  };
  /** Point reads of the engine. */
  reads = 0;
  #draws = 0;
  #unapplied: Buffer[][] = [];
  cache!: RecordCache;
  readonly engine: Engine;
  readonly directory: string;
  readonly cacheBytes: number;

  /** The default cache holds a few pages, so most reads decode what was encoded. */
  static async open(cacheBytes = 32 * 1024) {
    const directory = mkdtempSync(join(tmpdir(), 'kvd-paged-'));
    return new PagedDatabase(
      await Engine.open(directory, { mergeOperatorName: SPLICE_OPERATOR }),
      directory,
      cacheBytes,
    );
  }

  constructor(engine: Engine, directory: string, cacheBytes: number) {
    this.engine = engine;
    this.directory = directory;
    this.cacheBytes = cacheBytes;
    this.stepDown();
  }

  /** Forgets all that the engine does not have. */
  stepDown() {
    const getSync = (key: Buffer) => {
      this.reads++;
      return this.engine.getSync(key);
    };
    this.cache = new RecordCache({ getSync, cursor: (range) => this.engine.cursor(range) }, this.cacheBytes);
    this.#unapplied = [];
  }

  transact<Result>(work: (store: PagedStore) => Result) {
    const store = new PagedStore(this.cache, this.options);
    const result = work(store);
    this.cache.add(store.keys.changes);
    return result;
  }

  run(...args: unknown[]) {
    return plain(this.transact((store) => execute(store, args.flat())));
  }

  /** Seals the open batch, and applies all but the last `lag` ones. Returns the size of the batch's effects. */
  async commit(lag = 0, durability: 'memory' | 'sync' = 'memory') {
    const parts = this.cache.seal();
    const effects = parts && Array.from(parts, ({ bytes }) => bytes);
    if (effects !== undefined) this.#unapplied.push(effects);
    while (this.#unapplied.length > lag) {
      const reader = new EffectsReader(this.#unapplied.shift());
      for (let isDone = false; !isDone;) {
        const batch = new WriteBatch();
        isDone = reader.addTo(batch);
        await this.engine.write(batch, { durability });
      }
      this.cache.applied();
    }
    return Buffer.concat(effects ?? []).length;
  }

  async storedRecords() {
    await this.commit();
    let count = 0;
    for await (const _ of this.engine.iterate()) count++;
    return count;
  }

  async close() {
    await this.engine.close();
    rmSync(this.directory, { recursive: true, force: true });
  }
}
