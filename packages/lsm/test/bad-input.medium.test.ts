/**
 * Goal: whatever the engine is given, by its caller or by the disk, the answer is what was written or one documented error;
 * nothing is lost by it. Method: a matrix of what can be wrong; behind each case the data is read in full.
 */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { crc32 } from '../src/encoding/checksum.ts';
import { Engine } from '../src/engine.ts';
import type { FileCall } from '../src/testing/memory-file.ts';
import { fileError } from '../src/file-system/file-error.ts';
import type { EngineOptions } from '../src/options.ts';
import { WriteBatch } from '../src/writes/write-batch.ts';
import { Machine, turns } from './machine.ts';
import { readFile, writeFile } from './memory-disk.ts';

/** A string that has no UTF-8 bytes. */
const HALF_A_PAIR = 'text \ud83d';

const TINY = { memtableSizeBytes: 16_384, tableSizeBytes: 4096, level1SizeBytes: 8192 };
const MIB = 1024 * 1024;
const text = (value: string) => Buffer.from(value);
const key = (i: number) => text(`k${String(i).padStart(4, '0')}`);
const code = (name: string) => expect.objectContaining({ code: name });
const damage = (kind: string) => expect.objectContaining({ code: 'LSM_CORRUPTION', kind });

/** 300 keys in tables and three in the log; closed. */
async function filled(): Promise<Machine> {
  const machine = new Machine();
  const engine = await machine.open(TINY);
  for (let i = 0; i < 300; i++) await engine.put(key(i), Buffer.alloc(100, `${i} `));
  await engine.flush();
  await engine.settled();
  for (let i = 300; i < 303; i++) await engine.put(key(i), Buffer.alloc(100, `${i} `));
  await engine.close();
  return machine;
}

async function expectWhole(machine: Machine): Promise<void> {
  const engine = await machine.open(TINY);
  let found = 0;
  for await (const [name, value] of engine.iterate()) {
    expect(name).toEqual(key(found));
    expect(value).toEqual(Buffer.alloc(100, `${found} `));
    found++;
  }
  expect(found).toBe(303);
  await engine.close();
}

function named(machine: Machine, pattern: RegExp): string {
  return `/db/${machine.disk.readdir('/db').find((name) => pattern.test(name)) as string}`;
}

/** Every call that takes bytes, given something else. */
const WRONG: readonly (readonly [name: string, call: (engine: Engine, wrong: never) => unknown])[] = [
  ['put, key', (engine, wrong) => engine.put(wrong, text('v'))],
  ['put, value', (engine, wrong) => engine.put(text('k'), wrong)],
  ['delete', (engine, wrong) => engine.delete(wrong)],
  ['merge, operand', (engine, wrong) => engine.merge(text('k'), wrong)],
  ['deleteRange, gte', (engine, wrong) => engine.deleteRange(wrong, text('z'))],
  ['deleteRange, lt', (engine, wrong) => engine.deleteRange(text('a'), wrong)],
  ['get', (engine, wrong) => engine.get(wrong)],
  ['getSync', (engine, wrong) => engine.getSync(wrong)],
  ['has', (engine, wrong) => engine.has(wrong)],
  ['getMany', (engine, wrong) => engine.getMany([text('k'), wrong])],
  ['cursor', (engine, wrong) => engine.cursor({ gte: wrong })],
  ['cursor.seek', (engine, wrong) => engine.cursor().seek(wrong)],
  ['iterate', (engine, wrong) => engine.iterate({ lt: wrong })[Symbol.asyncIterator]().next()],
  ['approximateSize', (engine, wrong) => engine.approximateSize(wrong, text('z'))],
  ['compactRange', (engine, wrong) => engine.compactRange({ gte: wrong })],
  ['get, snapshot', (engine, wrong) => engine.get(text('k'), { snapshot: wrong ?? {} })],
  ['cursor, snapshot', (engine, wrong) => engine.cursor({ snapshot: wrong ?? {} })],
  ['write', (engine, wrong) => engine.write(wrong)],
  ['commit, batch', (engine, wrong) => engine.commit(wrong, 'os', () => {})],
  ['commit, done', (engine, wrong) => engine.commit(new WriteBatch().put(text('k'), text('v')), 'os', wrong)],
  ['events.subscribe', (engine, wrong) => engine.events.subscribe(wrong)],
  ['ingest', (engine, wrong) => engine.ingest([wrong === HALF_A_PAIR ? 7 : wrong] as never)],
  ['checkpoint', (engine, wrong) => engine.checkpoint(wrong === HALF_A_PAIR ? ('' as never) : wrong)],
];

