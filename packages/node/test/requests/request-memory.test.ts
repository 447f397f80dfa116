import type { RequestId, WriteOutcome } from '@kvd/replication';
import { describe, expect, it } from 'vitest';
import { RequestMemory } from '../../src/requests/request-memory.ts';

const id = (n: number, more: Partial<RequestId> = {}): RequestId => ({ entry: 'n2', incarnation: 1, n, ...more });
const OK: WriteOutcome = {
  status: 'ok',
  context: Buffer.from('c'),
  acknowledged: 2,
  hinted: 0,
  result: { applied: true, value: undefined },
};

describe('the memory of requests', () => {
  it('a repeated request is running until it has ended, and then has its outcome', () => {
    const memory = new RequestMemory(1000);
    expect(memory.begin(id(1), 0)).toBe('new');
    expect(memory.begin(id(1), 1)).toBe('running');
    memory.end(id(1), OK);
    expect(memory.begin(id(1), 2)).toEqual(OK);
  });

  it('keeps no long values, and no views of what is long', () => {
    const memory = new RequestMemory(1000);
    const large = Buffer.alloc(1_000_000, 'v');
    const outcomeWith = (value: Buffer): WriteOutcome => ({ ...OK, result: { applied: true, value } });
    for (const [n, value] of [large, large.subarray(0, 7)].entries()) {
      memory.begin(id(n), 0);
      memory.end(id(n), outcomeWith(value));
    }
    expect(memory.begin(id(0), 1)).toMatchObject({ status: 'indeterminate' });
    const short = memory.begin(id(1), 1) as WriteOutcome & { readonly status: 'ok' };
    expect(short).toEqual(outcomeWith(Buffer.from('vvvvvvv')));
  });

  it('tells requests of other nodes and other incarnations apart', () => {
    const memory = new RequestMemory(1000);
    for (const request of [
      id(1),
      id(2),
      id(1, { entry: 'n3' }),
      id(1, { incarnation: 2 }),
      id(11),
      id(1, { incarnation: 11 }),
    ]) {
      expect(memory.begin(request, 0)).toBe('new');
    }
  });

  it('forgets after its time', () => {
    const memory = new RequestMemory(1000);
    memory.begin(id(1), 0);
    expect(memory.begin(id(1), 999)).toBe('running');
    expect(memory.begin(id(1), 1000)).toBe('new');
  });

  it('is bounded: of too many it forgets the oldest', () => {
    const memory = new RequestMemory(1e9);
    for (let n = 0; n <= 200_000; n++) memory.begin(id(n), 0);
    memory.begin(id(-1), 0);
    expect(memory.begin(id(200_000), 0)).toBe('running');
    expect(memory.begin(id(0), 0)).toBe('new');
  });

  it('keeps the requests of a new incarnation when the last of the one before is forgotten', () => {
    const memory = new RequestMemory(1000);
    const later = id(2 ** 47, { incarnation: 2 });
    memory.begin(id(7), 0);
    memory.begin(later, 500);
    memory.end(later, OK);
    expect(memory.begin(later, 1000)).toEqual(OK);
    expect(memory.begin(id(7), 1000)).toBe('new');
  });

  it('keeps each request for its time while thousands come and go', () => {
    const memory = new RequestMemory(100);
    for (let n = 0; n < 10_000; n++) {
      memory.begin(id(n), n);
      if (n >= 99 && memory.begin(id(n - 99), n) !== 'running') throw new Error(`${n - 99} is forgotten at ${n}`);
    }
    expect(memory.begin(id(9899), 9999)).toBe('new');
  });

  it('a request that was not run is new when it comes again', () => {
    const memory = new RequestMemory(1000);
    memory.begin(id(1), 0);
    memory.forget(id(1));
    expect(memory.begin(id(1), 1)).toBe('new');
    expect(memory.begin(id(1), 2)).toBe('running');
  });

  it('an outcome of what it has forgotten changes nothing', () => {
    const memory = new RequestMemory(10);
    memory.end(id(5), OK);
    expect(memory.begin(id(5), 0)).toBe('new');
  });
});
