/** The router is driven by hand; what it does is recorded. */
import type { Consistency, Sending, WriteOperation, WriteOutcome } from '@kvd/replication';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { CoordinatorRouter } from '../../../../src/always-writable/quorum/routing/coordinator-router.ts';
import { Routed } from '../../../../src/always-writable/requests/request.ts';
import { Driver } from '../../../../src/cluster/driver/driver.ts';

const CONSISTENCY: Consistency = {
  n: 3,
  r: 2,
  w: 2,
  pr: 0,
  pw: 0,
  dw: 0,
  mode: 'sloppy',
  durability: 'sync',
  timeoutMs: 4000,
};
const OK: WriteOutcome = {
  status: 'ok',
  context: Buffer.from('c'),
  acknowledged: 2,
  hinted: 0,
  result: { applied: true, value: undefined },
};
const PUT: WriteOperation = { type: 'put', value: Buffer.from('v'), supersedes: 'held' };
const failed = (
  reason: 'busy' | 'late' | 'limit' | 'refused' | 'engine' | 'overload' | 'unreachable',
): WriteOutcome => ({
  status: 'failed',
  reason,
  detail: reason,
});
const UNSURE: WriteOutcome = { status: 'indeterminate', reason: 'quorum', detail: '1 of 2' };

class Scene {
  readonly down = new Set<string>();
  readonly responsive = new Set<string>();
  readonly sent: string[] = [];
  readonly ids: number[] = [];
  readonly operations: WriteOperation[] = [];
  readonly sendings: Sending[] = [];
  readonly outcomes: WriteOutcome[] = [];
  readonly router: CoordinatorRouter;
  now = 0;
  hybrid = 100;
  isBusy = false;
  #wakeAt = Number.POSITIVE_INFINITY;

  /** By node: gives the router that node's outcome for the attempt that it got last. */
  readonly #replies = new Map();
  #candidates = [];

  constructor(self = 'n0') {
    const events = new Driver('n1', {}, {});
    const reachable = (node) => !this.down.has(node);
    let streams = 0;
    const context = {
      self,
      placement: { ring: { epoch: 1 }, remoteDatacenterOf: () => undefined },
      hybridNow: () => ++this.hybrid,
      status: { reachable, calledAtMs: () => -Infinity, slow: { isResponsive: (node) => this.responsive.has(node) } },
      spread: { mayHaveMissedFlush: () => false },
      ids: { headerOf: (_, remainingMs) => ({ remainingMs }) },
      routes: {
        of: () => {
          const among = { candidates: this.#candidates, coordinator: this.#candidates.find(reachable) };
          return { owners: among, ownersOrFallbacks: among };
        },
      },
      now: () => this.now,
      run: (event) => events.run(event),
      nextStream: () => ++streams,
      refusal: () => undefined,
      noticePause: () => -Infinity,
      mayOverrun: () => this.isBusy,
      flushSoon: () => {},
      send: (to, { stream, writes: [{ n, operation, sending }] }) => {
        this.sent.push(to);
        this.ids.push(n);
        this.operations.push(operation);
        this.sendings.push(sending);
        this.#replies.set(to, (outcome) =>
          this.router.receive(to, { stream, outcomes: [{ item: 0, outcome }], isLast: true }),
        );
      },
      wakeAt: (at) => {
        this.#wakeAt = Math.min(this.#wakeAt, at);
      },
    };
    const coordinate = (_header, _writes, origin) => {
      this.sent.push('here');
      this.#replies.set(self, (outcome) => origin.answer({ item: 0 }, outcome));
    };
    this.router = new CoordinatorRouter(
      { ...context, waitingMerges: { isIdle: false, holds: () => true } },
      { coordinate },
    );
  }

  start(candidates = ['n1', 'n2', 'n3'], operation: WriteOperation = PUT): this {
    const done = (outcome) => void this.outcomes.push(outcome);
    this.#candidates = candidates;
    this.router.route(new Routed(Buffer.from('address'), CONSISTENCY, done, operation, 77));
    this.router.flush();
    return this;
  }