describe('wrong types', () => {
  it.each(WRONG)('%s is a TypeError, and nothing happens', async (_, call) => {
    const engine = await new Machine().open();
    for (const wrong of [HALF_A_PAIR, 7, null, {}, [1, 2], true, new Uint16Array(2), new ArrayBuffer(3)]) {
      await expect((async () => call(engine, wrong as never))(), String(wrong)).rejects.toThrow(TypeError);
    }
    for await (const entry of engine.iterate()) expect(entry).toBeUndefined();
    await engine.close();
  });

  it('no path, options that are none, a limit that is none', async () => {
    for (const path of ['', undefined, 7]) await expect(Engine.open(path as string)).rejects.toThrow(TypeError);
    await expect(new Machine().open({ surprise: 1 } as EngineOptions)).rejects.toThrow(code('LSM_OPTIONS'));
    await expect(new Machine().open({ blockSizeBytes: '4096' as never })).rejects.toThrow(code('LSM_OPTIONS'));
    const engine = await new Machine().open();
    for (const limit of [-2, 1.5, Number.NaN, '3'])
      expect(() => engine.cursor({ limit: limit as number })).toThrow(RangeError);
    expect(() => engine.cursor({ limit: '3' as never })).toThrow("found '3'");
    await engine.put('k', 'v');
    expect(await Array.fromAsync(engine.iterate({ limit: Infinity }))).toHaveLength(1);
    await engine.close();
  });
});

describe('options that a call does not have', () => {
  it('are refused, as those of LevelDB and others would promise what is not done', async () => {
    const machine = await filled();
    const engine = await machine.open(TINY);
    const options = (given: object) => given as Record<string, never>;
    await expect(async () => engine.put(key(1), text('v'), options({ sync: true }))).rejects.toThrow(
      'option sync is unknown; this call takes durability',
    );
    // As in `isImportant && { durability: 'sync' }`.
    await expect(engine.delete('absent', false as never)).resolves.toBeUndefined();
    for (const wrong of [true, 'sync', () => {}])
      await expect(engine.put(key(1), text('v'), wrong as never)).rejects.toThrow('must be an object with durability');
    await expect(async () => engine.get(key(1), options({ fillCache: false }))).rejects.toThrow(code('LSM_OPTIONS'));
    expect(() => engine.cursor(options({ keyEncoding: 'utf8' }))).toThrow(code('LSM_OPTIONS'));
    await expect(
      engine
        .iterate(options({ keyEncoding: 'utf8' }))
        [Symbol.asyncIterator]()
        .next(),
    ).rejects.toThrow('prefix');
    await engine.close();
    await expectWhole(machine);
  });
});

describe('a process without room for one more open file', () => {
  it('refuses what needs a new log, and takes writes again later; nothing is lost', async () => {
    const machine = new Machine();
    const engine = await machine.open(TINY);
    machine.disk.onCall = ({ operation, path }) =>
      operation === 'open' && path.endsWith('.log') ? fileError('EMFILE', 'open', path) : undefined;
    let written = 0;
    const write = () => engine.put(key(written), Buffer.alloc(100)).then(() => void written++);
    await expect(
      (async () => {
        for (;;) await write();
      })(),
    ).rejects.toThrow(code('LSM_IO'));
    await expect(write()).rejects.toThrow('EMFILE');
    await expect(engine.flush()).rejects.toThrow(code('LSM_IO'));
    machine.disk.onCall = undefined;
    await write();
    await engine.flush();
    await engine.close();
    const again = await machine.open(TINY);
    for (let i = 0; i < written; i++) expect(again.getSync(key(i))).toBeDefined();
    expect(again.getSync(key(written))).toBeUndefined();
    await again.close();
  });
});

describe('a process that goes to another directory', () => {
  it('keeps writing to the one that it opened by a relative path', () => {
    const directory = mkdtempSync(join(tmpdir(), 'kvd-relative-'));
    try {
      const index = new URL('../src/index.ts', import.meta.url).href;
      const script = `
        const { Engine } = await import(${JSON.stringify(index)});
        const { mkdirSync } = await import('node:fs');
        mkdirSync('a'); mkdirSync('b');
        process.chdir('a');
        const engine = await Engine.open('./db', { memtableSizeBytes: 65536 });
        process.chdir('../b');
        for (let i = 0; i < 2000; i++) await engine.put(Buffer.from(String(i)), Buffer.alloc(500));
        await engine.checkpoint('copy');
        process.chdir('..');
        await engine.settled();
        let found = 0;
        for await (const _ of engine.iterate({ values: false })) found++;
        await engine.close();
        const copy = await Engine.open('b/copy');
        console.log(found, (await copy.verify()).problems.length);
        await copy.close();`;
      const options = { encoding: 'utf8', cwd: directory } as const;
      const told = execFileSync(process.execPath, ['--input-type=module', '-e', script], options);
      expect(told).toBe('2000 0\n');
    } finally {
      rmSync(directory, { recursive: true, force: true });
    }
  });
});

