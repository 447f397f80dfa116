/** What the test suite of abstract-level does not cover. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Engine, inspect, KEY_BYTES_MAX } from '@kvd/lsm';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { LsmLevel, type OpenOptions } from '../src/index.ts';
import { engineOptionsOf } from '../src/options.ts';
import { temporaryDirectory } from './support.ts';

const MANY = 30_000;
const keysOf = (count: number) => Array.from({ length: count }, (_, i) => `${i}`.padStart(6, '0'));

async function open(count = 0, options: OpenOptions = {}): Promise<LsmLevel> {
  const db = new LsmLevel(temporaryDirectory(), options);
  onTestFinished(() => db.close());
  await db.open();
  await db.batch(keysOf(count).map((key) => ({ type: 'put', key, value: `value of ${key}` })));
  return db;
}

function failsToOpen(location: string, cause: object, options?: object): Promise<void> {
  return expect(new LsmLevel(location, options).open()).rejects.toMatchObject({
    code: 'LEVEL_DATABASE_NOT_OPEN',
    cause,
  });
}

describe('opening', () => {
  test.each([
    ['with CURRENT', { CURRENT: 'MANIFEST-000002\n', LOCK: '', LOG: '', 'MANIFEST-000002': 'm', '000003.log': 'l' }],
    ['that lost CURRENT', { LOCK: '', '000005.ldb': 't' }],
  ])('a LevelDB directory %s is refused and left untouched', async (_, files) => {
    const directory = temporaryDirectory();
    for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text);
    await failsToOpen(directory, { code: 'LEVEL_NOT_SUPPORTED', message: expect.stringContaining('LevelDB') });
    const after = readdirSync(directory).map((name) => [name, readFileSync(join(directory, name), 'utf8')]);
    expect(Object.fromEntries(after)).toEqual(files);
  });

  test('sizes of classic-level are clamped, and engine options override them', async () => {
    const classic = { cacheSize: 1000.5, writeBufferSize: 1, maxOpenFiles: Infinity, blockSize: Number.NaN };
    const options = { ...classic, compression: false, maxFileSize: 1, engine: { tableSizeBytes: 2048 } };
    expect(engineOptionsOf(options)).toEqual({
      createIfMissing: true,
      blockCacheSizeBytes: 1000,
      memtableSizeBytes: 65_536,
      openTablesMax: 50_000,
      tableSizeBytes: 2048,
      codec: 'none',
      durability: 'interval',
      syncIntervalMs: 500,
    });
    const db = await open(1, { ...options, multithreading: true, blockRestartInterval: 8 });
    expect(await db.get('000000', { fillCache: false })).toBe('value of 000000');
  });
});

describe('errors keep the engine error as their cause', () => {
  test('a directory that is in use', async () => {
    await failsToOpen((await open()).location, { code: 'LEVEL_LOCKED', cause: { code: 'LSM_LOCKED' } });
  });

  test('a location that is a file', async () => {
    const file = join(temporaryDirectory(), 'file');
    writeFileSync(file, '');
    await failsToOpen(file, { code: 'LEVEL_IO_ERROR', cause: { code: 'LSM_IO' } });
  });

  test('a write to a read-only database', async () => {
    const db = await open();
    await db.close();
    await db.open({ engine: { readOnly: true } });
    await expect(db.put('a', '1')).rejects.toMatchObject({ code: 'LEVEL_READONLY', cause: { code: 'LSM_READ_ONLY' } });
  });

  test('a corrupted table', async () => {
    const db = await open(1000);
    await db.compactRange('', '~');
    await db.close();
    const table = join(db.location, readdirSync(db.location).find((name) => name.endsWith('.sst')) as string);
    writeFileSync(table, readFileSync(table).fill(0xff, 20, 40));
    await db.open();
    const error = { code: 'LEVEL_CORRUPTION', cause: { code: 'LSM_CORRUPTION' } };
    const key = '000000';
    const backwards = db.keys({ reverse: true });
    const reads = [
      () => db.get(key),
      () => db.getMany([key]),
      () => db.has(key),
      () => db.hasMany([key]),
      () => db.values().all(),
      () => db.clear({ limit: 1 }),
      () => backwards.nextv(1000),
      () => backwards.next(),
    ];
    for (const read of reads) await expect(read()).rejects.toMatchObject(error);
    backwards.seek('000999');
    expect(await backwards.next()).toBe('000999');
  });
});

describe('writing', () => {
  test('keys are stored behind the byte L', async () => {
    const db = await open();
    await db.batch().put('', 'empty').put('a', '1').write();
    await db.close();
    const engine = await Engine.open(db.location);
    const entries = engine.cursor().nextMany(3);
    await engine.close();
    expect(entries.map(String)).toEqual(['L,empty', 'La,1']);
  });

  test('every kind of write asks the engine for a sync if, and only if, it has sync: true', async () => {
    const db = await open();
    // A sync leaves no trace outside the engine, so this watches the calls and lets them through.
    const spies = (['put', 'delete', 'write', 'deleteRange'] as const).map((name) => vi.spyOn(Engine.prototype, name));
    onTestFinished(() => void vi.restoreAllMocks());
    for (const sync of [true, false]) {
      const options = { sync, keyEncoding: 'utf8' };
      await db.put('a', '1', options);
      await db.del('a', options);
      await db.batch([{ type: 'put', key: 'b', value: '2' }], options);
      await db.batch().put('c', '3').write(options);
      await db.sublevel('sub').put('d', '4', options);
      await db.clear({ ...options, limit: 1 });
      await db.clear(options);
      const asked = spies.flatMap((spy) => spy.mock.calls.map((call) => call.at(-1)));
      expect(asked).toEqual(Array(7).fill(sync ? { durability: 'sync' } : undefined));
      vi.clearAllMocks();
    }
  });

  test('a chained batch copies its buffers', async () => {
    const db = await open();
    const bytes = Buffer.from('a');
    const batch = db.batch().put(bytes, bytes, { keyEncoding: 'buffer', valueEncoding: 'buffer' });
    bytes.write('b');
    await batch.write();
    expect(await db.iterator().all()).toEqual([['a', 'a']]);
  });

  test('clear writes one entry, however many keys it deletes', async () => {
    const db = await open(100);
    await db.clear({ gt: '000000' });
    expect(await db.keys().all()).toEqual(['000000']);
    await db.close();
    expect((await inspect(db.location)).logs.map(({ entries }) => entries)).toEqual([101]);
  });

  test('clear takes the longest key as an inclusive bound', async () => {
    const db = await open();
    const key = 'k'.repeat(KEY_BYTES_MAX - 1);
    await db.put(key, '1');
    await db.clear({ lte: key });
    expect(await db.has(key)).toBe(false);
  });

  test('close waits for a clear that takes several batches', async () => {
    const db = await open(MANY);
    await Promise.all([db.clear({ limit: MANY - 1 }), db.close()]);
    await db.open();
    expect(await db.keys().all()).toEqual(keysOf(MANY).slice(-1));
  });

  test('compactRange frees the space that approximateSize reports', async () => {
    const db = await open(5000);
    await db.compactRange('0', '9');
    expect(await db.approximateSize('0', '9')).toBeGreaterThan(10_000);
    expect(await db.approximateSize('30', '39', { keyEncoding: 'hex' })).toBe(await db.approximateSize('0', '9'));
    expect(await db.approximateSize('9', '0')).toBe(0);
    await db.clear();
    await db.compactRange('0', '9');
    expect(await db.approximateSize('0', '9')).toBe(0);
    await db.close();
    await expect(db.compactRange('0', '9')).rejects.toMatchObject({ code: 'LEVEL_DATABASE_NOT_OPEN' });
  });
});

describe('reading', () => {
  const loops: Record<string, (db: LsmLevel) => Promise<unknown>> = {
    all: (db) => db.iterator().all(),
    nextv: (db) => db.iterator().nextv(MANY),
    hasMany: (db) => db.hasMany(keysOf(MANY)),
    'for await': async (db) => {
      for await (const _ of db.keys());
    },
    'a chain of gets': async (db) => {
      for (const key of keysOf(MANY)) await db.get(key);
    },
  };

  test.each(Object.entries(loops))('%s lets the event loop turn', async (_, loop) => {
    const db = await open(MANY);
    let hasTurned = false;
    setImmediate(() => (hasTurned = true));
    await loop(db);
    expect(hasTurned).toBe(true);
  });

  // The suite lists such cases under "seek() respects range", but never runs them.
  test.each([false, true])('a seek outside the range ends the iteration (reverse: %s)', async (reverse) => {
    const db = await open(6);
    const iterator = db.keys({ gt: '000001', lte: '000003', reverse });
    const found: (string | undefined)[] = [];
    for (const target of keysOf(6)) {
      iterator.seek(target);
      found.push(await iterator.next());
    }
    expect(found).toEqual([undefined, undefined, '000002', '000003', undefined, undefined]);
  });

  test('a signal stops a long read', async () => {
    const db = await open(MANY);
    const controller = new AbortController();
    setImmediate(() => controller.abort());
    const reading = db.iterator({ signal: controller.signal }).all();
    await expect(reading).rejects.toMatchObject({ name: 'AbortError', code: 'LEVEL_ABORTED' });
  });

  test('hasMany sees one state, even if its snapshot is closed meanwhile', async () => {
    const db = await open(3);
    const snapshot = db.snapshot();
    const reads = [db.hasMany(keysOf(3)), db.hasMany(keysOf(3), { snapshot })];
    const [implicit, explicit] = await Promise.all([...reads, db.clear(), snapshot.close()]);
    expect([implicit, explicit]).toEqual(Array(2).fill([true, true, true]));
  });

  test('highWaterMarkBytes ends a nextv early, but never before the first entry', async () => {
    const db = await open(10);
    expect(await db.iterator({ highWaterMarkBytes: 50 }).nextv(10)).toHaveLength(3);
    expect(await db.iterator({ highWaterMarkBytes: 0 }).nextv(10)).toHaveLength(1);
  });

  test('an iterator with the snapshot of another database fails, and the database still closes', async () => {
    const [db, other] = [await open(), await open()];
    await expect(db.keys({ snapshot: other.snapshot() }).next()).rejects.toThrow(TypeError);
    await db.close();
  });
});
