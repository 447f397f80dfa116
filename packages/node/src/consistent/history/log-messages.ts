/** What an entry node asks the leader of a shard about its change log, and the bytes of the answer. */
import { fields } from '@kvd/replication/internal';
import type { List } from '../../resources/packed-list.ts';
import { PROGRESS, type Progress } from './log-records.ts';

const { flag, number, structure, word } = fields;

/** The replies are a LogStatus and then the records. */
export interface LogRequest {
  readonly kind: 'log';
  /** The answer waits until the shard has stored this version of the settings. */
  readonly version: number;
  readonly logId: number;
  /** The first entry that is wanted. */
  readonly stamp: number;
  readonly piece: number;
  /** The shard adopts this stamp. */
  readonly until: number;
  /**
   * What else the answer waits for: a change from `stamp` on, or a mark that has reached `until`. A `confirmation` waits
   * for the mark, and then until a majority has confirmed the leader.
   */
  readonly awaits: 'change' | 'mark' | 'confirmation';
  /** After this time, the answer comes in any case. */
  readonly waitMs: number;
  /** The records end with the one that passes this size. 0 asks for none. */
  readonly bytesMax: number;
}

export const LOG_REQUEST: fields.Fields<Omit<LogRequest, 'kind'>> = {
  ...{ version: number, logId: number, stamp: number, piece: number, until: number },
  awaits: word(['change', 'mark', 'confirmation']),
  ...{ waitMs: number, bytesMax: number },
};

/** change-log.ts and log-records.ts explain the fields. */
export interface LogStatus {
  readonly version: number;
  readonly logId: number;
  readonly epoch: number;
  readonly mark: number;
  readonly last: number;
  readonly trimmedUntil: number;
  /** Whether further records follow those of the answer. */
  readonly hasMore: boolean;
  readonly bytes: number;
  /** The time of the oldest change that is kept. 0 if there is none. */
  readonly oldestMs: number;
  readonly progress: Progress;
}

export const LOG_STATUS: fields.Field<LogStatus> = structure<LogStatus>({
  ...{ version: number, logId: number, epoch: number, mark: number, last: number, trimmedUntil: number },
  ...{ hasMore: flag, bytes: number, oldestMs: number, progress: PROGRESS },
});

/** It follows the grant of a lock, once the shard has had settings for its history. */
export interface ShardClock {
  /** That of the settings. */
  readonly version: number;
  readonly stamp: number;
}

export const SHARD_CLOCK: fields.Field<ShardClock> = structure<ShardClock>({ version: number, stamp: number });

const NO_CLOCK: ShardClock = { version: 0, stamp: 0 };

/** Takes the replies to a step that has got its locks. */
export function clockOf(replies: List<Buffer>): ShardClock {
  return replies.length < 2 ? NO_CLOCK : fields.decode(SHARD_CLOCK, replies.at(1) as Buffer);
}
