/** The goldens beside this file are the specification of a read; each test tells one story and compares. */
import { describe, expect, test } from 'vitest';
import { SingleReads } from './single-reads.ts';
import type { Message, NodeId, ReadOutcome } from '../../../src/wire/messages.ts';
import { decodeRecordContext } from '../../../src/records/record-codec.ts';
import { ADDRESS, FakeReach, fetchReply, HEADER, QUORUM } from '../fixtures.ts';
import { ReadScene } from './read-scene.ts';
import { BOTH, DAMAGED, DELETED, EXPIRED, NEW, OLD, SIBLING, STRIPPED } from '../records.ts';

async function golden(scene: ReadScene, name: string): Promise<void> {
  await expect(scene.transcript).toMatchFileSnapshot(`./${name}.golden.txt`);
}

describe('a read', () => {
  test('asks R replicas, itself first, and answers when they have', async () => {
    const scene = new ReadScene('A plain read: R=2 of three, all alike');
    scene.start();
    scene.answers('A', NEW);
    scene.now = 2;
    scene.answers('B', NEW);
    await golden(scene, 'read-plain');
  });

  test('answers with the merge and repairs the owner that was behind', async () => {
    const scene = new ReadScene('B holds an older record: it is repaired after the answer');
    scene.start();
    scene.answers('A', NEW);
    scene.answers('B', OLD);
    await golden(scene, 'read-repair');
  });

  test('repairs absence, and repairs with tombstones', async () => {
    const scene = new ReadScene('Deleted at A, absent at B, old at C: the tombstone wins and is spread');
    scene.start({ consistency: { r: 3 } });
    scene.answers('A', DELETED);
    scene.answers('B', undefined);
    scene.answers('C', OLD);
    await golden(scene, 'read-repair-tombstone');
  });

  test('merges siblings, and repairs everybody who lacks one', async () => {
    const scene = new ReadScene('Two siblings: each owner lacks the other; both get the merge');
    scene.start();
    scene.answers('A', NEW);
    scene.answers('B', SIBLING);
    await golden(scene, 'read-siblings');
  });

  test('compares answers that come after its own', async () => {
    const scene = new ReadScene('Sampled for repair: C answers late and is ahead; A and B are repaired');
    scene.start({ repair: true });
    scene.answers('A', OLD);
    scene.answers('B', OLD);
    scene.now = 50;
    scene.answers('C', NEW);
    await golden(scene, 'read-late-answer');
  });

  test('goes on asking until the merge holds what the reader has seen', async () => {
    const scene = new ReadScene(
      'The reader has seen NEW: A and B are behind, so C is asked, and brings A and B up to date',
    );
    scene.start({ includes: decodeRecordContext(NEW) });
    scene.answers('A', OLD);
    scene.answers('B', undefined);
    scene.answers('C', NEW);
    await golden(scene, 'read-includes');
  });

  test('turns to fallbacks for what the reader has seen, and fails rather than be stale', async () => {
    const scene = new ReadScene('The reader has seen NEW, no owner has it; F does not either: the read fails');
    scene.reach.away.add('C');
    scene.start({ includes: decodeRecordContext(NEW), fallbacks: ['F'] });
    scene.answers('A', OLD);
    scene.answers('B', OLD);
    scene.answers('F', undefined, { role: 'fallback' });
    await golden(scene, 'read-includes-stale');
  });

  test('that waits for what the reader has seen ends at its deadline', async () => {
    const scene = new ReadScene('The reader has seen NEW; C, who holds it, never answers');
    scene.start({ includes: decodeRecordContext(NEW) });
    scene.answers('A', OLD);
    scene.answers('B', OLD);
    scene.at(6000);
    await golden(scene, 'read-includes-late');
  });

  test('asks an owner that is being rebuilt only when there is nobody else', async () => {
    const scene = new ReadScene('B is being rebuilt: C is asked in its place, and B once C is lost');
    scene.reach.filling.add('B');
    scene.start();
    scene.answers('A', NEW);
    scene.loses('C');
    scene.answers('B', OLD);
    await golden(scene, 'read-filling');
  });

  test('asks one owner more when one is late', async () => {
    const scene = new ReadScene('A hedge: B is late, C is asked too; B is compared when it answers after all');
    scene.start();
    scene.answers('A', NEW);
    scene.at(20);
    scene.now = 22;
    scene.answers('C', NEW);
    scene.now = 400;
    scene.answers('B', OLD);
    await golden(scene, 'read-hedge');
  });

  test.for([
    [{ hedgeAfterMs: 70 }, 70, 'send C: fetch'],
    [{ standInAfterMs: 90 }, 90, 'send D: fetch'],
  ] as const)('asks one more node at the time of %o', ([options, atMs, effect]) => {
    const scene = new ReadScene('', 'A', options);
    scene.start({ fallbacks: ['D'] });
    scene.answers('A', NEW);
    scene.at(atMs - 1);
    expect(scene.transcript).not.toContain(effect);
    scene.at(atMs);
    expect(scene.transcript).toContain(effect);
  });

  test('replaces at once whom it loses and who refuses', async () => {
    const scene = new ReadScene('B goes and C refuses: the next is asked at once, at last a fallback');
    scene.start({ fallbacks: ['D'] });
    scene.answers('A', NEW);
    scene.loses('B');
    scene.refuses('C');
    scene.answers('D', undefined, { role: 'fallback' });
    await golden(scene, 'read-replaced');
  });

  test('is degraded when it needed a fallback, which is never repaired', async () => {
    const scene = new ReadScene('Two owners are down: a fallback counts, and the answer says so');
    scene.reach.away.add('B').add('C');
    scene.start({ fallbacks: ['D', 'E'] });
    scene.answers('D', NEW, { role: 'fallback' });
    scene.answers('A', OLD);
    await golden(scene, 'read-degraded');
  });

  test('does not take the word of fallbacks alone that there is no record', async () => {
    const scene = new ReadScene('All owners are down: what a fallback does not hold may be there all the same', 'D');
    scene.reach.away.add('A').add('B').add('C');
    scene.start({ fallbacks: ['D', 'E'], consistency: { r: 1 } });
    scene.answers('D', undefined, { role: 'fallback' });
    scene.answers('E', undefined, { role: 'fallback' });
    await golden(scene, 'read-no-owner');
  });

  test('counts no fallback in strict mode', async () => {
    const scene = new ReadScene(
      'Strict: a node that does not call itself an owner does not count, nor does one in doubt',
    );
    scene.start({ fallbacks: ['D'], consistency: { mode: 'strict' } });
    scene.answers('A', NEW);
    scene.answers('B', NEW, { role: 'fallback' });
    scene.answers('C', NEW, { doubt: true });
    await golden(scene, 'read-strict');
  });

  test('needs PR sure owners, whatever R has', async () => {
    const scene = new ReadScene('PR=2: an owner in doubt counts for R, not for PR');
    scene.start({ consistency: { pr: 2 } });
    scene.answers('A', NEW);
    scene.answers('B', NEW, { doubt: true });
    scene.answers('C', NEW);
    await golden(scene, 'read-primaries');
  });

  test('never merges a damaged record and asks somebody else', async () => {
    const scene = new ReadScene('B answers with a damaged record: it counts as a refusal');
    scene.start();
    scene.answers('A', OLD);
    scene.answers('B', DAMAGED);
    scene.answers('C', OLD);
    await golden(scene, 'read-damaged');
  });

  test('counts a node once', async () => {
    const scene = new ReadScene('Repeated and foreign answers');
    scene.start();
    scene.answers('B', OLD);
    scene.answers('B', NEW);
    scene.answers('Z', NEW);
    scene.answers('A', OLD);
    await golden(scene, 'read-duplicates');
  });

  test('fails when R have not answered in time', async () => {
    const scene = new ReadScene('Everybody is silent, then it is too late');
    scene.start({ fallbacks: ['D'] });
    scene.answers('A', NEW);
    for (const now of [20, 40, 500, 1000]) scene.at(now);
    scene.answers('B', NEW);
    await golden(scene, 'read-timeout');
  });

  test('fails at once when R cannot be reached', async () => {
    const scene = new ReadScene('One survivor of three, R=2, no fallback');
    scene.reach.away.add('B').add('C');
    scene.start();
    scene.stop();
    scene.start();
    await golden(scene, 'read-unreachable');
  });
});

