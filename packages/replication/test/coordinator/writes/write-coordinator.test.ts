/** The goldens beside this file are the specification of a write; each test tells one story and compares. */
import { describe, expect, test } from 'vitest';
import { SingleWrites } from './single-writes.ts';
import type { WriteOutcome } from '../../../src/wire/messages.ts';
import { ADDRESS, FakeReach, fetchReply, HEADER, QUORUM, replicateReply } from '../fixtures.ts';
import { DAMAGED, NEW } from '../records.ts';
import { WriteScene } from './write-scene.ts';

async function golden(scene: WriteScene, name: string): Promise<void> {
  await expect(scene.transcript).toMatchFileSnapshot(`./${name}.golden.txt`);
}

describe('a write', () => {
  test('answers after W copies, its own among them only once durable, and waits for the last in silence', async () => {
    const scene = new WriteScene('A plain write: W=2 of three, all well');
    scene.start();
    scene.now = 1;
    scene.merged();
    scene.now = 3;
    scene.replies('B');
    scene.now = 4;
    scene.stored();
    scene.now = 9;
    scene.replies('C');
    await golden(scene, 'write-plain');
  });

  test('sends a fallback a hint for an owner out of reach', async () => {
    const scene = new WriteScene('One owner is down; a fallback keeps a hint for it and counts for W');
    scene.reach.away.add('C');
    scene.start({ fallbacks: ['D', 'E'], consistency: { w: 3 } });
    scene.merged();
    scene.stored();
    scene.replies('B');
    scene.replies('D');
    await golden(scene, 'write-fallback');
  });

  test('by a fallback does not count its own copy, a hint for an owner, beside that owner', async () => {
    const scene = new WriteScene('The coordinator is no owner, and all owners can be reached');
    scene.start({ row: ['B', 'C', 'E'], fallbacks: ['A', 'D'] });
    scene.merged();
    scene.stored();
    scene.replies('B');
    scene.replies('C');
    await golden(scene, 'write-by-fallback-all-well');
  });

  test('keeps the hint itself, in the batch of the write, where there is no fallback', async () => {
    const scene = new WriteScene('Three nodes, one down: the coordinator keeps the hint with its own copy');
    scene.reach.away.add('C');
    scene.start();
    scene.merged();
    scene.stored();
    scene.replies('B');
    await golden(scene, 'write-hint-at-coordinator');
  });

  test('is indeterminate when W is not met in time, and every silent owner gets a hint', async () => {
    const scene = new WriteScene('W=2 is not met by the timeout');
    scene.start();
    scene.merged();
    scene.stored();
    scene.at(1000);
    scene.now = 1001;
    scene.replies('B');
    await golden(scene, 'write-timeout');
  });

  test('fails before anything happened when too few nodes can be reached', async () => {
    const scene = new WriteScene('W=2, but the coordinator is alone: nothing is written');
    scene.reach.away.add('B').add('C').add('D');
    scene.start({ fallbacks: ['D'] });
    await golden(scene, 'write-unreachable');
  });

  test('counts no fallback in strict mode and leaves hints with the coordinator', async () => {
    const scene = new WriteScene('Strict: no fallback is asked; the hint stays with the coordinator');
    scene.reach.away.add('C');
    scene.start({ fallbacks: ['D'], consistency: { mode: 'strict' } });
    scene.merged();
    scene.stored();
    scene.replies('D');
    scene.replies('B', 'overload');
    await golden(scene, 'write-strict');
  });

  test('keeps a hint for an owner that stays silent after the answer', async () => {
    const scene = new WriteScene('The answer is given at W; the third owner never acknowledges and gets a hint');
    scene.start({ fallbacks: ['D'] });
    scene.merged();
    scene.stored();
    scene.replies('B');
    scene.at(500);
    scene.at(1000);
    await golden(scene, 'write-late-hint');
  });

  test('turns to the next fallback when a refusal or a broken connection delays W', async () => {
    const scene = new WriteScene(
      'Before the answer a lost owner is replaced, also twice; after it, it gets a hint here',
    );
    scene.start({ fallbacks: ['D', 'E'] });
    scene.merged();
    scene.replies('B', 'overload');
    scene.loses('D');
    scene.stored();
    scene.replies('E');
    scene.loses('C');
    await golden(scene, 'write-replaced');
  });

  test('turns to a fallback when owners are silent, without giving them up', async () => {
    const scene = new WriteScene('Both other owners are paused: after half the time fallbacks are asked beside them');
    scene.start({ fallbacks: ['D', 'E'] });
    scene.merged();
    scene.stored();
    scene.at(500);
    scene.replies('D');
    scene.now = 700;
    scene.replies('B');
    scene.at(1000);
    await golden(scene, 'write-silent-owners');
  });

  test('turns to a fallback after standInAfterMs', () => {
    const scene = new WriteScene('', 'A', { standInAfterMs: 90 });
    scene.start({ fallbacks: ['D'] });
    scene.merged();
    scene.stored();
    scene.at(89);
    expect(scene.transcript).not.toContain('send D');
    scene.at(90);
    expect(scene.transcript).toContain('send D');
  });

  test('counts a node once, whatever it says how often', async () => {
    const scene = new WriteScene('Repeated and foreign replies: W=3 needs three distinct nodes');
    scene.start({ consistency: { w: 3 } });
    scene.replies('B');
    scene.merged();
    scene.replies('B');
    scene.replies('B');
    scene.replies('Z');
    scene.replies('A');
    scene.stored();
    scene.stored();
    scene.replies('C');
    await golden(scene, 'write-duplicates');
  });

  test('coordinated by a fallback counts its own copy as a hint', async () => {
    const scene = new WriteScene('The coordinator D is a fallback: its copy is a hint for the absent owner', 'D');
    scene.reach.away.add('A');
    scene.start({ fallbacks: ['D', 'E'] });
    scene.merged();
    scene.stored();
    scene.replies('B');
    scene.replies('C');
    await golden(scene, 'write-by-fallback');
  });

  test('is indeterminate when the local engine fails and nobody can make up for it', async () => {
    const scene = new WriteScene('The local sync fails: not counted; W=3 is out of reach');
    scene.start({ consistency: { w: 3 } });
    scene.merged();
    scene.replies('B');
    scene.stored(new Error('fdatasync: EIO'));
    scene.replies('C');
    await golden(scene, 'write-engine-error');
  });

  test('reads R contexts first when told to', async () => {
    const scene = new WriteScene('The coordinator is not first in the row: it reads contexts, then writes', 'B');
    scene.start({ preRead: true });
    scene.context('A', undefined);
    scene.context('C', undefined);
    scene.merged();
    await golden(scene, 'write-pre-read');
  });

  test('goes on without contexts in sloppy mode once nobody is left to be read, and counts it', async () => {
    const scene = new WriteScene('Nobody answers the read before the write; sloppy goes on when they are lost', 'B');
    scene.start({ preRead: true, consistency: { w: 1 } });
    scene.at(240);
    expect(scene.transcript).not.toContain('coordinate');
    scene.loses('A');
    scene.loses('C');
    expect(scene.coordinator.counters.preReadSkipped).toBe(1);
    await golden(scene, 'write-pre-read-skipped');
  });

  test('is not made when those who can be reached are silent for long', () => {
    const scene = new WriteScene('', 'B');
    scene.start({ preRead: true });
    scene.at(800);
    expect(scene.transcript).toContain('finish: failed (unreachable)');
    expect(scene.transcript).not.toContain('coordinate');
  });

  test('waits for contexts no longer than preReadTimeoutMs', () => {
    const scene = new WriteScene('', 'B', { preReadTimeoutMs: 50 });
    scene.start({ preRead: true });
    scene.at(49);
    expect(scene.transcript).not.toContain('finish');
    scene.at(50);
    expect(scene.transcript).toContain('finish');
  });

  const stoodStill = 'is not made when it stood still while it was read: its client may have written again';
  test.for([
    ['sloppy', 3000],
    ['strict', 3000],
    ['strict', 1001],
  ] as const)(`${stoodStill} (%s, %i ms)`, ([mode, now]) => {
    const scene = new WriteScene('', 'B');
    scene.start({ preRead: true, consistency: { mode } });
    scene.now = now;
    scene.context('A', undefined);
    expect(scene.transcript).toContain('finish: failed (busy)');
    expect(scene.transcript).not.toContain('coordinate');
  });

  test('waits for those who can be reached, though they are slow', () => {
    const scene = new WriteScene('', 'B');
    scene.start({ preRead: true });
    scene.at(240);
    expect(scene.transcript).not.toContain('coordinate');
    scene.loses('A');
    scene.context('C', NEW);
    expect(scene.transcript).toContain('having seen 1 record(s)');
  });

  test('fails without writing when contexts cannot be read in strict mode', async () => {
    const scene = new WriteScene('Strict: no R contexts, no write', 'B');
    scene.start({ preRead: true, consistency: { mode: 'strict' } });
    scene.loses('A');
    scene.loses('C');
    await golden(scene, 'write-pre-read-strict');
  });

  test('does not count the copy of its coordinator in strict mode while that lacks data (a DEL answered 0, and the value was back later)', () => {
    const scene = new WriteScene('');
    scene.reach.away.add('B');
    scene.start({ preRead: true, isInDoubt: true, consistency: { mode: 'strict' } });
    scene.context('C', undefined);
    expect(scene.transcript).toContain('finish: failed (filling)');
    expect(scene.transcript).not.toContain('coordinate');
  });

  test('that only reads counts no copy of its coordinator that lacks data, sloppy or not (a field of a hash seemed to be absent)', () => {
    const told = (isMute: boolean): string => {
      const scene = new WriteScene('');
      scene.reach.away.add('B');
      scene.start({ preRead: true, isQuorumRead: true, isInDoubt: true, isMute });
      scene.context('C', undefined);
      return scene.transcript;
    };
    expect(told(false)).toContain('coordinate');
    expect(told(true)).toContain('finish: failed (filling)');
    expect(told(true)).not.toContain('coordinate');
  });

  test('that is an exact decision does not go on with one copy while another is being rebuilt', () => {
    const told = (isExact: boolean): string => {
      const scene = new WriteScene('');
      scene.reach.away.add('B');
      scene.start({ preRead: true, isExact, isMute: true });
      scene.context('C', undefined);
      return scene.transcript;
    };
    expect(told(false)).toContain('coordinate');
    expect(told(true)).toContain('finish: failed (filling)');
  });

  test('of which the local replica finds nothing to write is answered at once, and sent to nobody', async () => {
    const scene = new WriteScene('A condition that does not hold');
    scene.start();
    scene.unchanged();
    scene.merged();
    await golden(scene, 'write-unchanged');
  });

  test('of which nothing was to be written is still answered once when its time was over', async () => {
    const scene = new WriteScene('A condition that does not hold, found out too late');
    scene.start();
    scene.at(1000);
    scene.unchanged();
    await golden(scene, 'write-unchanged-late');
  });

  test('that is under way when the node stops is indeterminate, with hints', async () => {
    const scene = new WriteScene('The node stops');
    scene.start();
    scene.merged();
    scene.stored();
    scene.stop();
    scene.start();
    await golden(scene, 'write-stop');
  });
});

