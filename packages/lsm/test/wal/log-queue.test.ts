import { describe, expect, it } from 'vitest';
import { fileError } from '../../src/file-system/file-error.ts';
import { FileRemover } from '../../src/file-system/file-remover.ts';
import { Health } from '../../src/health.ts';
import { type Durability, resolveOptions } from '../../src/options.ts';
import { RECORD_BATCH, RECORD_CLEAN_SHUTDOWN, RECORD_MARKER } from '../../src/wal/log-format.ts';
import { type LogHistory, readLogs } from '../../src/wal/log-history.ts';
import { LogQueue, MARKER_DELAY_MS, QUICK_SYNC, SEALED_LOGS_MAX } from '../../src/wal/log-queue.ts';
import { readLog } from '../../src/wal/log-reader.ts';
import { writeDelayMs, WriteStall } from '../../src/writes/write-stall.ts';
import { newBench, readFile, writeFile } from '../memory-disk.ts';

function newQueue(mayBlock?: () => boolean) {
  const { disk, timers } = newBench();
  Object.assign(timers, { mayBlock });
  const health = new Health();
  const stall = new WriteStall(timers);
  const remover = new FileRemover(disk, '/db', undefined);
  const queue = new LogQueue(
    { fileSystem: disk, directory: '/db', timers, health, stall, remover, syncIntervalMs: 1000 },
    1,
  );
  health.onFailure((error) => queue.abandon(error));
  let sequence = 1;
  const answers: string[] = [];
  const write = (name: string, durability: Durability) => {
    queue.append(Buffer.from(name), sequence++, 1);
    queue.wait(durability, (error) =>
      answers.push(error === undefined ? name : `${name}: ${(error as { code?: string }).code}`),
    );
  };
  const payloads = (history: LogHistory) =>
    history.logs.flatMap((log) => log.records.map((record) => record.payload.toString())).filter(Boolean);
  const history = () => readLogs(disk, '/db', disk.readdir('/db'), [{ number: 1, durableLength: 0 }]);
  return { disk, timers, health, stall, queue, write, answers, history, payloads };
}