test('an expired value that one replica has stripped is no reason for a repair', () => {
  const scene = new ReadScene('');
  scene.start();
  scene.answers('A', EXPIRED);
  scene.answers('B', STRIPPED);
  expect(scene.coordinator.counters).toMatchObject({ ok: 1, readRepairs: 0 });
});

test('a lone damaged answer of another node is not passed on', () => {
  const scene = new ReadScene('', 'Z');
  scene.start({ consistency: { r: 1 }, row: ['A'] });
  scene.answers('A', DAMAGED);
  expect(scene.coordinator.counters).toMatchObject({ ok: 0, failed: 1, corruptAnswers: 1 });
});

test('a read that damaged data make impossible names them, and the nodes that have them', () => {
  const scene = new ReadScene('', 'Z');
  scene.start({ consistency: { r: 2 }, row: ['A', 'B', 'C'] });
  scene.answers('A', undefined, { status: 'refused', reason: 'corrupt', records: [] });
  scene.answers('B', OLD);
  scene.answers('C', DAMAGED);
  expect(scene.transcript).toContain('the data of this key is corrupt at A, C');
});

test('sinks that answer within the call are served: entries reused, each outcome once', () => {
  const held: Record<NodeId, Uint8Array | undefined> = { A: NEW, B: SIBLING, C: undefined };
  const outcomes: [number, ReadOutcome][] = [];
  const repaired: NodeId[] = [];
  const send = (to: NodeId, message: Message): void => {
    if (message.kind === 'replicate') repaired.push(to);
    else if (message.kind === 'fetch') coordinator.receive(to, fetchReply(message.stream, held[to]), 0);
  };
  const begin = (stream: number): void => {
    const consistency = { ...QUORUM, r: 1 + (stream % 3) };
    const row = ['A', 'B', 'C'];
    const base = { stream, header: HEADER, consistency, address: ADDRESS, row, fallbacks: [], isOwner: true };
    const done = (outcome: ReadOutcome): void => {
      outcomes.push([stream, outcome]);
      if (stream < 50) begin(stream + 1);
    };
    coordinator.start({ ...base, repair: stream % 2 === 0, done }, 0);
  };
  const coordinator = new SingleReads({
    self: 'A',
    reach: new FakeReach(),
    out: { send, wakeAt: () => {} },
  });
  begin(1);
  expect(outcomes.map(([stream]) => stream)).toEqual(Array.from({ length: 50 }, (_, i) => i + 1));
  for (const [stream, outcome] of outcomes) {
    const record = stream % 3 === 0 ? NEW : BOTH;
    expect(outcome).toEqual({ status: 'ok', record, answered: 1 + (stream % 3), degraded: false });
  }
  expect(coordinator.inFlight).toBe(0);
  expect(repaired).toContain('C');
});

