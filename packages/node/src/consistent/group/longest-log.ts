/**
 * Gives the voter with the most up-to-date log a head start in an election.
 *
 * Raft elects any log that is as up to date as a majority's. That loses writes if one of the majority has returned with
 * an old disk image, and the others were away for too long to recognize it. The head start is limited, because its
 * owner may be unable to win.
 */
import type { LogPosition, RaftMessage } from '@kvd/replication/internal';
import { TICK_MS } from '../context.ts';
import type { Report } from '../protocol.ts';
import type { LocalReplica } from './local-replica.ts';
import { comparePositions } from './survey.ts';

/** A voter that has just started needs up to 1.5 s to stand for election. */
const HEAD_START_MS = 2000;

export class LongestLog {
  #position: LogPosition | undefined;
  #leftMs = 0;

  /** Forgets all, because there is a leader or another group. */
  reset(): void {
    this.#position = undefined;
  }

  tick(): void {
    this.#leftMs -= TICK_MS;
  }

  /** Takes an answer to this node's survey. */
  reported({ member, stored, condition }: Report): void {
    if (member === undefined || !stored?.voters.includes(member) || condition !== 'ok') return;
    if (this.#position !== undefined && comparePositions(stored, this.#position) <= 0) return;
    this.#position = stored;
    this.#leftMs = HEAD_START_MS;
  }

  /** Whether the message would help a shorter log to win, and must be ignored. */
  opposes({ body }: RaftMessage, receiver: Pick<LocalReplica, 'stored'>): boolean {
    if (this.#position === undefined || this.#leftMs <= 0) return false;
    if (body.type !== 'pre-vote' && body.type !== 'pre-vote-granted') return false;
    const candidate = body.type === 'pre-vote' ? body.last : receiver.stored;
    return candidate !== undefined && comparePositions(candidate, this.#position) < 0;
  }
}