describe('group commit', () => {
  it('answers memory at once, os after one write for the turn, sync after the sync', () => {
    const { disk, timers, queue, write, answers } = newQueue();
    const writesBefore = disk.counters.writes;
    write('m', 'memory');
    write('o1', 'os');
    write('s', 'sync');
    write('o2', 'os');
    expect(answers).toEqual(['m']);
    timers.turn();
    expect(answers).toEqual(['m', 'o1', 'o2']);
    expect(disk.counters.writes - writesBefore).toBe(1);
    timers.turn();
    expect(answers).toEqual(['m', 'o1', 'o2', 's']);
    expect(queue.statistics).toMatchObject({ writes: 1, syncs: 1 });
  });

  it('lets all that arrives while a sync runs share the next one', () => {
    const { timers, queue, write, answers } = newQueue();
    write('first', 'sync');
    timers.turn();
    for (let i = 0; i < 100; i++) write(`w${i}`, 'sync');
    timers.drain();
    expect(answers).toHaveLength(101);
    expect(queue.statistics.syncs).toBe(2);
  });

  it('syncs what the end of a sync brings up together with the rest of that turn', () => {
    const { timers, queue, write, answers } = newQueue();
    write('first', 'sync');
    queue.wait('sync', () => write('early', 'sync'));
    timers.turn();
    timers.defer(() => write('late', 'sync'));
    timers.turn();
    expect(answers).toEqual(['first']);
    timers.drain();
    expect(answers).toEqual(['first', 'early', 'late']);
    expect(queue.statistics.syncs).toBe(2);
  });

  it('answers interval after the write, and syncs all such writes once the interval is over', () => {
    const { timers, queue, write, answers } = newQueue();
    write('i1', 'interval');
    timers.turn();
    expect(answers).toEqual(['i1']);
    timers.advance(600);
    write('i2', 'interval');
    timers.drain();
    expect(queue.statistics.syncs).toBe(0);
    timers.advance(400);
    timers.drain();
    expect(queue.statistics.syncs).toBe(1);
    timers.advance(5000);
    timers.drain();
    expect(queue.statistics.syncs).toBe(1);
    write('i3', 'interval');
    timers.advance(1000);
    timers.drain();
    expect(queue.statistics.syncs).toBe(2);
  });

  it('leaves no timer behind when it is closed (the process lived on for as long as the interval)', () => {
    const { timers, queue, write } = newQueue();
    write('i', 'interval');
    write('s', 'sync');
    timers.drain();
    queue.finish((error) => expect(error).toBeUndefined());
    timers.drain();
    expect(timers.pendingTimers).toBe(2);
    queue.close();
    expect(timers.pendingTimers).toBe(0);
  });

  it('does not answer a write that came during a sync with that sync', () => {
    const { disk, timers, write, answers } = newQueue();
    write('early', 'sync');
    timers.turn();
    write('late', 'sync');
    timers.turn();
    expect(answers).toEqual(['early']);
    disk.crash({ mode: 'drop-all', random: () => 0 });
    const log = readLog(disk.open('/db/000001.log', 'read'), 'log', 1);
    expect(log.records.map((record) => record.payload.toString())).toEqual(['early']);
  });

  it('fails all waiting and later writers when a sync fails, and syncs no more', () => {
    const { disk, timers, health, write, answers } = newQueue();
    let told = 0;
    health.onFailure(() => told++);
    disk.failNextSync('.log', { dropPages: false });
    write('a', 'sync');
    timers.turn();
    write('b', 'sync');
    write('c', 'os');
    timers.drain();
    const syncs = disk.counters.syncs;
    expect(answers.toSorted()).toEqual(['a: LSM_DURABILITY_LOST', 'b: LSM_DURABILITY_LOST', 'c: LSM_DURABILITY_LOST']);
    expect(health.refusal?.code).toBe('LSM_DURABILITY_LOST');
    timers.advance(1000);
    expect(disk.counters.syncs).toBe(syncs);
    expect(told).toBe(1);
  });

  it('fails when the write fails', () => {
    const { disk, timers, health, write, answers } = newQueue();
    disk.onCall = ({ operation }) =>
      operation === 'write' ? Object.assign(new Error('full'), { code: 'ENOSPC' }) : undefined;
    write('a', 'os');
    timers.drain();
    expect(answers).toEqual(['a: LSM_DURABILITY_LOST']);
    expect(health.status).toBe('failed');
  });

  it('tells of the last sync by a marker when nothing follows', () => {
    const { disk, timers, write } = newQueue();
    write('a', 'sync');
    timers.drain();
    timers.advance(MARKER_DELAY_MS);
    const log = readLog(disk.open('/db/000001.log', 'read'), 'log', 1);
    expect(log.records.at(-1)?.kind).toBe(RECORD_MARKER);
    expect(log.durableWitness).toBe(log.records.at(-1)?.offset);
    timers.advance(1000);
    expect(timers.pendingTimers).toBe(0);
  });

  it('tells of the last sync in the next group, though that was framed while the sync ran', () => {
    const { disk, timers, write } = newQueue();
    write('a', 'sync');
    timers.turn();
    write('b', 'sync');
    timers.drain();
    const { records, durableWitness } = readLog(disk.open('/db/000001.log', 'read'), 'log', 1);
    expect(records.map(({ kind }) => kind)).toEqual([RECORD_BATCH, RECORD_BATCH, RECORD_MARKER]);
    expect(durableWitness).toBe(records[1]?.offset);
  });
});