describe('what belongs to somebody else, or fails on its own', () => {
  it('a snapshot of another engine is a TypeError, never the state that its number stands for here', async () => {
    const [mine, other] = [await new Machine().open(), await new Machine().open()];
    const snapshot = other.snapshot();
    await mine.put(text('k'), text('v'));
    expect(() => mine.getSync(text('k'), { snapshot })).toThrow(TypeError);
    await expect(mine.has(text('k'), { snapshot })).rejects.toThrow(TypeError);
    expect(() => mine.cursor({ snapshot })).toThrow(TypeError);
    await Promise.all([mine.close(), other.close()]);
  });

  it('a durability that is none is refused by commit, not taken for os', async () => {
    const engine = await new Machine().open();
    const batch = new WriteBatch().put(text('k'), text('v'));
    expect(() => engine.commit(batch, 'Sync' as never, () => {})).toThrow(code('LSM_OPTIONS'));
    expect(engine.getSync(text('k'))).toBeUndefined();
    await engine.close();
  });

  it('nextMany with room for no byte gives one entry, since none would be the end', async () => {
    const machine = await filled();
    const engine = await machine.open(TINY);
    using cursor = engine.cursor();
    for (const bytesMax of [0, -1, Number.NaN]) expect(cursor.nextMany(5, bytesMax)).toHaveLength(1);
    await engine.close();
  });

  it('a listener that throws does not leave a flush half done', async () => {
    const thrown: unknown[] = [];
    const before = process.listeners('uncaughtException');
    process.removeAllListeners('uncaughtException');
    process.on('uncaughtException', (error) => void thrown.push(error.message));
    try {
      const machine = new Machine();
      const engine = await machine.open(TINY);
      engine.events.subscribe(() => {
        throw new Error('a listener');
      });
      await engine.put(key(1), text('v'));
      await engine.flush();
      expect(engine.stats()).toMatchObject({ sealedMemtables: 0, background: { flushes: 1 } });
      await engine.close();
      await turns(2);
      expect(thrown).toContain('a listener');
    } finally {
      process.removeAllListeners('uncaughtException');
      for (const listener of before) process.on('uncaughtException', listener);
    }
  });
});