test('sinks that answer within the call are served: entries reused, each outcome once', () => {
  const outcomes: [number, WriteOutcome][] = [];
  const reach = new FakeReach();
  const begin = (stream: number): void => {
    const consistency = { ...QUORUM, w: 1 + (stream % 3) };
    const operation = { type: 'put', value: Uint8Array.of(7), supersedes: 'held' } as const;
    const row = ['A', 'B', 'C'];
    const base = { stream, header: HEADER, consistency, address: ADDRESS, operation, row, fallbacks: ['D'] };
    const done = (outcome: WriteOutcome): void => {
      outcomes.push([stream, outcome]);
      if (stream < 50) begin(stream + 1);
    };
    coordinator.start({ ...base, preRead: stream % 2 === 0, done }, 0);
  };
  const coordinator: SingleWrites = new SingleWrites({
    self: 'A',
    reach,
    out: {
      coordinate: (stream) => {
        coordinator.merged(stream, Uint8Array.of(1), Uint8Array.of(2), 0);
        coordinator.stored(stream, undefined, 0);
      },
      send: (to, message) => {
        if (message.kind === 'fetch') coordinator.receive(to, fetchReply(message.stream, undefined), 0);
        else if (to === 'B') coordinator.unreachable(to, 0);
        else if (message.kind === 'replicate') coordinator.receive(to, replicateReply(message.stream), 0);
      },
      keepHint: () => {},
      wakeAt: () => {},
    },
  });
  begin(1);
  expect(outcomes.map(([stream]) => stream)).toEqual(Array.from({ length: 50 }, (_, i) => i + 1));
  for (const [stream, outcome] of outcomes) {
    expect(outcome).toMatchObject({ status: 'ok' });
    if (outcome.status === 'ok') expect(outcome.acknowledged).toBeGreaterThanOrEqual(1 + (stream % 3));
  }
  expect(coordinator.inFlight).toBe(0);
});

