import { createHash, randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { Engine, NodeRandom } from '@kvd/lsm';
import { TransferThrottle } from '@kvd/replication/internal';
import { expect, onTestFinished, test } from 'vitest';
import { partsOf } from '../../../lsm/src/engine.ts';
import { Checkpoints } from '../../src/backup/checkpoints.ts';
import { FileTransfer } from '../../src/peers/file-transfer.ts';
import { ManualTime } from '../fakes/manual-time.ts';

const MIB = 2 ** 20;

/** A checkpoint with one table of 2.5 MiB. `beforeStep` runs before each step of the scheduler. */
async function begin(beforeStep = () => {}, prepare = (_directory) => {}) {
  const directory = mkdtempSync(join(tmpdir(), 'kvd-checkpoints-'));
  const engine = await Engine.open(join(directory, 'engine'));
  onTestFinished(async () => {
    await engine.close();
    rmSync(directory, { recursive: true });
  });
  await engine.put('key', randomBytes(2.5 * MIB));
  const time = new ManualTime();
  const counts = { steps: 0 };
  const run = async (step) => {
    await beforeStep();
    counts.steps++;
    step();
  };
  const [background, throttle] = [{ run, noteBacklog: () => {} }, new TransferThrottle(() => 0)];
  const fileTransfer = new FileTransfer({ clock: time, timers: time, background, throttle });
  const runtime = {
    fileSystem: partsOf(engine).dependencies.fileSystem,
    timers: time,
    log: () => {},
    random: new NodeRandom(),
  };
  prepare(directory);
  const checkpoints = new Checkpoints({ engine, fileTransfer, runtime }, directory);
  const owner = {};
  const { number, files, name: checkpoint } = await checkpoints.begin(owner);
  const { name } = files.find((each) => each.name.endsWith('.blob'));
  const bytes = readFileSync(join(directory, 'checkpoints', `${number}`, name));
  return {
    checkpoints,
    owner,
    file: { checkpoint: number, name },
    named: { checkpoint, name },
    directory,
    bytes,
    counts,
  };
}

test('a backup reads and hashes one MiB in each step of the scheduler', async () => {
  const { checkpoints, owner, file, bytes, counts } = await begin();
  const chunks = [];
  for (const at of [0, 1, 2, 3]) chunks.push(await checkpoints.read(owner, file, at * MIB));
  expect(chunks.map(({ length }) => length)).toEqual([MIB, MIB, bytes.length - 2 * MIB, 0]);
  expect(Buffer.concat(chunks).equals(bytes)).toBe(true);
  expect(counts.steps).toBe(4);
  expect(await checkpoints.sum(owner, file)).toBe(createHash('sha256').update(bytes).digest('hex'));
  expect(counts.steps).toBe(8);
});

test('another connection reads a range by the name of a checkpoint, until that one ends', async () => {
  const { checkpoints, owner, file, named, bytes } = await begin();
  expect(await checkpoints.read({}, named, 100, 7)).toEqual(bytes.subarray(100, 107));
  await expect(checkpoints.read({}, file, 0)).rejects.toThrow(/no such checkpoint/);
  await checkpoints.end(owner);
  await checkpoints.begin(owner);
  await expect(checkpoints.read({}, named, 0)).rejects.toThrow(/no such checkpoint/);
});

test('a checksum fails if its checkpoint ends meanwhile', async () => {
  const { checkpoints, owner, file } = await begin(() => checkpoints.end(owner));
  await expect(checkpoints.sum(owner, file)).rejects.toThrow(/no such checkpoint/);
});

test("a start removes the checkpoints that were left behind, and no other program's files", async () => {
  const names = ['7/000004.sst', '7/model.bin', 'run-1/000004.sst'];
  const { directory } = await begin(undefined, (data) => {
    for (const name of names) {
      mkdirSync(dirname(join(data, 'checkpoints', name)), { recursive: true });
      writeFileSync(join(data, 'checkpoints', name), name);
    }
  });
  expect(names.filter((name) => existsSync(join(directory, 'checkpoints', name)))).toEqual(names.slice(1));
});