describe('keys and values at their limits', () => {
  it('an empty key and one too long are RangeErrors', async () => {
    const engine = await new Machine().open();
    for (const wrong of [Buffer.alloc(0), Buffer.alloc(132 * 1024 + 1)]) {
      expect(() => engine.getSync(wrong)).toThrow(RangeError);
      await expect(engine.put(wrong, text('v'))).rejects.toThrow(RangeError);
      expect(() => new WriteBatch().delete(wrong)).toThrow(RangeError);
    }
    const longest = Buffer.alloc(132 * 1024, 'k');
    for (const phase of ['in memory', 'in a table']) {
      await engine.put(longest, text('longest'));
      expect(engine.getSync(longest), phase).toEqual(text('longest'));
      expect(engine.getSync(Buffer.alloc(132 * 1024 - 1, 'k')), phase).toBeUndefined();
      // A bound may be longer than any key.
      for (const [bounds, count] of [
        [{ gte: Buffer.alloc(MIB, 'k') }, 0],
        [{ lt: Buffer.alloc(MIB, 'k') }, 1],
        [{ gt: Buffer.alloc(MIB, 'a'), lte: Buffer.alloc(MIB, 'z') }, 1],
      ] as const) {
        for (const reverse of [false, true]) {
          using cursor = engine.cursor({ ...bounds, reverse });
          expect(cursor.nextMany(10), phase).toHaveLength(count);
        }
      }
      await engine.flush();
    }
    await engine.close();
  });

  it('__proto__, 0xFF alone, zeros and an empty value are like any other, in memory, tables, and walks', async () => {
    const machine = new Machine();
    const names = ['\0', '\0\0', '__proto__', 'constructor', 'toString', '\xff', '\xff\xff', '\xff'.repeat(300)];
    const engine = await machine.open(TINY);
    for (const name of names) await engine.put(Buffer.from(name, 'latin1'), Buffer.alloc(0));
    for (const phase of ['in memory', 'in a table']) {
      for (const name of names) expect(engine.getSync(Buffer.from(name, 'latin1')), phase).toEqual(Buffer.alloc(0));
      for (const reverse of [false, true]) {
        const found: string[] = [];
        for await (const [name] of engine.iterate({ reverse })) found.push(name.toString('latin1'));
        expect(found, phase).toEqual(reverse ? names.toReversed() : names);
      }
      await engine.compactRange();
    }
    // Nothing is behind the last key: a range that begins with it takes it alone.
    await engine.deleteRange(Buffer.from('\xff\xff', 'latin1'), Buffer.alloc(400, 0xff));
    expect(engine.getSync(Buffer.from('\xff'.repeat(300), 'latin1'))).toBeUndefined();
    expect(engine.getSync(Buffer.from('\xff', 'latin1'))).toEqual(Buffer.alloc(0));
    await engine.close();
  });

  it('a value of 64 MB comes back as it was, from memory, table and after another open', async () => {
    const machine = new Machine();
    const value = Buffer.alloc(64 * MIB, 'sixty-four');
    const engine = await machine.open();
    await engine.put(text('large'), value);
    expect(engine.getSync(text('large'))?.equals(value)).toBe(true);
    await engine.flush();
    expect(engine.getSync(text('large'))?.equals(value)).toBe(true);
    await engine.close();
    const again = await machine.open();
    expect(again.getSync(text('large'))?.equals(value)).toBe(true);
    await again.close();
    expect(() => new WriteBatch().put(text('k'), Buffer.alloc(257 * MIB))).toThrow(RangeError);
  });

  it('bounds the wrong way round hold nothing, and delete nothing', async () => {
    const machine = await filled();
    const engine = await machine.open(TINY);
    const [low, high] = [key(10), key(20)];
    for (const range of [
      { gte: high, lt: low },
      { gt: low, lt: low },
      { gte: low, lt: low },
      { gt: high, lte: low },
    ]) {
      for (const reverse of [false, true]) {
        using cursor = engine.cursor({ ...range, reverse });
        expect(cursor.next()).toBe(false);
      }
    }
    expect(engine.approximateSize(high, low)).toBe(0);
    await expect(engine.deleteRange(high, low)).rejects.toThrow(RangeError);
    await engine.deleteRange(low, low);
    await engine.compactRange({ gte: high, lt: low });
    await engine.close();
    await expectWhole(machine);
  });
});

describe('after close', () => {
  const CALLS: readonly (readonly [name: string, call: (engine: Engine) => unknown])[] = [
    ['put', (engine) => engine.put(text('k'), text('v'))],
    ['delete', (engine) => engine.delete(text('k'))],
    ['deleteRange', (engine) => engine.deleteRange(text('a'), text('b'))],
    ['write', (engine) => engine.write(new WriteBatch().put(text('k'), text('v')))],
    ['get', (engine) => engine.get(text('k'))],
    ['has', (engine) => engine.has(text('k'))],
    ['getMany', (engine) => engine.getMany([text('k')])],
    ['getSync', (engine) => engine.getSync(text('k'))],
    ['cursor', (engine) => engine.cursor()],
    ['iterate', (engine) => engine.iterate()[Symbol.asyncIterator]().next()],
    ['snapshot', (engine) => engine.snapshot()],
    ['flush', (engine) => engine.flush()],
    ['settled', (engine) => engine.settled()],
    ['compactRange', (engine) => engine.compactRange()],
    ['approximateSize', (engine) => engine.approximateSize(text('a'), text('b'))],
    ['checkpoint', (engine) => engine.checkpoint('/other')],
    ['ingest', (engine) => engine.ingest(['/table'])],
    ['verify', (engine) => engine.verify()],
    ['lookup', (engine) => new Promise((_, reject) => engine.lookup(text('k'), (error) => reject(error)))],
    [
      'commit',
      (engine) =>
        new Promise((_, reject) =>
          engine.commit(new WriteBatch().put(text('k'), text('v')), 'os', (error) => reject(error)),
        ),
    ],
  ];

  it.each(CALLS)('%s is LSM_CLOSED', async (_, call) => {
    const machine = await filled();
    const engine = await machine.open(TINY);
    await engine.close();
    await expect((async () => call(engine))()).rejects.toThrow(code('LSM_CLOSED'));
    await engine.close();
    await expectWhole(machine);
  });

  it('a cursor that was open, and a snapshot that was released, are LSM_CLOSED', async () => {
    const machine = await filled();
    const engine = await machine.open(TINY);
    const [cursor, snapshot] = [engine.cursor(), engine.snapshot()];
    snapshot.release();
    expect(() => engine.getSync(key(1), { snapshot })).toThrow(code('LSM_CLOSED'));
    await engine.close();
    expect(() => cursor.next()).toThrow(code('LSM_CLOSED'));
  });
});