test('a refusal by the local replica is a failure, an engine error is indeterminate', () => {
  for (const [reason, status] of [
    ['limit', 'failed'],
    ['engine', 'indeterminate'],
  ] as const) {
    const scene = new WriteScene('');
    scene.start();
    scene.coordinator.coordinateFailed(1, reason, 'no', 0);
    expect(scene.transcript).toContain(`finish: ${status} (${reason}): no`);
    expect(scene.coordinator.inFlight).toBe(0);
  }
});

test('a write whose time is over before it began fails, and a strict one is not run by a stranger', () => {
  const late = new WriteScene('');
  late.start({ header: { ...HEADER, remainingMs: 0 } });
  expect(late.transcript).toContain('finish: failed (quorum): no time left');
  const stranger = new WriteScene('', 'Z');
  stranger.start({ consistency: { mode: 'strict' } });
  expect(stranger.transcript).toContain('finish: failed (refused): Z is not an owner');
});

test('one durable copy is the own one; more make the others sync too', () => {
  const one = new WriteScene('');
  one.start({ consistency: { durability: 'os', dw: 1 } });
  one.merged();
  expect(one.transcript).toContain('coordinate, sync');
  expect(one.transcript).toContain('send B: replicate, os');
  const two = new WriteScene('');
  two.start({ consistency: { durability: 'os', dw: 2 } });
  two.merged();
  expect(two.transcript).toContain('send B: replicate, sync');
});

