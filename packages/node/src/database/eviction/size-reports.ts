/**
 * Tells each member how large the rest of a database is. Members report their sizes by ranges, so the receiver counts each
 * range once, however many replicas or former leaders report it. Where reports differ or are missing, the result is too
 * low rather than too high, because an eviction cannot be undone.
 *
 *   report   generation | is exhausted | median worth | unswept bytes | from, to, bytes | from, to, bytes …   (all f64)
 */
import { Buffer } from 'node:buffer';
import { type Ring, SLOT_COUNT } from '@kvd/ring';
import type { Broker } from '../../messaging/broker.ts';
import type { Runtime } from '../../runtime/runtime.ts';
import type { Cache, Elsewhere, RangeSize } from './cache.ts';

/** On the wire: the kind of topic, and the first protocol version that has it. */
const SIZES = 'Z';
const NUMBER_BYTES = 8;
const REPORT_EVERY_MS = 500;
/** The report of a member that has been silent for this long no longer counts. */
const VALID_MS = 3000;
/** A report is sent early if the local size has changed by this share, or the database exceeds its limit by it. */
const URGENT_SHARE = 0.005;

interface Report {
  readonly generation: number;
  readonly isExhausted: boolean;
  readonly median: number;
  readonly unsweptBytes: number;
  readonly ranges: readonly RangeSize[];
}

export interface SizeReportsDependencies extends Pick<Runtime, 'clock'> {
  readonly broker: Broker;
  readonly generationOf: (database: number) => number;
  readonly onReport: (database: number) => void;
}

export class SizeReports {
  readonly #deps: SizeReportsDependencies;
  /** The latest reports, by database and then by member. */
  readonly #received: Map<string, Report & { readonly atMs: number }>[] = [];
  readonly #sent = new WeakMap<Cache, { readonly atMs: number; readonly bytes: number; readonly state: string }>();

  constructor(dependencies: SizeReportsDependencies) {
    const { broker, clock, onReport } = dependencies;
    this.#deps = dependencies;
    broker.handle(SIZES, {
      received: (topic, args) => {
        const [database, member] = [Number.parseInt(topic.slice(1), 10), topic.slice(topic.indexOf(' ') + 1)];
        const report = { ...decode(Buffer.concat(args)), atMs: clock.monotonicMs() };
        (this.#received[database] ??= new Map()).set(member, report);
        onReport(database);
      },
    });
  }

  sendIfDue(cache: Cache, { members }: Ring): void {
    const [{ broker, clock, generationOf }, { database, local, unsweptBytes }] = [this.#deps, cache];
    const [atMs, last, median] = [clock.monotonicMs(), this.#sent.get(cache), cache.median];
    const state = [local.share, local.isCounted, cache.eviction, cache.isFull, Number.isFinite(median)].join();
    if (last?.state === state && atMs - last.atMs < REPORT_EVERY_MS && !isUrgent(cache, last.bytes)) return;
    this.#sent.set(cache, { atMs, bytes: local.bytes, state });
    const [generation, isExhausted] = [generationOf(database), cache.eviction === 'exhausted'];
    const ranges = local.isCounted ? local.ranges() : [];
    const report = encode({ generation, isExhausted, median, unsweptBytes, ranges });
    for (const { id } of members)
      if (id !== broker.self) broker.send(id, [`${SIZES}${database} ${broker.self}`], [report]);
  }

  elsewhere({ database, local }: Cache): Elsewhere {
    const [nowMs, current] = [this.#deps.clock.monotonicMs(), this.#deps.generationOf(database)];
    const reports = [...(this.#received[database]?.values() ?? [])].filter(
      ({ atMs, generation, ranges }) =>
        local.share < 1 && nowMs - atMs < VALID_MS && generation === current && ranges.length > 0,
    );
    const reported = reports.flatMap(({ ranges }) => ranges);
    const ranges = reported.length === 0 ? [] : withoutOverlaps(reported, local.ranges());
    return {
      bytes: ranges.reduce((sum, { bytes }) => sum + bytes, 0),
      ranges: ranges.length,
      unsweptBytes: Math.max(0, ...reports.map(({ unsweptBytes }) => unsweptBytes)),
      isExhausted: reports.every(({ isExhausted }) => isExhausted),
      medians: reports.map(({ median }) => median),
    };
  }
}

function isUrgent({ local, limit, overflowBytes, evicts, isFull }: Cache, reportedBytes: number): boolean {
  const marginBytes = URGENT_SHARE * (limit.maxBytes || Infinity);
  const hasChanged = Math.abs(local.bytes - reportedBytes) > marginBytes * local.share;
  return hasChanged || (evicts && !isFull && overflowBytes > marginBytes);
}

/** The reported ranges that are not local. Of those that overlap, the one with the fewest bytes is kept. */
function withoutOverlaps(reported: readonly RangeSize[], local: readonly RangeSize[]): readonly RangeSize[] {
  const isTaken = new Uint8Array(SLOT_COUNT);
  const take = ({ from, to }: RangeSize): boolean => {
    for (let i = from; i <= to; i++) if (isTaken[i] !== 0) return false;
    isTaken.fill(1, from, to + 1);
    return true;
  };
  for (const range of local) take(range);
  return reported.toSorted((a, b) => a.bytes - b.bytes).filter(take);
}

function encode({ generation, isExhausted, median, unsweptBytes, ranges }: Report): Buffer {
  const numbers = [generation, Number(isExhausted), median, unsweptBytes];
  for (const { from, to, bytes } of ranges) numbers.push(from, to, bytes);
  const encoded = Buffer.allocUnsafe(NUMBER_BYTES * numbers.length);
  for (const [i, number] of numbers.entries()) encoded.writeDoubleBE(number, NUMBER_BYTES * i);
  return encoded;
}

function decode(encoded: Buffer): Report {
  let count = 0;
  const next = (): number => encoded.readDoubleBE(NUMBER_BYTES * count++);
  const head = { generation: next(), isExhausted: next() === 1, median: next(), unsweptBytes: next() };
  const ranges: RangeSize[] = [];
  while (NUMBER_BYTES * count < encoded.length) ranges.push({ from: next(), to: next(), bytes: next() });
  return { ...head, ranges };
}
