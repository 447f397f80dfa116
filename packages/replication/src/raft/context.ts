/** What the Raft machine asks of its driver, and what its parts share. */
import type { Wakeups } from '../effects.ts';
import type { Random } from '../random.ts';
import type { RaftLog } from './log.ts';
import type { MemberId } from './membership.ts';
import type { MessageBody, RaftMessage } from './messages.ts';
import type { RaftOptions } from './options.ts';

export type SnapshotRequest = Omit<RaftMessage, 'body'>;

/** An effect may read the machine's state. Any other call must wait until the machine has returned. */
export interface RaftEffects extends Wakeups {
  send(message: RaftMessage): void;
  /**
   * Copy a snapshot at or after the log's base to the member, and deliver a `snapshot` message there with the fields of
   * this request. Then pass the same request object to `Raft.snapshotEnded`, also after a failure.
   */
  sendSnapshot(request: SnapshotRequest): void;
  /**
   * The leader or the term has changed. If this member was the leader, its pending reads are dropped and the outcome of
   * its pending proposals is unknown: later calls of `committed` may refer to other entries at their indexes.
   */
  leaderChanged(leader: MemberId | undefined, term: number): void;
  /**
   * This leader accepts requests, after its election or after a failed transfer. Its state includes all earlier terms
   * once the driver has applied the entries up to `index`.
   */
  ready(index: number): void;
  /** The entries up to `index` are durable on a majority. The leader may send their replies. */
  committed(index: number): void;
  /** The entries up to `index` are committed and also durable here. Apply those that are not yet applied. */
  apply(index: number): void;
  /** The read may be answered from a state that includes the entries up to `index`, which are committed. */
  readConfirmed(id: number, index: number): void;
  /**
   * `own`: the log lacks entries that this member has acknowledged. `leader`: it has committed ones that the leader
   * lacks. Discard the machine, and give the disk a new id. This detects only some restored disks, so the driver still
   * needs its own check.
   */
  dataLost(whose: DataLoser): void;
}

export type DataLoser = 'own' | 'leader';

export interface RaftContext {
  readonly self: MemberId;
  readonly log: RaftLog;
  readonly options: Required<RaftOptions>;
  readonly random: Random;
  readonly effects: RaftEffects;
}

export function send({ self, log, effects }: RaftContext, to: MemberId, body: MessageBody): void {
  effects.send({ from: self, to, term: log.term, body });
}