test('a state that comes after the timeout is hinted to all, for nobody else has it', () => {
  const scene = new WriteScene('');
  scene.start();
  scene.at(1000);
  scene.merged();
  expect(scene.coordinator.counters).toMatchObject({ indeterminate: 1, hintsKept: 2 });
  expect(scene.coordinator.inFlight).toBe(0);
});

test('an owner that comes back during the read before the write is read, too, before the write goes to it', () => {
  const scene = new WriteScene('');
  scene.reach.away.add('C');
  scene.start({ preRead: true });
  scene.reach.away.delete('C');
  scene.loses('B');
  expect(scene.transcript).toContain('send C: fetch');
  expect(scene.transcript).not.toContain('coordinate');
  scene.context('C', NEW);
  expect(scene.transcript).toContain('having seen 1 record(s)');
  expect(scene.coordinator.counters.preReadSkipped).toBe(0);
});

test('owners that were lost and are back before all are lost are read again', () => {
  const scene = new WriteScene('');
  scene.start({ preRead: true });
  scene.loses('C');
  scene.reach.away.delete('C');
  scene.loses('B');
  expect(scene.transcript).not.toContain('coordinate');
  scene.context('C', NEW);
  expect(scene.transcript).toContain('having seen 1 record(s)');
});

test('a damaged record is never handed to the write that asked for contexts', () => {
  const scene = new WriteScene('', 'B');
  scene.start({ preRead: true });
  scene.context('A', DAMAGED);
  expect(scene.transcript).not.toContain('coordinate');
  scene.context('C', NEW);
  expect(scene.transcript).toContain('coordinate, sync, having seen 1 record(s)');
});