  /** The write began here at time 0, and fails now. */
  takeOver(failure: WriteOutcome, before = () => {}): this {
    const { now } = this;
    this.now = 0;
    this.start(['n0', 'n1']);
    this.now = now;
    this.sent.length = 0;
    before();
    this.answer('n0', failure);
    return this;
  }

  lose(node: string): void {
    this.down.add(node);
    this.router.unreachable(node, this.now);
  }

  answer(from: string, outcome: WriteOutcome): void {
    this.#replies.get(from)?.(outcome);
  }

  /** Ticks whenever a wake-up that was asked for is due. */
  advance(ms: number): void {
    for (const end = this.now + ms; ;) {
      this.now = Math.min(end, Math.max(this.now, this.#wakeAt));
      if (this.#wakeAt > this.now) return;
      this.#wakeAt = Number.POSITIVE_INFINITY;
      this.router.tick(this.now);
    }
  }
}

describe('a routed write', () => {
  it('goes to the first of the preference list that can be reached', () => {
    const scene = new Scene();
    scene.down.add('n1');
    scene.start();
    expect(scene.sent).toEqual(['n2']);
    scene.answer('n2', OK);
    expect(scene.outcomes).toEqual([OK]);
    expect(scene.router.inFlight).toBe(0);
  });

  it('is coordinated here when this node comes first', () => {
    const scene = new Scene('n2');
    scene.down.add('n1');
    scene.start();
    expect(scene.sent).toEqual(['here']);
  });

  it('goes to the next under the same id when the connection goes', () => {
    const scene = new Scene().start();
    scene.lose('n1');
    expect(scene.sent).toEqual(['n1', 'n2']);
    expect(scene.ids).toEqual([77, 77]);
    scene.answer('n2', OK);
    expect(scene.outcomes).toEqual([OK]);
  });

  it('waits for room where engines are busy writing out, as long as it has time', () => {
    const scene = new Scene().start(['n1', 'n2'], { ...PUT, answer: 'presence' });
    scene.answer('n1', failed('busy'));
    scene.answer('n2', failed('busy'));
    expect(scene.outcomes).toEqual([]);
    scene.advance(30);
    expect(scene.sent).toEqual(['n1', 'n2', 'n1']);
    expect(scene.sendings.at(-1)?.repeated).toBe(false);
    scene.answer('n1', OK);
    expect(scene.outcomes).toEqual([OK]);
    const late = new Scene().start(['n1']);
    for (let i = 0; i < 200; i++, late.advance(25)) late.answer('n1', failed('busy'));
    expect(late.outcomes).toEqual([failed('busy')]);
  });

  it('that rests on what is held waits for the busy coordinator first, where others go on', () => {
    const append = { type: 'append', value: Buffer.from('x') } as const;
    const scene = new Scene().start(['n1', 'n2'], append);
    for (let i = 0; i < 79; i++, scene.advance(25)) scene.answer('n1', failed('busy'));
    expect(new Set(scene.sent)).toEqual(new Set(['n1']));
    for (let i = 0; i < 2; i++, scene.advance(25)) scene.answer('n1', failed('busy'));
    expect(scene.sent.at(-1)).toBe('n2');
  });

  it('that only reads is answered by the next at once, though the silent one still has it', () => {
    const command = [Buffer.from('HGETALL')];
    const operation = {
      type: 'commands',
      isReadOnly: true,
      watched: [],
      commands: [command],
    } as unknown as WriteOperation;
    const scene = new Scene().start(undefined, operation);
    scene.advance(1000);
    const read: WriteOutcome = { ...OK, result: { applied: false, value: Buffer.from('[]') } };
    scene.answer('n2', read);
    expect(scene.outcomes).toEqual([read]);
  });

  it.each([
    [false, ['n1', 'n1'], []],
    [true, ['n1'], ['failed']],
  ])(
    'that has little time left is given back for a new attempt if the cluster is busy: %s',
    (isBusy, sent, statuses) => {
      const operation = { type: 'commands', isReadOnly: false, watched: [], commands: [[Buffer.from('SPOP')]] };
      const scene = new Scene().start(undefined, operation);
      scene.isBusy = isBusy;
      scene.advance(3500);
      scene.answer('n1', failed('late'));
      expect([scene.sent, scene.outcomes.map(({ status }) => status)]).toEqual([sent, statuses]);
    },
  );

  it('goes to the next when the coordinator stays silent, and takes what is ok of either', () => {
    const scene = new Scene().start();
    scene.advance(999);
    expect(scene.sent).toEqual(['n1']);
    scene.advance(1);
    expect(scene.sent).toEqual(['n1', 'n2']);
    scene.answer('n1', OK);
    scene.answer('n2', UNSURE);
    expect(scene.outcomes).toEqual([OK]);
  });

  it('of commands goes to a second coordinator only once the first is lost', () => {
    const scene = new Scene();
    scene.start(['n1', 'n2'], { type: 'commands', commands: [], protocol: 2, isReadOnly: false, watched: [] });
    scene.advance(1500);
    expect(scene.sent).toEqual(['n1']);
    scene.lose('n1');
    scene.answer('n2', OK);
    expect([scene.sent, scene.outcomes]).toEqual([['n1', 'n2'], [OK]]);
  });

  it('is not known when one coordinator found nothing to do, and another may have done it', () => {
    const nothing: WriteOutcome = { ...OK, result: { applied: false, value: undefined } };
    const outcomeOf = (second: (scene: Scene) => void): WriteOutcome | undefined => {
      const scene = new Scene().start();
      scene.advance(1000);
      scene.answer('n1', nothing);
      expect(scene.outcomes).toEqual([]);
      second(scene);
      return scene.outcomes[0];
    };
    expect(outcomeOf((scene) => scene.advance(3000))).toMatchObject({ status: 'indeterminate' });
    expect(outcomeOf((scene) => scene.lose('n2'))).toMatchObject({ status: 'indeterminate' });
    expect(outcomeOf((scene) => scene.answer('n2', UNSURE))).toEqual(UNSURE);
    expect(outcomeOf((scene) => scene.answer('n2', OK))).toEqual(OK);
    expect(outcomeOf((scene) => scene.answer('n2', nothing))).toEqual(nothing);
  });

  it.each([
    ['n1', 'n2'],
    ['n2', 'n1'],
  ])('is known when the first found nothing to do, and the next did not run it: %s answers before %s', (...order) => {
    const nothing: WriteOutcome = { ...OK, result: { applied: false, value: undefined } };
    const scene = new Scene().start();
    scene.advance(1000);
    for (const node of order) scene.answer(node, node === 'n1' ? nothing : { ...UNSURE, reason: 'unclear' });
    expect(scene.outcomes).toEqual([nothing]);
  });

  it('tells no client ok while the stand-in may still run the write over what the client writes next', () => {
    const scene = new Scene().start();
    scene.advance(1000);
    scene.answer('n1', OK);
    expect(scene.outcomes).toEqual([]);
    scene.lose('n2');
    expect(scene.outcomes).toEqual([OK]);
    const woken = new Scene().start();
    woken.advance(1000);
    woken.answer('n2', OK);
    woken.advance(2999);
    expect(woken.sent).toEqual(['n1', 'n2']);
    expect(woken.outcomes).toEqual([]);
    woken.advance(1);
    expect(woken.outcomes).toEqual([OK]);
  });

  it('that adds to a counter tells the next that the first may have run it, but not after a refusal', () => {
    const scene = new Scene().start(undefined, { type: 'add', delta: 1n });
    scene.answer('n1', failed('engine'));
    scene.lose('n2');
    expect(scene.sent).toEqual(['n1', 'n2', 'n3']);
    expect(scene.operations.map((each) => 'repeated' in each)).toEqual([false, false, true]);
  });

  it('that adds to a counter is not known to be done when one that had it besides is lost: it may add again when it is back', () => {
    const add: WriteOperation = { type: 'add', delta: 1n };
    const scene = new Scene().start(undefined, add);
    scene.answer('n1', failed('refused'));
    scene.advance(1000);
    expect(scene.sent).toEqual(['n1', 'n2', 'n3']);
    scene.answer('n2', OK);
    scene.lose('n3');
    expect(scene.outcomes).toMatchObject([{ status: 'indeterminate' }]);
  });

  it('that adds to a counter tells the next so, too, when the first is silent', () => {
    const scene = new Scene().start(undefined, { type: 'add', delta: 1n });
    scene.advance(1000);
    expect(scene.operations.map((each) => 'repeated' in each)).toEqual([false, true]);
  });

  it('tells each coordinator when it was first sent to one that may have run it', () => {
    const refused = new Scene().start();
    refused.answer('n1', failed('engine'));
    refused.lose('n2');
    expect(refused.sendings).toMatchObject([
      { since: 101, repeated: false },
      { since: 102, repeated: false },
      { since: 102, repeated: true },
    ]);
  });

  it('that was late at its coordinator is sent there anew, and in the end as one that is to be looked for', () => {
    const scene = new Scene().start();
    for (let i = 0; i < 4; i++) scene.answer('n1', failed('late'));
    expect(scene.sent).toEqual(['n1', 'n1', 'n1', 'n1', 'n1']);
    expect(scene.sendings.map(({ since, repeated }) => [since, repeated])).toEqual([
      [101, false],
      [102, false],
      [103, false],
      [104, false],
      [105, true],
    ]);
    scene.answer('n1', OK);
    expect(scene.outcomes).toEqual([OK]);
  });

  it('that was late after another had it is not sent again', () => {
    const scene = new Scene().start();
    scene.advance(1000);
    scene.answer('n1', failed('late'));
    scene.answer('n2', OK);
    expect([scene.sent, scene.outcomes]).toEqual([['n1', 'n2'], [OK]]);
  });

  it('goes to the next when a coordinator refuses, which is no doubt', () => {
    const scene = new Scene().start();
    for (const node of ['n1', 'n2', 'n3']) scene.answer(node, failed('engine'));
    expect(scene.sent).toEqual(['n1', 'n2', 'n3']);
    expect(scene.outcomes).toEqual([{ status: 'failed', reason: 'refused', detail: 'engine' }]);
  });

  it('goes to no other once its time is over (it was run behind what its client had written since)', () => {
    const scene = new Scene().start();
    scene.now = 4000;
    scene.answer('n1', failed('engine'));
    expect(scene.sent).toEqual(['n1']);
    expect(scene.outcomes).toMatchObject([{ status: 'failed' }]);
  });

  it('goes to the next when a coordinator reaches too few nodes: this one may be linked to it and to others', () => {
    const scene = new Scene().start();
    scene.answer('n1', failed('unreachable'));
    expect(scene.outcomes).toEqual([]);
    scene.answer('n2', OK);
    expect(scene.sent).toEqual(['n1', 'n2']);
    expect(scene.outcomes).toEqual([OK]);
  });

  it('tells what the first lacked when all reach too few', () => {
    const scene = new Scene().start();
    scene.answer('n1', { status: 'failed', reason: 'unreachable', detail: 'can reach 2 of W=3' });
    scene.answer('n2', { status: 'failed', reason: 'unreachable', detail: 'can reach 1 of W=3' });
    scene.answer('n3', failed('engine'));
    expect(scene.outcomes).toEqual([{ status: 'failed', reason: 'unreachable', detail: 'can reach 2 of W=3' }]);
  });

  it('ends with what the client did wrong at once, but not as "failed" once another may have begun', () => {
    const certain = new Scene().start();
    certain.answer('n1', failed('limit'));
    expect(certain.outcomes).toEqual([failed('limit')]);
    const doubtful = new Scene().start();
    doubtful.lose('n1');
    doubtful.answer('n2', failed('limit'));
    expect(doubtful.outcomes).toMatchObject([{ status: 'indeterminate', detail: 'limit' }]);
  });

  it('fails at once when nobody can be reached', () => {
    const scene = new Scene();
    for (const node of ['n1', 'n2', 'n3']) scene.down.add(node);
    scene.start();
    expect(scene.outcomes).toMatchObject([{ status: 'failed', reason: 'unreachable' }]);
  });

  it('waits to its end for who was asked and may still answer, then is indeterminate', () => {
    const scene = new Scene().start(['n1', 'n2']);
    scene.advance(3999);
    expect(scene.sent).toEqual(['n1', 'n2']);
    expect(scene.outcomes).toEqual([]);
    scene.advance(1);
    expect(scene.outcomes).toMatchObject([{ status: 'indeterminate' }]);
  });

  it('ends before its time when all who were asked are gone', () => {
    const scene = new Scene().start(['n1', 'n2']);
    scene.lose('n1');
    scene.lose('n2');
    expect(scene.outcomes).toMatchObject([{ status: 'indeterminate' }]);
  });

  it('an answer of who was not asked, or to what has ended, changes nothing', () => {
    const scene = new Scene().start();
    scene.answer('n2', OK);
    expect(scene.outcomes).toEqual([]);
    scene.answer('n1', OK);
    scene.answer('n1', UNSURE);
    expect(scene.outcomes).toEqual([OK]);
  });

  it('is indeterminate when the node stops', () => {
    const scene = new Scene().start();
    scene.router.stop();
    expect(scene.outcomes).toMatchObject([{ status: 'indeterminate', reason: 'stopping' }]);
  });
});

describe('whatever happens', () => {
  const node = fc.constantFrom('n1', 'n2', 'n3', 'n4');
  const outcome = fc.constantFrom<WriteOutcome>(OK, UNSURE, failed('limit'), failed('refused'), failed('overload'));
  const event = fc.oneof(
    fc.record({ kind: fc.constant('answer' as const), node, outcome }),
    fc.record({ kind: fc.constant('lose' as const), node }),
    fc.record({ kind: fc.constant('return' as const), node }),
    fc.record({ kind: fc.constant('advance' as const), ms: fc.nat(1500) }),
  );

  it('there is exactly one outcome, in time, and "failed" only when certainly nothing happened', async () => {
    await fc.assert(
      fc.property(fc.array(event, { maxLength: 15 }), fc.subarray(['n1', 'n2', 'n3', 'n4']), (events, down) => {
        const scene = new Scene();
        for (const name of down) scene.down.add(name);
        scene.start(['n1', 'n2', 'n3', 'n4']);
        // One entry for each time that a node has said that it certainly did nothing.
        const refusals: string[] = [];
        const mayHaveRun = new Set<string>();
        const unrefused = (name: string) =>
          scene.sent.filter((each) => each === name).length - refusals.filter((each) => each === name).length;
        for (const happened of events) {
          if (happened.kind === 'advance') scene.advance(happened.ms);
          else if (happened.kind === 'lose') scene.lose(happened.node);
          else if (happened.kind === 'return') scene.down.delete(happened.node);
          else if (unrefused(happened.node) > 0) {
            if (happened.outcome.status !== 'failed') mayHaveRun.add(happened.node);
            else if (scene.outcomes.length === 0 && !mayHaveRun.has(happened.node)) refusals.push(happened.node);
            scene.answer(happened.node, happened.outcome);
          } else scene.answer(happened.node, happened.outcome);
          expect(scene.outcomes.length).toBeLessThanOrEqual(1);
        }
        scene.advance(4000);
        expect(scene.outcomes).toHaveLength(1);
        expect(scene.router.inFlight).toBe(0);
        const unrefusedMax = scene.outcomes[0]?.status === 'failed' ? 0 : 1;
        for (const asked of scene.sent) expect(unrefused(asked), asked).toBeLessThanOrEqual(unrefusedMax);
      }),
      { numRuns: 500 },
    );
  });
});

describe('a write that has failed at its own entry node', () => {
  it('goes to the next owner as one that nobody has run, and ends when its first time is over', () => {
    const scene = new Scene();
    scene.now = 3000;
    scene.takeOver(failed('engine'));
    expect([scene.sent, scene.sendings[0]?.repeated]).toEqual([['n1'], false]);
    scene.advance(1000);
    expect(scene.outcomes).toMatchObject([{ status: 'indeterminate' }]);
  });

  it('is run here again if it was late', () => {
    expect(new Scene().takeOver(failed('late')).sent).toEqual(['here']);
  });

  it('ends with a failure that no other node could mend', () => {
    const scene = new Scene().takeOver(failed('limit'));
    expect([scene.outcomes, scene.router.inFlight]).toEqual([[failed('limit')], 0]);
  });

  it('is sent nowhere once the node stops', () => {
    const scene = new Scene();
    scene.takeOver(failed('engine'), () => scene.router.stop());
    expect([scene.sent, scene.outcomes]).toEqual([[], [failed('engine')]]);
  });
});
