import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { resolveSettings } from '../../src/settings/config.ts';
import { writePidFile } from '../../src/kvd/pid-file.ts';
import { type StartDependencies, start } from '../../src/kvd/start.ts';
import { nodeSettings } from '../../src/settings/settings.ts';
import { FakeTerminal } from '../fake-terminal.ts';

let data: string;
let terminal: FakeTerminal;
let happened: string[];

beforeEach(() => {
  data = mkdtempSync(join(tmpdir(), 'kvd-start-'));
  terminal = new FakeTerminal();
  happened = [];
});
afterEach(() => rmSync(data, { recursive: true, force: true }));

const HERE = { address: '', hadLeft: false, isReplaced: false };
const never = new Promise<never>(() => {});
const pidPath = () => join(data, 'kvd.pid');

const MEMBERS = { initialMembers: 'node-1=127.0.0.1:7379' };

function run(
  changes: Partial<StartDependencies> = {},
  failed: Promise<Error> = never,
  directory = data,
  way: object = MEMBERS,
) {
  const flags = { id: 'node-1', data: directory, ...way, port: '7400' };
  const settings = resolveSettings(nodeSettings, { flags, environment: {} });
  const stop = async () => void happened.push('stopped');
  const dependencies: StartDependencies = {
    startNode: async (config) => {
      happened.push(`started ${config.id} on ${config.port} and ${config.peerPort}`);
      return { ...HERE, failed, left: never, stop };
    },
    stopWish: never,
    waitsToJoin: () => {},
    announce: (line) => void happened.push(line, readFileSync(pidPath(), 'utf8').trim()),
    tellEnd: (line) => void happened.push(line),
    refuse: (error) => Promise.reject(error),
    drained: async () => void happened.push('drained'),
    ...changes,
  };
  return start(settings, dependencies, terminal);
}

test('a node that is asked to stop has announced itself, stops, and takes its pid file along', async () => {
  expect(await run({ stopWish: Promise.resolve() })).toBe(0);
  expect(happened).toEqual([
    'started node-1 on 7400 and 17400',
    `node-1 ready: RESP 127.0.0.1:7400, peers 127.0.0.1:17400, data ${data}`,
    String(process.pid),
    'stopped',
  ]);
  expect(existsSync(pidPath())).toBe(false);
});

test('a node whose disk fails drains, stops, says why, and exits with 70', async () => {
  expect(await run({}, Promise.resolve(new Error('fdatasync: EIO')))).toBe(70);
  expect(happened.slice(-2)).toEqual(['drained', 'stopped']);
  expect(terminal.errors).toEqual([
    'node-1 stops: a disk write failed, so no more writes are acknowledged: fdatasync: EIO',
  ]);
});

test('a failing node that cannot even stop cleanly still exits with 70', async () => {
  const stop = () => Promise.reject(new Error('EIO again'));
  const startNode = async () => ({
    ...HERE,
    failed: Promise.resolve(new Error('EIO')),
    left: new Promise<void>(() => {}),
    stop,
  });
  expect(await run({ startNode })).toBe(70);
  expect(terminal.errors.at(-1)).toBe('node-1 did not stop cleanly: EIO again');
});

test('a node that has left the cluster says so, stops, and exits with 0', async () => {
  const stop = async () => void happened.push('stopped');
  const startNode = async () => ({ ...HERE, failed: never, left: Promise.resolve(), stop });
  expect(await run({ startNode })).toBe(0);
  expect(happened.slice(-2)).toEqual([`node-1 has left the cluster; nothing in ${data} is needed any more`, 'stopped']);
  // It was started with a list of members: it would only find again that it has left.
  expect(existsSync(data)).toBe(true);
});

test('a full disk keeps no pid file, and no node from starting (it was stopped again)', () => {
  symlinkSync('/dev/full', pidPath());
  expect(() => writePidFile(data)).not.toThrow();
});