test('answered writes await silent owners within a bound in bytes: beyond it the owner gets its hint at once', () => {
  const hints: number[] = [];
  const coordinator: SingleWrites = new SingleWrites({
    self: 'A',
    reach: new FakeReach(),
    options: { awaitingBytesMax: 250 },
    out: {
      coordinate() {},
      send() {},
      wakeAt() {},
      keepHint: () => void hints.push(coordinator.inFlight),
    },
  });
  const write = (stream: number): void => {
    const operation = { type: 'put', value: Buffer.alloc(100), supersedes: 'held' } as const;
    const base = { stream, header: HEADER, consistency: QUORUM, address: ADDRESS, operation, fallbacks: [] };
    coordinator.start({ ...base, row: ['A', 'B', 'C'], preRead: false, done() {} }, 0);
    coordinator.merged(stream, Buffer.alloc(100), Uint8Array.of(9), 0);
    coordinator.stored(stream, undefined, 0);
    coordinator.receive('B', replicateReply(stream), 0);
  };
  for (const stream of [1, 2, 3]) write(stream);
  expect([coordinator.inFlight, hints.length]).toEqual([2, 1]);
  coordinator.receive('C', replicateReply(1), 0);
  write(4);
  expect([coordinator.inFlight, hints.length]).toEqual([2, 1]);
});

describe('suspects of a read before a write', () => {
  const five = { preRead: true, row: ['A', 'B', 'C'], fallbacks: ['D', 'E'], suspects: ['C', 'D'] };

  test('are asked, fallbacks too, and waited for although R have answered', () => {
    const scene = new WriteScene('suspects');
    scene.start(five);
    scene.context('B', undefined);
    scene.context('D', NEW);
    expect(scene.transcript).not.toContain('coordinate');
    scene.context('C', undefined);
    expect(scene.transcript).toContain('coordinate, sync, having seen 1 record(s)');
    expect(scene.coordinator.counters.preReadSkipped).toBe(0);
  });

  test('that are silent are not waited for any longer than for R, and that is counted', () => {
    const scene = new WriteScene('silent suspects');
    scene.start(five);
    scene.context('B', undefined);
    scene.at(250);
    expect(scene.transcript).toContain('coordinate');
    expect(scene.coordinator.counters.preReadSkipped).toBe(1);
  });

  test('whose connection goes are not waited for', () => {
    const scene = new WriteScene('lost suspects');
    scene.start(five);
    scene.context('B', undefined);
    scene.loses('C');
    expect(scene.transcript).not.toContain('coordinate');
    scene.loses('D');
    expect(scene.transcript).toContain('coordinate');
  });

  test('do not stand in for R in a strict write, nor keep it from being made', () => {
    const scene = new WriteScene('strict');
    scene.start({ ...five, consistency: { mode: 'strict' } });
    scene.context('D', NEW);
    scene.at(800);
    expect(scene.transcript).not.toContain('coordinate');
    scene.context('B', undefined);
    expect(scene.transcript).toContain('coordinate, sync, having seen 1 record(s)');
    const other = new WriteScene('strict, silent suspects');
    other.start({ ...five, consistency: { mode: 'strict' } });
    other.context('B', undefined);
    other.at(800);
    expect(other.transcript).toContain('coordinate');
  });
});
