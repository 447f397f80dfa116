/** Clients in a closed loop before a model of a cluster, in time that the test moves. */
import { expect, test } from 'vitest';
import { Scheduler } from '../../src/resources/scheduler.ts';
import { Admission, type Admitted, loadOf } from '../../src/sessions/admission.ts';
import { ManualTime } from '../fakes/manual-time.ts';

interface Client {
  readonly depth: number;
  readonly resume: () => void;
  own: number;
  answers: number;
  waits: boolean;
}

interface Running extends Admitted {
  readonly client: Client;
  readonly startedMs: number;
}

class Model {
  readonly time = new ManualTime();
  readonly admission = new Admission();
  /** Commands that the cluster answers in a millisecond, in order. */
  capacity = 5;
  /** The latency without load. */
  baseMs = 1;
  /** One in this many commands is never answered. */
  stallsEvery = Infinity;
  started = 0;
  readonly #queue: Running[] = [];
  readonly #deps = {
    runtime: { clock: this.time, timers: this.time },
    scheduler: new Scheduler({ clock: this.time, timers: this.time }),
  };

  connect(count: number, depth: number): Client[] {
    return Array.from({ length: count }, () => {
      const client: Client = { depth, own: 0, answers: 0, waits: false, resume: () => this.#pump(client, true) };
      this.#pump(client);
      return client;
    });
  }

  /** Returns the answers per millisecond, and the highest latency after admission. */
  run(durationMs: number): { readonly rate: number; readonly slowestMs: number } {
    let [answers, slowestMs] = [0, 0];
    for (let passedMs = 0; passedMs < durationMs; passedMs++) {
      this.time.advance(1);
      for (let i = 0; i < this.capacity; i++, answers++) {
        const tookMs = this.time.monotonicMs() - (this.#queue[0]?.startedMs ?? Infinity);
        if (tookMs < this.baseMs) break;
        const command = this.#queue.shift() as Running;
        slowestMs = Math.max(slowestMs, tookMs);
        command.client.answers++;
        this.admission.end(command, --command.client.own);
        this.admission.answered(command, tookMs);
        this.#pump(command.client);
      }
    }
    return { rate: answers / durationMs, slowestMs };
  }

  #pump(client: Client, isResumed = false): void {
    if (isResumed) this.#start(client);
    while (client.own < client.depth && !client.waits && this.admission.admits(client.own)) this.#start(client);
    if (client.own > 0 || client.waits) return;
    client.waits = true;
    this.admission.wait(client.resume, this.#deps);
  }

  #start(client: Client): void {
    client.waits = false;
    const command = { client, startedMs: this.time.monotonicMs(), load: 1, cohort: undefined, isTimed: true };
    this.admission.start(command, client.own++, command.startedMs);
    if (++this.started % this.stallsEvery !== 0) this.#queue.push(command);
  }
}

test.each([
  [8, 1024],
  [500, 100],
  [5000, 1],
])(
  '%d connections with %d commands each keep the cluster busy, with a short queue, and all get turns',
  (count, depth) => {
    const model = new Model();
    const clients = model.connect(count, depth);
    expect(model.run(2000).slowestMs).toBeLessThan(300);
    for (const client of clients) client.answers = 0;
    const { rate, slowestMs } = model.run(3000);
    expect(rate).toBe(model.capacity);
    expect(slowestMs).toBeLessThan(200);
    expect(Math.min(...clients.map(({ answers }) => answers))).toBeGreaterThan((rate * 3000) / count / 2);
  },
);

test('a client that sends little does not wait for those that pipeline', () => {
  const model = new Model();
  model.connect(8, 1024);
  model.run(1000);
  expect([model.admission.admits(1024), model.admission.admits(0)]).toEqual([false, true]);
});

test('the limit rises for a fast cluster, and falls when that slows down', () => {
  const model = new Model();
  model.capacity = 40;
  model.connect(8, 1024);
  model.run(1500);
  expect(model.admission.limit).toBeGreaterThan(2500);
  model.capacity = 4;
  model.run(5000);
  expect(model.run(1000).slowestMs).toBeLessThan(200);
});

test('latency that no queue causes does not keep the limit low', () => {
  const model = new Model();
  Object.assign(model, { capacity: 20, baseMs: 250 });
  model.connect(2000, 1);
  model.run(16_000);
  expect(model.run(1000).rate).toBeGreaterThan(7.5);
});

test('commands that wait for a paused peer leave room for the others', () => {
  const model = new Model();
  model.stallsEvery = 3;
  model.connect(9000, 1);
  expect(model.run(2500).rate).toBeGreaterThan(0.8 * model.capacity);
});

test('while nothing is answered only probes start, and their answers open the limit again', () => {
  const model = new Model();
  model.stallsEvery = 1;
  model.connect(5000, 1);
  model.run(3000);
  expect(model.started).toBeLessThan(1500);
  model.stallsEvery = Infinity;
  model.run(3000);
  expect(model.run(500).rate).toBe(model.capacity);
});

test('keys and long values count', () => {
  expect(loadOf({ requestBytes: 300, keys: [1] })).toBe(1);
  expect(loadOf({ requestBytes: 300, keys: [] })).toBe(1);
  expect(loadOf({ requestBytes: 300, keys: [1, 2, 3] })).toBe(3);
  expect(loadOf({ requestBytes: 100_000, keys: [1] })).toBeGreaterThan(40);
});