test('a node that is stopped while it waits to join exits with 0', async () => {
  const directory = join(data, 'new');
  const startNode = () => {
    // `kill $(cat …/kvd.pid)` stops it.
    expect(readFileSync(join(directory, 'kvd.pid'), 'utf8')).toBe(`${process.pid}\n`);
    return Promise.reject(Object.assign(new Error('stopped'), { code: 'NODE_STOPPED' }));
  };
  expect(await run({ startNode }, never, directory, { join: '127.0.0.1:7379' })).toBe(0);
  expect([happened, existsSync(directory)]).toEqual([[], false]);
});

test('a port without room for that of peers above it is refused in terms of what was typed', async () => {
  const flags = { id: 'node-1', data, initialMembers: 'node-1=127.0.0.1:60000', port: '60000' };
  const settings = resolveSettings(nodeSettings, { flags, environment: {} });
  const refused: string[] = [];
  const dependencies: StartDependencies = {
    startNode: () => Promise.reject(new Error('must not be asked')),
    stopWish: never,
    announce: () => {},
    waitsToJoin: () => {},
    tellEnd: () => {},
    refuse: async ({ message, exitCode }) => {
      refused.push(message);
      return exitCode;
    },
    drained: async () => {},
  };
  expect(await start(settings, dependencies, terminal)).toBe(2);
  expect(refused).toEqual(['port is 60000, so the default peer port, 10000 higher, is out of range; give --peer-port']);
});

test('a clean stop that fails is told and exits with 1', async () => {
  const startNode = async () => ({
    ...HERE,
    failed: never,
    left: new Promise<void>(() => {}),
    stop: () => Promise.reject(new Error('EIO')),
  });
  expect(await run({ startNode, stopWish: Promise.resolve() })).toBe(1);
});

test('a node whose pid cannot be written is stopped and has not started', async () => {
  await expect(run({}, never, join(data, 'gone'))).rejects.toMatchObject({ code: 'CLI_CANNOT_START' });
  expect(happened.at(-1)).toBe('stopped');
});

test('a node that does not start leaves the pid file of the one that runs there alone', async () => {
  const startNode = () => Promise.reject(Object.assign(new Error('in use by process 7'), { code: 'LSM_LOCKED' }));
  await expect(run({ startNode })).rejects.toMatchObject({ exitCode: 6 });
  expect(existsSync(pidPath())).toBe(false);
});

test('where it was started to join, its directory is put aside, and none that was before is replaced', async () => {
  const startNode = async () => ({ ...HERE, failed: never, left: Promise.resolve(), stop: async () => {} });
  const directory = join(data, 'node');
  mkdirSync(`${directory}.left`);
  mkdirSync(directory);
  expect(await run({ startNode, announce: () => {} }, never, `${directory}/`, { join: '127.0.0.1:7379' })).toBe(0);
  expect(readdirSync(data).sort()).toEqual(['node.left', 'node.left-2']);
});

test('where the directory is one of an earlier membership, the node asks to join again, with a new one', async () => {
  const directory = join(data, 'node');
  mkdirSync(join(directory, 'engine'), { recursive: true });
  let joined = (): void => {};
  const stopWish = new Promise<void>((resolve) => {
    joined = resolve;
  });
  const startNode = async () => {
    const hadLeft = existsSync(join(directory, 'engine'));
    if (!hadLeft) joined();
    happened.push(hadLeft ? 'had left' : 'joined');
    mkdirSync(join(directory, 'engine'), { recursive: true });
    return {
      address: '',
      hadLeft,
      isReplaced: false,
      failed: never,
      left: hadLeft ? Promise.resolve() : never,
      stop: async () => {},
    };
  };
  expect(await run({ startNode, stopWish, announce: () => {} }, never, directory, { join: '127.0.0.1:7379' })).toBe(0);
  expect(happened).toEqual(['had left', 'joined']);
  expect(readdirSync(data).sort()).toEqual(['node', 'node.left']);
});
