/**
 * Fetches another member's report on itself over the peer port, for a client that cannot log in there, as during a
 * rolling change of the password (docs/internals/protocol.md "Notices").
 */
import { Buffer } from 'node:buffer';
import type { Broker } from './broker.ts';
import type { Timers } from '../runtime/runtime.ts';

const REQUEST = '?';
const REPORT = '!';
const TIMEOUT_MS = 2000;

export interface MemberReportsDependencies {
  readonly broker: Broker;
  readonly timers: Timers;
  /** Never returns the same time twice. */
  readonly hybridNow: () => number;
}

export class MemberReports {
  /** Makes this node's report. It is set while the node serves clients, so a starting or stopping node is silent. */
  own: (() => string) | undefined;
  readonly #deps: MemberReportsDependencies;
  /** By the topic of the answer. */
  readonly #waiting = new Map<string, (report: string) => void>();

  constructor(dependencies: MemberReportsDependencies) {
    this.#deps = dependencies;
    dependencies.broker.handle(REQUEST, { received: (topic) => this.#answer(topic.slice(1)) });
    dependencies.broker.handle(REPORT, {
      received: (topic, args) => this.#waiting.get(topic)?.(Buffer.concat(args).toString()),
    });
  }

  /** `done` gets undefined if the member does not answer in time. */
  fetch(member: string, done: (report: string | undefined) => void): void {
    const { broker, timers, hybridNow } = this.#deps;
    const name = `${hybridNow()} ${broker.self}`;
    const finish = (report?: string): void => {
      timers.clear(timer);
      this.#waiting.delete(REPORT + name);
      done(report);
    };
    const timer = timers.set(TIMEOUT_MS, () => finish());
    this.#waiting.set(REPORT + name, finish);
    if (!broker.send(member, [REQUEST + name], [])) finish();
  }

  #answer(name: string): void {
    if (this.own === undefined) return;
    this.#deps.broker.send(name.slice(name.indexOf(' ') + 1), [REPORT + name], [Buffer.from(this.own())]);
  }
}
