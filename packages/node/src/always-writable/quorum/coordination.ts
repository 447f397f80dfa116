/**
 * Takes the requests that this node coordinates, for its own clients and for other nodes, and gives each to its path.
 *
 *   request ──┬─► reads/coordinated-reads.ts      commands that only read
 *             └─► writes/write-coordination.ts    writes, and strict reads, which replicate their result to W owners
 */
import {
  databaseOfAddress,
  type ForwardedWrite,
  type RequestHeader,
  slotOfAddress,
  VersionVector,
} from '@kvd/replication';
import { valueBytesOf } from '@kvd/replication/internal';
import type { PermitAnswer } from '../replica/coordinator-memory.ts';
import { isCurrent } from '../replica/records/known-address.ts';
import { isPermitRequest, lookedAt } from '../requests/internal-operations.ts';
import {
  ENGINE_FAILED,
  NO_MEMORY,
  NOT_ACROSS,
  OTHER_GENERATION,
  OVERLOADED,
  type Refusal,
} from '../requests/refusals.ts';
import type { Origin, Received } from '../requests/stages.ts';
import { afterWait } from '../retries/request-ids.ts';
import { answerOf, CoordinatedReads } from './reads/coordinated-reads.ts';
import { WriteCoordination, type WriteCoordinationDependencies } from './writes/write-coordination.ts';

export interface CoordinationDependencies extends Omit<WriteCoordinationDependencies, 'refusalOf'> {
  readonly failed: () => boolean;
  readonly isOverloaded: () => boolean;
}

export class Coordination {
  readonly reads: CoordinatedReads;
  readonly writes: WriteCoordination;
  readonly #deps: CoordinationDependencies;
  #waiting = 0;

  constructor(deps: CoordinationDependencies) {
    this.#deps = deps;
    const ofPaths = { ...deps, refusalOf: this.#refusalOf.bind(this) };
    this.reads = new CoordinatedReads(ofPaths);
    this.writes = new WriteCoordination(ofPaths, this.reads);
  }

  /** Requests that have no answer yet. */
  get inFlight(): number {
    return this.#waiting + this.reads.inFlight + this.writes.inFlight;
  }

  /** Coordinates a batch of requests. `origin` gets one answer for each request. Call this method within an event. */
  coordinate(header: RequestHeader, writes: readonly ForwardedWrite[], origin: Origin): void {
    const { waitingMerges } = this.#deps;
    if (waitingMerges.isIdle || !waitingMerges.holdsAny(writes)) this.#receive(header, writes, origin);
    else this.#receiveLater(header, writes, origin);
  }

  #receiveLater(header: RequestHeader, writes: readonly ForwardedWrite[], origin: Origin): void {
    this.#waiting += writes.length;
    const bytes = writes.reduce((sum, { operation }) => sum + valueBytesOf(operation), 0);
    const begunMs = this.#deps.now();
    const run = (): void => {
      this.#waiting -= writes.length;
      this.#receive(afterWait(header, this.#deps.now() - begunMs), writes, origin);
    };
    this.#deps.waitingMerges.add(
      writes.map(({ address }) => address),
      bytes,
      run,
    );
  }

  #receive(header: RequestHeader, writes: readonly ForwardedWrite[], origin: Origin): void {
    const { consistency } = origin;
    const now = this.#deps.now();
    this.#deps.noticePause(now);
    for (let item = 0; item < writes.length; item++) {
      const { n, address, operation, sending: sent } = writes[item] as ForwardedWrite;
      const slot = slotOfAddress(address);
      const sending = operation.type === 'merge' ? undefined : sent;
      const request: Received = {
        origin,
        item,
        n,
        slot,
        address,
        operation,
        consistency,
        sending,
        isDecision: sending?.isDecision === true && !this.writes.decisions.deciders.isAlone(slot),
        status: 'new',
        remoteStream: 0,
      };
      if (operation.type !== 'commands' || !operation.isReadOnly) this.writes.begin(request, header, now);
      else if (isPermitRequest(operation)) this.#askPermit(request);
      else (consistency.mode === 'sloppy' ? this.reads : this.writes).begin(request, header, now);
    }
  }

  #askPermit(request: Received): void {
    this.reads.inFlight++;
    this.#deps.replica.memory.ask(request, this.#answerPermit.bind(this, request));
  }

  #answerPermit(request: Received, answer: PermitAnswer): void {
    const outcome = answerOf(VersionVector.EMPTY.encode(), { applied: answer === 'send', value: undefined });
    this.#deps.run(() => this.reads.finish(request, answer === 'stuck' ? NO_MEMORY : outcome));
  }

  #refusalOf({ slot, address, consistency, operation }: Received): Refusal | undefined {
    const { keyspaces, replica, across, failed, isOverloaded } = this.#deps;
    if (failed()) return ENGINE_FAILED;
    if (isOverloaded()) return OVERLOADED;
    if (!isCurrent(address, keyspaces) || replica.awaitsLateWrites(databaseOfAddress(address), slot))
      return OTHER_GENERATION;
    if (operation.type !== 'commands' || !across.crosses(operation.isReadOnly ? 'read' : 'write', consistency, address))
      return undefined;
    // The request needs an answer from other data centres too. Refuse commands that can answer only from this data
    // centre's data.
    const readsHere =
      operation.isReadOnly ||
      operation.watched.length > 0 ||
      lookedAt(this.#deps.commandTable, operation, address).isTaking;
    return readsHere ? NOT_ACROSS : undefined;
  }

  /** Refuses the requests that wait for a lease or for memory. */
  stop(): void {
    this.writes.stop();
    this.#deps.replica.memory.stop();
  }
}