test('an owner is repaired once for all that one read has found', () => {
  const scene = new ReadScene('');
  scene.start({ repair: true });
  scene.answers('A', NEW);
  scene.answers('B', OLD);
  scene.answers('C', NEW);
  expect(scene.coordinator.counters.readRepairs).toBe(1);
});

describe('the memory that answers take', () => {
  function scene(readBytesMax: number) {
    const outcomes = new Map<number, ReadOutcome>();
    const sent = new Set<number>();
    const coordinator = new SingleReads({
      self: 'A',
      reach: new FakeReach(),
      options: { readBytesMax },
      out: {
        send: (_, { stream }) => void sent.add(stream),
        wakeAt() {},
      },
    });
    const start = (stream: number, repair = false) => {
      const base = { header: HEADER, consistency: QUORUM, address: ADDRESS, fallbacks: [], repair };
      const done = (outcome: ReadOutcome) => void outcomes.set(stream, outcome);
      coordinator.start({ ...base, stream, row: ['A', 'B', 'C'], isOwner: true, done }, 0);
    };
    return { coordinator, outcomes, start, asked: () => [...sent] };
  }

  test('is bounded: a read whose answer does not fit beside the others starts again once they have ended', () => {
    const { coordinator, outcomes, start } = scene(3 * NEW.length);
    for (const stream of [1, 2, 3, 4]) start(stream);
    for (const stream of [1, 2]) coordinator.receive('A', fetchReply(stream, NEW), 0);
    expect(coordinator.heldBytes).toBe(2 * NEW.length);
    coordinator.receive('B', fetchReply(1, NEW), 0);
    expect(outcomes.get(1)).toMatchObject({ status: 'ok' });
    for (const stream of [3, 4]) coordinator.receive('A', fetchReply(stream, NEW), 0);
    expect(coordinator.heldBytes).toBe(3 * NEW.length);
    coordinator.receive('B', fetchReply(4, NEW), 0);
    expect([outcomes.get(4), coordinator.heldBytes]).toEqual([undefined, 2 * NEW.length]);
    for (const stream of [2, 3]) coordinator.receive('B', fetchReply(stream, NEW), 0);
    for (const from of ['A', 'B']) coordinator.receive(from, fetchReply(4, NEW), 0);
    expect([...outcomes.values()].map(({ status }) => status)).toEqual(['ok', 'ok', 'ok', 'ok']);
    expect(coordinator.heldBytes).toBe(0);
  });

  test('keeps further reads waiting from a quarter of it on, in their order, until none is answered for a whole timeout', () => {
    const { coordinator, outcomes, start, asked } = scene(4 * NEW.length);
    for (const stream of [1, 2, 3, 4]) {
      start(stream);
      if (stream === 1) coordinator.receive('A', fetchReply(1, NEW), 0);
    }
    expect(asked()).toEqual([1]);
    coordinator.receive('B', fetchReply(1, NEW), 10);
    expect(outcomes.get(1)).toMatchObject({ status: 'ok' });
    // What it holds is known once it has been answered here.
    expect(asked()).toEqual([1, 2]);
    coordinator.receive('A', fetchReply(2, undefined), 20);
    expect(asked()).toEqual([1, 2, 3]);
    coordinator.receive('A', fetchReply(3, NEW), 30);
    coordinator.tick(QUORUM.timeoutMs);
    expect(outcomes.get(4)).toBeUndefined();
    coordinator.tick(QUORUM.timeoutMs + 10);
    expect(outcomes.get(4)).toMatchObject({ status: 'failed', reason: 'overload' });
    expect(asked()).toEqual([1, 2, 3]);
  });

  test('is given up by reads that are answered, and await a silent node alone', () => {
    const { coordinator, outcomes, start, asked } = scene(4 * NEW.length);
    start(1, true);
    start(2, true);
    for (const stream of [1, 2]) {
      for (const from of ['A', 'B']) coordinator.receive(from, fetchReply(stream, NEW), 0);
      expect(outcomes.get(stream)).toMatchObject({ status: 'ok' });
    }
    start(3);
    expect(asked()).toContain(3);
    expect(coordinator.heldBytes).toBe(0);
  });

  test('does not keep one read from its answer, however large, while it is alone', () => {
    const { coordinator, outcomes, start } = scene(1);
    start(1);
    for (const from of ['A', 'B']) coordinator.receive(from, fetchReply(1, NEW), 0);
    expect(outcomes.get(1)).toMatchObject({ status: 'ok' });
    expect(coordinator.heldBytes).toBe(0);
  });
});