describe('a lone durable write', () => {
  /** The first sync has shown that the disk is quick. A sync that blocks answers within one turn. */
  function onQuickDisk(mayBlock = true) {
    const bench = newQueue(() => mayBlock);
    const { timers, write, answers } = bench;
    const blocks = (...names: string[]): boolean => {
      for (const name of names) write(name, 'sync');
      timers.turn();
      const isAnswered = answers.includes(names[0] as string);
      timers.drain();
      return isAnswered;
    };
    expect(blocks('first')).toBe(false);
    return { ...bench, blocks };
  }

  it('is synced on the calling thread, and survives a power failure', () => {
    const { disk, blocks, history, payloads } = onQuickDisk();
    expect([blocks('a'), blocks('b')]).toEqual([true, true]);
    disk.crash({ mode: 'drop-all', random: () => 0 });
    expect(payloads(history())).toEqual(['first', 'a', 'b']);
    expect(history()).toMatchObject({ bytesTruncated: 0, cleanShutdown: false });
  });

  it('leaves the thread free if the thread has other work, the write is large, or other writers wait', () => {
    expect(onQuickDisk(false).blocks('a')).toBe(false);
    expect(onQuickDisk().blocks('a'.repeat(QUICK_SYNC.bytes))).toBe(false);
    expect(onQuickDisk().blocks('a', 'b')).toBe(false);
    const { write, blocks } = onQuickDisk();
    write('unsynced', 'os');
    expect(blocks('a')).toBe(false);
  });

  it('leaves the thread free after a slow sync, until one is quick again', () => {
    const { disk, timers, blocks } = onQuickDisk();
    disk.onCall = ({ operation }) => void (operation === 'sync' && timers.advance(QUICK_SYNC.ms));
    expect([blocks('a'), blocks('b')]).toEqual([true, false]);
    disk.onCall = undefined;
    expect([blocks('c'), blocks('d')]).toEqual([false, true]);
  });

  it('does not answer a write that its own answer makes before that is in the file', () => {
    const { timers, queue, write, answers } = onQuickDisk();
    queue.append(Buffer.from('a'), 2, 1);
    queue.wait('sync', () => write('b', 'os'));
    timers.turn();
    expect(answers).toEqual(['first']);
    timers.turn();
    expect(answers).toEqual(['first', 'b']);
  });

  it('fails if its sync fails, but not if the file cannot be extended', () => {
    const { disk, blocks, answers } = onQuickDisk();
    for (const failing of ['truncate', 'sync']) {
      disk.onCall = ({ operation, path }) => (operation === failing ? fileError('EIO', operation, path) : undefined);
      blocks(failing);
    }
    expect(answers).toEqual(['first', 'truncate', 'sync: LSM_DURABILITY_LOST']);
  });

  it('does not change the size of the file each time, and the log still ends cleanly', () => {
    const { disk, timers, queue, blocks, history } = onQuickDisk();
    const sizes = ['a', 'b', 'c'].map((name) => blocks(name) && disk.size('/db/000001.log'));
    expect(new Set(sizes).size).toBe(1);
    queue.finish((error) => expect(error).toBeUndefined());
    timers.drain();
    expect(history()).toMatchObject({ bytesTruncated: 0, cleanShutdown: true });
  });
});

