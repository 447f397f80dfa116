/** Copies the log of one leader in one term, and acknowledges what is durable. Learners do the same. */
import { type RaftContext, send } from './context.ts';
import type { MemberId } from './membership.ts';
import type { Append, Heartbeat } from './messages.ts';
import type { LogPosition, SnapshotPoint } from './storage.ts';

export class Follower {
  readonly #context: RaftContext;
  readonly #leader: MemberId;
  /** The log is known to equal the leader's up to here. Later entries may be left from another leader. */
  #matchIndex = 0;
  #acknowledgedIndex = 0;

  constructor(context: RaftContext, leader: MemberId) {
    this.#context = context;
    this.#leader = leader;
  }

  append({ previous, entries, commitIndex }: Append): void {
    const { log } = this.#context;
    if (this.#contradicts(previous) || entries.some(this.#contradicts)) return this.#context.effects.dataLost('leader');
    if (!log.matches(previous)) {
      const hint = log.positionAt(log.lastPossibleMatch(previous));
      return send(this.#context, this.#leader, { type: 'append-rejected', previousIndex: previous.index, hint });
    }
    // A delayed or duplicated message must not truncate the entries that came after it.
    const firstNew = entries.findIndex((entry) => !log.matches(entry));
    if (firstNew !== -1) log.append(entries.slice(firstNew));
    // The leader is asking again, so the last acknowledgement may have been lost.
    else this.#acknowledgedIndex = -1;
    this.#advance({ matchIndex: previous.index + entries.length, commitIndex });
  }

  heartbeat(heartbeat: Heartbeat): void {
    if (heartbeat.matchIndex > this.#context.log.lastIndex) return this.#context.effects.dataLost('own');
    this.#advance(heartbeat);
    send(this.#context, this.#leader, { type: 'heartbeat-reply', round: heartbeat.round });
  }

  snapshot(point: SnapshotPoint): void {
    const { log } = this.#context;
    if (this.#contradicts(point)) return this.#context.effects.dataLost('leader');
    // A log that contains the point is kept, because the entries after it may have been acknowledged.
    if (!log.matches(point)) log.installSnapshot(point);
    this.#advance({ matchIndex: point.index, commitIndex: point.index });
  }

  acknowledge(): void {
    const { log } = this.#context;
    // If a crash undid the term, an earlier leader could replace the acknowledged entries.
    if (!log.isVoteDurable) return;
    const matchIndex = Math.min(this.#matchIndex, log.durableIndex);
    if (matchIndex <= this.#acknowledgedIndex) return;
    this.#acknowledgedIndex = matchIndex;
    send(this.#context, this.#leader, { type: 'appended', matchIndex });
  }

  /** A leader can lack a committed entry only if a disk that has lost it has voted for the leader. */
  readonly #contradicts = (position: LogPosition): boolean =>
    position.index <= this.#context.log.commitIndex && !this.#context.log.matches(position);

  #advance({ matchIndex, commitIndex }: Pick<Heartbeat, 'matchIndex' | 'commitIndex'>): void {
    this.#matchIndex = Math.max(this.#matchIndex, matchIndex);
    this.#context.log.commit(Math.min(commitIndex, this.#matchIndex));
  }
}
