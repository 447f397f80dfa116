/**
 * The answering side of questions about ranges (merkle-ranges.ts). One question covers thousands of records, so it is answered
 * over several ticks, a page's worth of records in each. Questions are answered in the order of their arrival.
 */
import type { Millis } from '../effects.ts';
import type { ExchangeRangesMessage, NodeId } from '../wire/messages.ts';
import { mayCompare } from './answer.ts';
import type { AntiEntropyContext } from './context.ts';
import { compareRanges, readSome, unpackRanges } from './merkle-ranges.ts';

/** More questions than this are refused: they would not be answered in time. */
const WAITING_MAX = 64;

interface Question {
  readonly from: NodeId;
  readonly message: ExchangeRangesMessage;
  readonly reading: ReturnType<typeof compareRanges>;
}

export class RangeAnswers {
  readonly #context: AntiEntropyContext;
  readonly #waiting: Question[] = [];
  #atMs: Millis = 0;

  constructor(context: AntiEntropyContext) {
    this.#context = context;
  }

  /** When `tick` is due. */
  get atMs(): Millis {
    return this.#waiting.length === 0 ? Infinity : this.#atMs;
  }

  receive(from: NodeId, message: ExchangeRangesMessage): void {
    const { deps, options } = this.#context;
    const ranges = unpackRanges(message);
    if (ranges === undefined || this.#waiting.length === WAITING_MAX) return this.#reply({ from, message }, undefined);
    const reading = compareRanges(deps.store, ranges, { records: message.recordsMax, step: options.keysPerMessage });
    this.#waiting.push({ from, message, reading });
    this.tick();
  }

  tick(): void {
    const { options, counters, alarm, now } = this.#context;
    const [question] = this.#waiting;
    if (question !== undefined && now >= this.#atMs) {
      this.#atMs = now + options.pauseMs;
      // Checked in every step, because the ring may change in between.
      const isAllowed = mayCompare(this.#context, question.from, question.message);
      const result = isAllowed ? readSome(question.reading, options.keysPerMessage) : undefined;
      counters.storeErrors += result?.errors ?? 0;
      if (!isAllowed || result !== undefined) this.#reply(this.#waiting.shift() as Question, result?.differing);
    }
    alarm.set(this.atMs);
  }

  /** Without `differing`, the question is refused. */
  #reply({ from, message }: Omit<Question, 'reading'>, differing: readonly number[] | undefined): void {
    const { deps, counters } = this.#context;
    const status = differing === undefined ? 'refused' : 'ok';
    counters[status === 'ok' ? 'answered' : 'refused']++;
    deps.out.send(from, { kind: 'exchange-ranges-reply', stream: message.stream, status, differing: differing ?? [] });
  }
}