describe('a log that follows another', () => {
  it('finds the next log ready, so that no directory is synced while writers wait', () => {
    const { disk, timers, queue, write, history, payloads } = newQueue();
    write('a', 'sync');
    queue.prepare(() => 7);
    queue.prepare(() => 8);
    timers.drain();
    disk.onCall = ({ operation, path }) =>
      operation === 'syncDirectory' || operation === 'open' ? fileError('EIO', operation, path) : undefined;
    queue.rotate(queue.preparedNumber as number);
    expect(queue.currentNumber).toBe(7);
    write('b', 'sync');
    timers.drain();
    disk.onCall = undefined;
    disk.crash({ mode: 'drop-all', random: () => 0 });
    expect(payloads(history())).toEqual(['a', 'b']);
  });

  it('keeps the file that was made for it when its directory cannot be synced (the next open found a log missing)', () => {
    const { disk, timers, queue, write, history, payloads } = newQueue();
    write('a', 'sync');
    disk.onCall = ({ operation, path }) =>
      operation === 'syncDirectory' ? fileError('EMFILE', 'open', path) : undefined;
    expect(() => queue.create(7)).toThrow(/EMFILE/);
    disk.onCall = undefined;
    queue.prepare(() => 8);
    queue.rotate(queue.preparedNumber as number);
    write('b', 'sync');
    timers.drain();
    expect(disk.readdir('/db')).toEqual(['000001.log', '000007.log']);
    expect(payloads(history())).toEqual(['a', 'b']);
  });

  it('is found behind an empty file that was never begun, unless something says that it was', () => {
    const { disk, timers, queue, write, history, payloads } = newQueue();
    write('a', 'sync');
    queue.rotate(7);
    write('b', 'sync');
    queue.rotate(8);
    write('c', 'sync');
    timers.drain();
    timers.advance(MARKER_DELAY_MS);
    writeFile(disk, '/db/000005.log', Buffer.alloc(0));
    expect(payloads(history())).toEqual(['a', 'b', 'c']);
    const listed = [1, 5].map((number) => ({ number, durableLength: 0 }));
    expect(() => readLogs(disk, '/db', disk.readdir('/db'), listed)).toThrow(/000001.log is missing/);
    writeFile(disk, '/db/000007.log', Buffer.alloc(0));
    expect(history).toThrow(expect.objectContaining({ kind: 'wal-middle', file: '000007.log' }));
  });

  it('leaves nothing of a log that was prepared and never begun', () => {
    const { disk, timers, queue, history } = newQueue();
    queue.prepare(() => 7);
    timers.drain();
    expect(history()).toMatchObject({ logs: [{ logNumber: 1 }] });
    queue.close();
    timers.drain();
    expect(disk.readdir('/db')).toEqual(['000001.log']);
  });

  it('is acknowledged only after the one before is synced with its seal', () => {
    const { disk, timers, queue, write, answers } = newQueue();
    write('old', 'os');
    queue.rotate(2);
    write('new', 'sync');
    timers.turn();
    expect(answers).toEqual(['old']);
    timers.turn();
    expect(answers).toEqual(['old']);
    timers.drain();
    expect(answers).toEqual(['old', 'new']);
    disk.crash({ mode: 'drop-all', random: () => 0 });
  });

  it('survives with it: what was acknowledged is there after power loss', () => {
    const { disk, timers, queue, write, history, payloads } = newQueue();
    write('old', 'os');
    queue.rotate(2);
    write('new', 'sync');
    timers.drain();
    disk.crash({ mode: 'drop-all', random: () => 0 });
    expect(payloads(history())).toEqual(['old', 'new']);
  });

  it('does not count when the one before lost its end', () => {
    const { disk, timers, queue, write, history, payloads } = newQueue();
    write('old', 'os');
    timers.turn();
    write('lost', 'os');
    queue.rotate(2);
    write('new', 'os');
    timers.turn();
    const first = readFile(disk, '/db/000001.log');
    writeFile(disk, '/db/000001.log', first.subarray(0, 110));
    const found = history();
    expect(payloads(found)).toEqual(['old']);
    expect(found.recordsDiscarded).toBe(1);
    expect(found.cleanShutdown).toBe(false);
  });

  it('bears witness for the one before once it was synced itself', () => {
    const { disk, timers, queue, write, history } = newQueue();
    write('old', 'os');
    queue.rotate(2);
    write('new', 'sync');
    timers.drain();
    timers.advance(MARKER_DELAY_MS);
    writeFile(disk, '/db/000001.log', readFile(disk, '/db/000001.log').subarray(0, 70));
    expect(history).toThrow(expect.objectContaining({ kind: 'wal-middle', file: '000001.log' }));
  });

  it('names the one before, which must be there', () => {
    const { disk, timers, queue, write } = newQueue();
    write('old', 'os');
    queue.rotate(2);
    timers.drain();
    disk.unlink('/db/000001.log');
    const read = (listed: number) => readLogs(disk, '/db', disk.readdir('/db'), [{ number: listed, durableLength: 0 }]);
    expect(() => read(1)).toThrow(expect.objectContaining({ kind: 'missing', file: '000001.log' }));
    expect(read(2).logs).toHaveLength(1);
  });

  it('lets the one before go without a sync when its entries are in tables', () => {
    const { disk, timers, queue, write } = newQueue();
    write('old', 'os');
    queue.rotate(2);
    timers.drain();
    queue.removeBelow(2);
    timers.drain();
    expect(disk.readdir('/db')).toEqual(['000002.log']);
    expect(queue.liveLogs(0).map(({ number }) => number)).toEqual([2]);
    expect(queue.statistics.syncs).toBe(0);
  });

  it.each([0, 1])('answers the writers of the one before, if its entries are in tables after %i turns', (turns) => {
    const { disk, timers, queue, write, answers } = newQueue();
    write('old', 'sync');
    queue.rotate(2);
    for (let i = 0; i < turns; i++) timers.turn();
    queue.removeBelow(2);
    timers.drain();
    expect(answers).toEqual(['old']);
    expect(disk.readdir('/db')).toEqual(['000002.log']);
  });

  it('keeps the one before while its sync runs for a writer of the next', () => {
    const { disk, timers, queue, write, answers } = newQueue();
    for (const logNumber of [2, 3]) {
      write('old', 'memory');
      queue.rotate(logNumber);
    }
    write('new', 'sync');
    timers.turn();
    queue.removeBelow(2);
    timers.drain();
    expect(answers).toContain('new');
    disk.crash({ mode: 'drop-all', random: () => 0 });
    const { logs } = readLogs(disk, '/db', disk.readdir('/db'), [{ number: 2, durableLength: 0 }]);
    expect(logs.map(({ logNumber }) => logNumber)).toEqual([2, 3]);
  });

  it('syncs and closes the oldest ones when too many are open', () => {
    const { timers, queue, write } = newQueue();
    for (let i = 0; i < SEALED_LOGS_MAX + 2; i++) {
      write('old', 'os');
      queue.rotate(i + 2);
    }
    timers.drain();
    expect(queue.statistics.syncs).toBe(2);
  });

  it('ends with a clean shutdown record that is on disk', () => {
    const { disk, timers, queue, write, history } = newQueue();
    write('a', 'os');
    queue.finish((error) => expect(error).toBeUndefined());
    timers.drain();
    disk.crash({ mode: 'drop-all', random: () => 0 });
    const found = history();
    expect(found.cleanShutdown).toBe(true);
    expect(found.logs[0]?.records.at(-1)?.kind).toBe(RECORD_CLEAN_SHUTDOWN);
  });
});