describe('a second open', () => {
  it('of the same process and of another one is LSM_LOCKED and names the holder; the first goes on', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'kvd-locked-'));
    try {
      const path = join(directory, 'db');
      const engine = await Engine.open(path);
      await expect(Engine.open(path)).rejects.toThrow(code('LSM_LOCKED'));
      await expect(Engine.open(path, { readOnly: true })).rejects.toThrow(code('LSM_LOCKED'));
      const other = join(directory, 'other.mjs');
      const index = new URL('../src/index.ts', import.meta.url).href;
      const script = `import { Engine } from ${JSON.stringify(index)};
        await Engine.open(${JSON.stringify(path)}).catch(({ code, message }) => console.log(JSON.stringify({ code, message })));
        process.exit();`;
      writeFileSync(other, script);
      const found = JSON.parse(execFileSync(process.execPath, [other], { encoding: 'utf8' }));
      expect(found.code).toBe('LSM_LOCKED');
      expect(found.message).toContain(`process ${process.pid} on `);
      await engine.put(text('k'), text('v'));
      expect(engine.getSync(text('k'))).toEqual(text('v'));
      await engine.close();
    } finally {
      rmSync(directory, { recursive: true, force: true });
    }
  });
});

describe('a newer format', () => {
  const MAKE_NEWER: readonly (readonly [name: string, file: RegExp, change: (bytes: Buffer) => void])[] = [
    ['of the MANIFEST', /^MANIFEST/, (bytes) => sealed(bytes, 8, 0, 32)],
    ['of a log', /\.log$/, (bytes) => sealed(bytes, 8, 0, 56)],
    ['of a table', /\.sst$/, (bytes) => sealed(bytes.subarray(-80), 64, 0, 68)],
    ['a feature of a table', /\.sst$/, (bytes) => sealed(bytes.subarray(-80), 52, 0, 68)],
  ];

  it.each(MAKE_NEWER)('%s is LSM_INCOMPATIBLE_FORMAT, and no file is touched', async (_, file, change) => {
    const machine = await filled();
    const path = named(machine, file);
    const whole = readFile(machine.disk, path);
    const newer = Buffer.from(whole);
    change(newer);
    writeFile(machine.disk, path, newer);
    const files = () => machine.disk.readdir('/db').filter((name) => name !== 'LOCK');
    const before = files();
    await expect(machine.open(TINY)).rejects.toThrow(code('LSM_INCOMPATIBLE_FORMAT'));
    expect(files()).toEqual(before);
    writeFile(machine.disk, path, whole);
    await expectWhole(machine);
  });

  /** A number that no version knows at `at`, and the checksum of all from `from` up to `to` put right behind. */
  function sealed(bytes: Buffer, at: number, from: number, to: number): void {
    bytes.writeUInt32LE(0x40, at);
    bytes.writeUInt32LE(crc32(bytes.subarray(from, to)), to);
  }
});

describe('files that are missing or another’s', () => {
  it.each([
    ['CURRENT', /^CURRENT$/, 'manifest'],
    ['the MANIFEST', /^MANIFEST/, 'missing'],
    ['a log', /\.log$/, 'missing'],
    ['a table', /\.sst$/, 'missing'],
  ] as const)('without %s the open is LSM_CORRUPTION, and all is well when it is back', async (_, file, kind) => {
    const machine = await filled();
    const path = named(machine, file);
    machine.disk.rename(path, '/aside');
    await expect(machine.open(TINY)).rejects.toThrow(damage(kind));
    machine.disk.rename('/aside', path);
    await expectWhole(machine);
  });

  it('two tables that were swapped are refused, and so is the log of another engine', async () => {
    const machine = await filled();
    const tables = machine.disk.readdir('/db').filter((name) => name.endsWith('.sst'));
    const [first, second] = tables.slice(0, 2).map((name) => `/db/${name}`) as [string, string];
    swap(machine, first, second);
    await expect(machine.open(TINY)).rejects.toThrow(code('LSM_CORRUPTION'));
    swap(machine, first, second);
    const other = await filled();
    const engine = await other.open(TINY);
    await engine.put(text('another'), text('engine'));
    await engine.close();
    const path = named(machine, /\.log$/);
    const log = readFile(machine.disk, path);
    writeFile(machine.disk, path, readFile(other.disk, named(other, /\.log$/)));
    await expect(machine.open(TINY)).rejects.toThrow(code('LSM_CORRUPTION'));
    writeFile(machine.disk, path, log);
    await expectWhole(machine);
  });

  function swap({ disk }: Machine, first: string, second: string): void {
    disk.rename(first, '/aside');
    disk.rename(second, first);
    disk.rename('/aside', second);
  }
});

