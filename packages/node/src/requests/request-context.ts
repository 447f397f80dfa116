/** What the driver offers to the stages of the request path. */
import type { Message, Wakeups } from '@kvd/replication';
import type { RingChanges } from '../background/ring-changes.ts';
import type { KeyspaceSpread } from '../keyspaces/spread.ts';
import type { AcrossDatacenters } from './across-datacenters.ts';
import type { MemberStatus } from './member-status.ts';
import type { NodeParts } from './node-parts.ts';
import type { Refusal } from './refusals.ts';
import type { RequestIds } from './request-ids.ts';
import type { RequestTraces } from './request-traces.ts';
import type { Routes } from './routes.ts';
import type { StreamKind } from './streams.ts';

export interface RequestContext extends Wakeups {
  readonly parts: NodeParts;
  readonly status: MemberStatus;
  readonly routes: Routes;
  readonly ids: RequestIds;
  readonly traces: RequestTraces;
  readonly keyspaces: KeyspaceSpread;
  readonly across: AcrossDatacenters;
  readonly changes: RingChanges;
  /** Monotonic ms. */
  now(): number;
  /** Runs the event now, or after the one that is running, so that no machine is entered twice. */
  run(event: () => void): void;
  send(to: string, message: Message): void;
  /** Sends the reply. If it shows that the two nodes disagree on a generation or the ring, they update each other. */
  reply(to: string, reply: Message & { readonly reason: string }): void;
  nextStream(kind: StreamKind): number;
  /** Asks for `flush` of all stages at the end of this turn of the event loop. */
  flushSoon(): void;
  /** Why this node takes no client request now. */
  refusal(): Refusal | undefined;
  /** Checks whether the process has just been paused. Returns when it last resumed after a pause. */
  noticePause(now: number): number;
}
