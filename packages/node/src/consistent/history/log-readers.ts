/**
 * Answers the requests for a shard's changes. They need no confirmation of the leadership: a deposed leader's mark is
 * only too low. A reader holds nothing between two requests, so a slow one delays nobody and takes no memory.
 */
import { prepareCursor } from '@kvd/lsm/internal';
import { fields } from '@kvd/replication/internal';
import { TICK_MS } from '../context.ts';
import type { Task } from '../leader/sessions.ts';
import { afterPrefix, bufferOf } from '../pages/binary.ts';
import type { Result } from '../protocol.ts';
import type { LeaderParts } from '../transactions/shard.ts';
import type { ChangeLog } from './change-log.ts';
import { LOG_STATUS, type LogRequest, type LogStatus } from './log-messages.ts';
import { LOG_FAMILY, recordAddress } from './log-records.ts';

type Parts = Pick<LeaderParts, 'partition' | 'runner' | 'large' | 'hold' | 'answer'>;

interface Waiting {
  readonly task: Task;
  readonly request: LogRequest;
  leftMs: number;
}

export class LogReaders {
  waiting: Waiting[] = [];
  readonly #parts: Parts;
  readonly #log: ChangeLog;

  constructor(parts: Parts) {
    this.#parts = parts;
    this.#log = parts.runner.history;
  }

  run(task: Task, request: LogRequest): void {
    if (request.logId === this.#log.state.settings.logId) this.#log.adopt(request.until);
    this.waiting.push({ task, request, leftMs: request.waitMs });
    this.poll();
  }

  tick(): void {
    for (const each of this.waiting) each.leftMs -= TICK_MS;
  }

  /** Answers the requests that need not wait any longer. */
  poll(): void {
    const { mark, appliedVersion, state } = this.#log;
    const isDue = ({ request: { version, awaits, stamp, until }, leftMs }: Waiting): boolean => {
      if (leftMs <= 0) return true;
      if (appliedVersion < version) return false;
      return awaits === 'change' ? state.last >= stamp : mark >= until;
    };
    const all = this.waiting;
    this.waiting = [];
    for (const each of all) {
      if (each.task.state !== 'queued') continue;
      if (isDue(each)) this.#answer(each);
      else this.waiting.push(each);
    }
  }

  #answer({ task, request }: Waiting): void {
    const { hold, answer, large } = this.#parts;
    if (request.awaits === 'confirmation') hold(task, [this.#result([], false)]);
    else if (request.bytesMax === 0 || this.#log.state.last < request.stamp) answer(task, this.#result([], false));
    else large.push(() => this.#read(task, request));
  }

  #read(task: Task, request: LogRequest): void {
    const { partition, runner, large, answer } = this.#parts;
    if (task.state !== 'queued') return;
    try {
      if (prepareCursor(partition.engine)) answer(task, this.#records(request));
      else large.push(() => this.#read(task, request));
    } catch (error) {
      answer(task, runner.aborted(error));
    }
  }

  /** Throws what the engine does. */
  #records({ stamp, piece, bytesMax }: LogRequest): Result {
    const { engine, prefix } = this.#parts.partition;
    const segment = this.#log.state.segments.find(({ last }) => last >= stamp);
    if (segment === undefined) return this.#result([], false);
    const [gte, lt] = [recordAddress(segment, stamp, piece), afterPrefix(LOG_FAMILY)];
    using cursor = engine.cursor({ gte: bufferOf(prefix + gte), lt: bufferOf(prefix + lt) });
    const records: Buffer[] = [];
    for (let bytes = 0; cursor.next(); bytes += (records.at(-1) as Buffer).length) {
      if (bytes >= bytesMax) return this.#result(records, true);
      records.push(cursor.value);
    }
    return this.#result(records, false);
  }

  #result(records: readonly Buffer[], hasMore: boolean): Result {
    const { mark, bytes, appliedVersion, state } = this.#log;
    const { settings, epoch, last, trimmedUntil, segments, progress } = state;
    const status: LogStatus = {
      ...{ version: appliedVersion, logId: settings.logId, epoch, mark: Math.max(0, mark), last, trimmedUntil },
      ...{ hasMore, bytes, oldestMs: segments[0]?.firstMs ?? 0, progress },
    };
    return { status: 'ok', replies: [fields.encode(LOG_STATUS, status), ...records] };
  }
}