describe('a disk that does not do as it is told', () => {
  const failing = (machine: Machine, error: string, hits: (call: FileCall) => boolean) => {
    machine.disk.onCall = (call) => (hits(call) ? fileError(error, call.operation, call.path) : undefined);
  };

  it('full at open: LSM_NO_SPACE for writes; full under the log: LSM_DURABILITY_LOST and no write more; nothing acknowledged is lost', async () => {
    const machine = await filled();
    failing(machine, 'ENOSPC', ({ operation }) => operation === 'write');
    const reader = await machine.open(TINY);
    expect(reader.getSync(key(302))).toEqual(Buffer.alloc(100, '302 '));
    await expect(reader.put(text('k'), text('v'))).rejects.toThrow(code('LSM_NO_SPACE'));
    await reader.close();
    machine.disk.onCall = undefined;
    const engine = await machine.open(TINY);
    failing(machine, 'ENOSPC', ({ operation, path }) => operation === 'write' && path.endsWith('.log'));
    await expect(engine.put(text('k'), text('v'))).rejects.toThrow(code('LSM_DURABILITY_LOST'));
    await expect(engine.put(text('k'), text('v'))).rejects.toThrow(code('LSM_DURABILITY_LOST'));
    expect(engine.getSync(key(1))).toEqual(Buffer.alloc(100, '1 '));
    machine.disk.onCall = undefined;
    await engine.close().catch(() => undefined);
    await expectWhole(machine);
  });

  it('an error of the disk under a read is LSM_IO, never "absent"; it goes when the error does', async () => {
    const machine = await filled();
    const engine = await machine.open({ ...TINY, blockCacheSizeBytes: 0 });
    failing(machine, 'EIO', ({ operation, path }) => operation === 'read' && path.endsWith('.sst'));
    expect(() => engine.getSync(key(1))).toThrow(code('LSM_IO'));
    await expect(engine.get(key(1))).rejects.toThrow(code('LSM_IO'));
    await expect(engine.has(key(1))).rejects.toThrow(code('LSM_IO'));
    using cursor = engine.cursor();
    expect(() => cursor.next()).toThrow(code('LSM_IO'));
    machine.disk.onCall = undefined;
    expect(engine.getSync(key(1))).toEqual(Buffer.alloc(100, '1 '));
    await engine.close();
    await expectWhole(machine);
  });

  it('a sync that fails is LSM_DURABILITY_LOST', async () => {
    const machine = await filled();
    const engine = await machine.open(TINY);
    failing(machine, 'EIO', ({ operation, path }) => operation === 'sync' && path.endsWith('.log'));
    await expect(engine.put(key(1), Buffer.alloc(100, '1 '), { durability: 'sync' })).rejects.toThrow(
      code('LSM_DURABILITY_LOST'),
    );
    expect(engine.state).toBe('failed');
    machine.disk.onCall = undefined;
    await engine.close().catch(() => undefined);
    await expectWhole(machine);
  });

  it.each(['EROFS', 'EACCES'])(
    'that cannot be written (%s) is LSM_IO, and read when it is opened to be read',
    async (error) => {
      const machine = await filled();
      const isWriting = ({ operation }: FileCall) => !['open', 'read', 'readdir', 'size', 'close'].includes(operation);
      failing(machine, error, isWriting);
      await expect(machine.open(TINY)).rejects.toThrow(code('LSM_IO'));
      const reader = await machine.open({ ...TINY, readOnly: true });
      expect(reader.getSync(key(302))).toEqual(Buffer.alloc(100, '302 '));
      await expect(reader.put(key(1), text('v'))).rejects.toThrow(code('LSM_READ_ONLY'));
      await reader.close();
      machine.disk.onCall = undefined;
      await expectWhole(machine);
    },
  );
});
