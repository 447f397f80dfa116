import { type ChildProcess, spawn } from 'node:child_process';
import * as fs from 'node:fs';
import { hostname, tmpdir } from 'node:os';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { encodeLockHolder } from '../../src/file-system/directory-lock.ts';
import type { DirectoryLock } from '../../src/file-system/file-system.ts';
import { CallLimit } from '../../src/file-system/node-file.ts';
import { diskSpaceOf, NodeFileSystem } from '../../src/file-system/node-file-system.ts';
import { describeFileSystem } from './file-system-suite.ts';

let root = '';
beforeEach(() => {
  root = fs.mkdtempSync(join(tmpdir(), 'kvd-files-'));
});
afterEach(() => {
  fs.rmSync(root, { recursive: true });
});

describeFileSystem('The real disk', () => ({ files: new NodeFileSystem(), root }));
describeFileSystem('The real disk without abstract sockets', () => ({
  files: new NodeFileSystem({ abstractSockets: false }),
  root,
}));

const source = new URL('../../src/file-system/node-file-system.ts', import.meta.url).pathname;

/** A process that locks `root` and, if it has something else to do, lives until it is killed. */
async function otherHolder(abstractSockets: boolean, isBusy = true): Promise<ChildProcess> {
  const script = `
    const { NodeFileSystem } = await import(${JSON.stringify(source)});
    await new NodeFileSystem({ abstractSockets: ${abstractSockets} }).lock(process.argv[1], 'other');
    console.log('locked');
    if (${isBusy}) process.stdin.resume();`;
  const child = spawn(process.execPath, ['--input-type=module', '-e', script, root], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  await new Promise<void>((resolve) => child.stdout?.once('data', () => resolve()));
  return child;
}

async function kill(child: ChildProcess): Promise<void> {
  const exit = new Promise<void>((resolve) => child.once('exit', () => resolve()));
  child.kill('SIGKILL');
  await exit;
}

describe('mkdir on the real disk', () => {
  const files = new NodeFileSystem();
  const codeOf = (path: string): unknown => {
    try {
      files.mkdir(path);
      return 'made';
    } catch (error) {
      return (error as { code?: unknown }).code;
    }
  };

  it.runIf(process.platform === 'linux')('ends where the system makes no directories', () => {
    expect([codeOf('/proc/kvd'), codeOf('/proc/kvd/engine')]).toEqual(['ENOENT', 'ENOENT']);
  });

  it('says what stands in the way, and leaves nothing behind', () => {
    fs.writeFileSync(join(root, 'file'), '');
    fs.symlinkSync(join(root, 'nowhere'), join(root, 'link'));
    expect([codeOf(join(root, 'file')), codeOf(join(root, 'file/x/y')), codeOf(join(root, 'link'))]).toEqual([
      'EEXIST',
      'ENOTDIR',
      'EEXIST',
    ]);
    expect(codeOf(join(root, `a/b/${'n'.repeat(300)}`))).toBe('ENAMETOOLONG');
    expect(fs.readdirSync(root).sort()).toEqual(['file', 'link']);
  });

  it('follows a link to a directory', () => {
    fs.mkdirSync(join(root, 'real'));
    fs.symlinkSync(join(root, 'real'), join(root, 'link'));
    expect([codeOf(join(root, 'link')), codeOf(join(root, 'link/x'))]).toEqual(['made', 'made']);
    expect(fs.readdirSync(join(root, 'real'))).toEqual(['x']);
  });
});

/** Locks `root`, whose holder gives no answer. `look` is called each time that the clock has moved on. */
async function takenOver(abstractSockets: boolean, look = () => {}): Promise<DirectoryLock> {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  try {
    let isOver = false;
    const taking = new NodeFileSystem({ abstractSockets }).lock(root, 'ours').finally(() => {
      isOver = true;
    });
    taking.catch(() => undefined);
    while (!isOver) {
      await vi.advanceTimersByTimeAsync(100);
      look();
    }
    return await taking;
  } finally {
    vi.useRealTimers();
  }
}

describe('The lock of a directory on the real disk', () => {
  const variants = process.platform === 'linux' ? [true, false] : [false];

  it.each(variants)(
    'is refused while another process lives, and taken over when it was killed (sockets: %s)',
    async (abstractSockets) => {
      const files = new NodeFileSystem({ abstractSockets });
      const child = await otherHolder(abstractSockets);
      try {
        await expect(files.lock(root, 'ours')).rejects.toMatchObject({
          code: 'EBUSY',
          message: expect.stringContaining(`process ${child.pid} `),
        });
      } finally {
        await kill(child);
      }
      expect(fs.existsSync(join(root, 'LOCK'))).toBe(true);
      const lock = await files.lock(root, 'ours');
      lock.check();
      expect(JSON.parse(fs.readFileSync(join(root, 'LOCK'), 'utf8'))).toMatchObject({
        ownerToken: 'ours',
        pid: process.pid,
      });
      await lock.release();
    },
  );

  it.each(variants)(
    'is refused to another thread of the process (without sockets it was taken over; sockets: %s)',
    async (abstractSockets) => {
      const lock = await new NodeFileSystem({ abstractSockets }).lock(root, 'ours');
      const script = `
        const { parentPort, workerData } = require('node:worker_threads');
        import(${JSON.stringify(source)})
          .then(({ NodeFileSystem }) => new NodeFileSystem({ abstractSockets: ${abstractSockets} }).lock(workerData, 'theirs'))
          .then(() => 'taken', ({ code }) => code)
          .then((outcome) => parentPort.postMessage(outcome));`;
      const worker = new Worker(script, { eval: true, workerData: root });
      const outcome = await new Promise((resolve, reject) => worker.once('message', resolve).once('error', reject));
      await worker.terminate();
      expect(outcome).toBe('EBUSY');
      lock.check();
      await lock.release();
    },
  );

  it.each(variants)('is one lock for all names of the directory (sockets: %s)', async (abstractSockets) => {
    const files = new NodeFileSystem({ abstractSockets });
    const alias = `${root}-alias`;
    fs.symlinkSync(root, alias);
    try {
      const lock = await files.lock(root, 'one');
      await expect(files.lock(`${alias}/`, 'two')).rejects.toMatchObject({ code: 'EBUSY' });
      await lock.release();
    } finally {
      fs.unlinkSync(alias);
    }
  });

  it.each(variants)('keeps no process alive that has nothing else to do (sockets: %s)', async (abstractSockets) => {
    const child = await otherHolder(abstractSockets, false);
    const code = child.exitCode ?? (await new Promise((resolve) => child.once('exit', resolve)));
    expect(code).toBe(0);
  });

  it.each(variants)(
    'can be taken again by the same process when its release failed (sockets: %s)',
    async (abstractSockets) => {
      const files = new NodeFileSystem({ abstractSockets });
      const lock = await files.lock(root, 'first');
      fs.rmSync(join(root, 'LOCK'));
      fs.mkdirSync(join(root, 'LOCK'));
      await expect(lock.release()).rejects.toMatchObject({ code: 'EISDIR' });
      fs.rmdirSync(join(root, 'LOCK'));
      const again = await files.lock(root, 'second');
      await again.release();
    },
  );

  it('is taken from a lock file that a dying process left unfinished', async () => {
    fs.writeFileSync(join(root, 'LOCK'), '{"format":1,"own');
    for (const abstractSockets of variants) {
      const lock = await new NodeFileSystem({ abstractSockets }).lock(root, 'ours');
      lock.check();
      await lock.release();
    }
  });

  describe('whose holder is in another container', () => {
    const file = () => join(root, 'LOCK');
    const isAsked = () => fs.statSync(file()).mtimeMs === 0;
    beforeEach(() => {
      const elsewhere = { ownerToken: 'x', pid: 1, hostname: hostname(), network: 'net:[1]' };
      fs.writeFileSync(file(), encodeLockHolder(elsewhere));
    });

    it.each(variants)('is refused when the holder answers (sockets: %s)', async (abstractSockets) => {
      const answer = setInterval(() => isAsked() && fs.utimesSync(file(), new Date(), new Date()), 20);
      const files = new NodeFileSystem({ abstractSockets });
      await expect(files.lock(root, 'ours')).rejects.toMatchObject({ code: 'EBUSY' });
      clearInterval(answer);
    });

    it.each(variants)('is taken over when it does not (sockets: %s)', async (abstractSockets) => {
      const taken = await takenOver(abstractSockets);
      taken.check();
      await taken.release();
    });

    it('goes to the later of two that take it over at the same time', async () => {
      const theirs = encodeLockHolder({ ownerToken: 'theirs', pid: 1, hostname: 'h', network: '' });
      const look = () => {
        if (fs.readFileSync(file(), 'utf8').includes('ours')) fs.writeFileSync(file(), theirs);
      };
      await expect(takenOver(false, look)).rejects.toMatchObject({ code: 'EBUSY' });
    });

    it('answers as soon as it is taken, also while nobody watches it (a long open lost its directory)', async () => {
      fs.rmSync(file());
      const lock = await new NodeFileSystem().lock(root, 'ours');
      fs.utimesSync(file(), new Date(0), new Date(0));
      await vi.waitFor(() => expect(isAsked()).toBe(false), 5000);
      fs.writeFileSync(file(), encodeLockHolder({ ownerToken: 'y', pid: 1, hostname: 'h', network: '' }));
      let isLost = false;
      lock.watch?.(() => {
        isLost = true;
      });
      expect(isLost).toBe(true);
      await lock.release();
    });

    it('answers when it is asked, and says so when it was taken over', async () => {
      fs.rmSync(file());
      const lock = await new NodeFileSystem().lock(root, 'ours');
      let isLost = false;
      lock.watch?.(() => {
        isLost = true;
      });
      fs.utimesSync(file(), new Date(0), new Date(0));
      await vi.waitFor(() => expect(isAsked()).toBe(false), 5000);
      expect(isLost).toBe(false);
      fs.writeFileSync(file(), encodeLockHolder({ ownerToken: 'y', pid: 1, hostname: 'h', network: '' }));
      await vi.waitFor(() => expect(isLost).toBe(true), 5000);
      await lock.release();
    });
  });

  it('without sockets, is taken over when another process has the id of the dead holder (it was LSM_LOCKED for ever)', async () => {
    const lock = await new NodeFileSystem({ abstractSockets: false }).lock(root, 'dead');
    const holder = JSON.parse(fs.readFileSync(join(root, 'LOCK'), 'utf8'));
    await lock.release();
    fs.writeFileSync(join(root, 'LOCK'), encodeLockHolder({ ...holder, pid: process.ppid }));
    const taken = await takenOver(false);
    taken.check();
    await taken.release();
  });
});

describe('The real disk', () => {
  it('makes files and directories for their owner alone', () => {
    const files = new NodeFileSystem();
    files.mkdir(join(root, 'a/b'));
    files.open(join(root, 'a/b/c'), 'create').close();
    const mode = (path: string) => fs.statSync(join(root, path)).mode & 0o777;
    expect([mode('a'), mode('a/b'), mode('a/b/c')]).toEqual([0o700, 0o700, 0o600]);
  });

  it.runIf(process.platform === 'linux')(
    'frees the descriptor of a closed file once its last call is back',
    async () => {
      const files = new NodeFileSystem();
      const file = files.open(join(root, 'a'), 'create');
      const before = fs.readdirSync('/proc/self/fd').length;
      const completion = new Promise<void>((resolve) => file.sync(() => resolve()));
      file.close();
      expect(fs.readdirSync('/proc/self/fd').length).toBe(before);
      await completion;
      expect(fs.readdirSync('/proc/self/fd').length).toBe(before - 1);
    },
  );

  it('lets only so many calls run at once, the others in order', () => {
    const limit = new CallLimit(2);
    const started: number[] = [];
    for (const call of [1, 2, 3, 4]) limit.enter(() => started.push(call));
    expect(started).toEqual([1, 2]);
    limit.leave();
    expect(started).toEqual([1, 2, 3]);
    for (let i = 0; i < 3; i++) limit.leave();
    limit.enter(() => started.push(5));
    expect(started).toEqual([1, 2, 3, 4, 5]);
  });
});

it('free space is counted in fragments, not in the preferred transfer size', () => {
  const stats = { bsize: 1_048_576, bavail: 10, blocks: 100 };
  expect(diskSpaceOf({ ...stats, frsize: 4096 })).toEqual({ freeBytes: 40_960, totalBytes: 409_600 });
  expect(diskSpaceOf(stats).freeBytes).toBe(10_485_760);
});
