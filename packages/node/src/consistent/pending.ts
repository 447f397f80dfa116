/** A request on its way to a shard's leader. */
import { type Announcement, bytesOfRequest, type Request, type Result } from './protocol.ts';

const FIRST_RESEND_MS = 1000;

/** The text of an error reply, or the results. */
export type Outcome = string | readonly Result[];

export class Pending {
  readonly id: number;
  readonly timeoutMs: number;
  readonly done: (outcome: Outcome) => void;
  readonly bytes: number;
  request: Request;
  state: 'unsent' | 'offered' | 'sent' | 'waiting' | 'done' = 'unsent';
  /** The leader has accepted its offer. */
  isInvited = false;
  /** The leaders that have had it, and were replaced before they answered. */
  failedLeaders = 0;
  /** The term in which it was sent last. */
  sentInTerm: number | undefined = undefined;
  mayHaveRun = false;
  /** For how long the database has made no progress during this request. */
  stalledMs = 0;
  sentForMs = 0;
  resendAfterMs = FIRST_RESEND_MS;

  constructor(id: number, request: Request, timeoutMs: number, done: (outcome: Outcome) => void) {
    this.id = id;
    this.request = request;
    this.bytes = bytesOfRequest(request);
    this.timeoutMs = timeoutMs;
    this.done = done;
  }
}

export interface KnownLeader {
  readonly node: string;
  readonly announcement: Announcement;
}

/** What the leaders of other shards use of a shard's forwarder. */
export interface ShardRoute {
  readonly last: KnownLeader | undefined;
  readonly isServing: boolean;
  request(request: Request, timeoutMs: number, done: (outcome: Outcome) => void): Pending;
  abandon(pending: Pending): void;
}