describe('the write delay', () => {
  const options = resolveOptions();
  const none = { level0Tables: 0, sealedMemtables: 0, debtBytes: 0 };

  it('grows smoothly with each kind of pressure', () => {
    expect(writeDelayMs(options, none)).toBe(0);
    const delays = Array.from({ length: 40 }, (_, level0Tables) => writeDelayMs(options, { ...none, level0Tables }));
    expect(delays.slice(0, 9)).toEqual(Array(9).fill(0));
    expect(delays).toEqual(delays.toSorted((a, b) => a - b));
    expect(delays[options.level0TablesMax]).toBe(options.writeDelayMaxMs);
    // While a compaction runs level 0 may become much larger.
    expect(writeDelayMs(options, { ...none, level0Tables: 1000 })).toBe(options.writeDelayMaxMs * 16);
    // Those that a compaction keeps from their flush.
    expect(writeDelayMs(options, { ...none, sealedMemtables: 4 })).toBe(0);
    expect(writeDelayMs(options, { ...none, sealedMemtables: 5 })).toBeGreaterThan(0);
    expect(writeDelayMs(options, { ...none, sealedMemtables: 8 })).toBe(options.writeDelayMaxMs);
    expect(writeDelayMs(options, { ...none, debtBytes: 1e12 })).toBe(options.writeDelayMaxMs);
  });

  it('holds back answers, not writes, and ends at once when the engine closes', () => {
    const { timers, stall, write, answers } = newQueue();
    stall.delayMs = 10;
    write('a', 'os');
    timers.drain();
    expect(answers).toEqual([]);
    timers.advance(10);
    expect(answers).toEqual(['a']);
    write('b', 'memory');
    expect(answers).toEqual(['a']);
    stall.release();
    expect(answers).toEqual(['a', 'b']);
  });
});
