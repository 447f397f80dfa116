/**
 * An engine to which a list of operations is done. Whatever it is given is overwritten when it has returned, and whatever it
 * gives too: who keeps bytes that are not its own is found out.
 */
import { crc32 } from 'node:zlib';
import type { Cursor } from '../../../src/reads/cursor.ts';
import type { Engine } from '../../../src/engine.ts';
import type { LsmError } from '../../../src/errors.ts';
import type { Durability } from '../../../src/options.ts';
import { SeededRandom } from '../../../src/testing/seeded-random.ts';
import type { Snapshot } from '../../../src/reads/snapshot.ts';
import { WriteBatch } from '../../../src/writes/write-batch.ts';
import { ABSENT, STEP } from './map-store.ts';
import { HELD_MAX, keyBytes, number32, type Operation, type Walk, type Write } from './operations.ts';

/** How an engine is opened, waited for, and moved on between two operations. */
export interface Host {
  open(): Promise<Engine>;
  drive<T>(work: Promise<T>): Promise<T>;
  /** Something happens beside the caller, or time passes. */
  turn(): void | Promise<void>;
}

export class EngineStore {
  readonly #host: Host;
  readonly #random: SeededRandom;
  readonly #batch = new WriteBatch();
  #engine: Engine;
  #held: (Snapshot | Cursor | undefined)[] = Array.from({ length: HELD_MAX }, () => undefined);
  #failed: Error | undefined;

  private constructor(host: Host, engine: Engine, seed: number) {
    this.#host = host;
    this.#engine = engine;
    this.#random = new SeededRandom(seed);
  }

  static async open(host: Host, seed: number): Promise<EngineStore> {
    return new EngineStore(host, await host.open(), seed);
  }

  /** The number that MapStore gives, if all is well. */
  async do(operation: Operation): Promise<number> {
    if (this.#failed !== undefined) throw this.#failed;
    if (this.#random.uint32() % 4 === 0) await this.#host.turn();
    switch (operation.type) {
      case 'write':
        await this.#write(operation.writes, operation.durability);
        return 0;
      case 'get': {
        const [key, options] = [keyBytes(operation.key), { snapshot: this.#snapshot(operation.snapshot) }];
        if (key.length % 2 === 0) return hashOf(this.#engine.getSync(key, options));
        return hashOf(await this.#host.drive(this.#engine.get(key, options)));
      }
      case 'walk':
        return this.#walk(operation.walk);
      case 'step cursor':
        return this.#step(operation.place);
      case 'hold snapshot':
      case 'hold cursor':
      case 'let go':
        this.#hold(operation.place, operation.type);
        return 0;
      default:
        await this.#maintain(operation.type);
        return 0;
    }
  }

  async close(): Promise<void> {
    for (const place of this.#held.keys()) this.#hold(place, 'let go');
    await this.#host.drive(this.#engine.close());
  }

  async #write(writes: readonly Write[], durability: Durability): Promise<void> {
    const batch = this.#batch.clear();
    for (const write of writes) addTo(batch, write);
    for (let tries = 0; !this.#commit(batch, durability); tries++) {
      if (tries > 100) throw new Error('a write found no room');
      await this.#host.drive(this.#engine.settled());
    }
    batch.clear().put(keyBytes(0), Buffer.alloc(900, 0xdd));
  }

  /** False when there was no room. */
  #commit(batch: WriteBatch, durability: Durability): boolean {
    let isBusy = false;
    this.#engine.commit(batch, durability, (error) => {
      if (error === undefined) return;
      if ((error as LsmError).code === 'LSM_BUSY') isBusy = true;
      else this.#failed = error;
    });
    return !isBusy;
  }

  #walk({ from, to, withFrom, withTo, reverse, limit, snapshot }: Walk): number {
    const [low, high] = [from, to].map((key) => (key === undefined ? undefined : keyBytes(key)));
    const range = { [withFrom ? 'gte' : 'gt']: low, [withTo ? 'lte' : 'lt']: high };
    using cursor = this.#engine.cursor({ ...range, reverse, limit, snapshot: this.#snapshot(snapshot) });
    let sum = 0;
    while (cursor.next()) sum = addEntry(sum, cursor);
    return sum;
  }

  #step(place: number): number {
    const cursor = this.#held[place];
    if (cursor === undefined || !('next' in cursor)) return 0;
    let sum = 0;
    for (let left = STEP; left > 0 && cursor.next(); left--) sum = addEntry(sum, cursor);
    return sum;
  }

  #snapshot(place: number | undefined): Snapshot | undefined {
    const held = place === undefined ? undefined : this.#held[place];
    return held === undefined || 'next' in held ? undefined : held;
  }

  #hold(place: number, what: 'hold snapshot' | 'hold cursor' | 'let go'): void {
    this.#held[place]?.[Symbol.dispose]();
    this.#held[place] = undefined;
    if (what === 'hold snapshot') this.#held[place] = this.#engine.snapshot();
    else if (what === 'hold cursor') this.#held[place] = this.#engine.cursor();
  }

  async #maintain(what: 'flush' | 'settle' | 'compact' | 'reopen'): Promise<void> {
    const { drive } = this.#host;
    if (what === 'flush') await drive.call(this.#host, this.#engine.flush());
    else if (what === 'settle') await drive.call(this.#host, this.#engine.settled());
    else if (what === 'compact') await drive.call(this.#host, this.#engine.compactRange());
    else {
      await this.close();
      this.#engine = await this.#host.open();
    }
  }
}

function addTo(batch: WriteBatch, write: Write): void {
  const key = keyBytes(write.type === 'delete range' ? write.from : write.key);
  const end = keyBytes(write.type === 'delete range' ? write.to : 0);
  const value = write.type === 'put' ? Buffer.from(write.value) : number32(write.type === 'merge' ? write.operand : 0);
  if (write.type === 'put') batch.put(key, value);
  else if (write.type === 'delete') batch.delete(key);
  else if (write.type === 'merge') batch.merge(key, value);
  else batch.deleteRange(key, end);
  for (const bytes of [key, end, value]) bytes.fill(0xdd);
}

function addEntry(sum: number, cursor: Cursor): number {
  const { key, value } = cursor;
  const next = crc32(value, crc32(key, sum));
  value.fill(0xee);
  return next;
}

function hashOf(value: Buffer | undefined): number {
  if (value === undefined) return ABSENT;
  const hash = crc32(value);
  value.fill(0xee);
  return hash;
}
