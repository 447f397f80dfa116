/**
 * The entry node's side of a decision that another data centre makes. Plain writes reach the home data centre
 * asynchronously, and the decision must not overtake the writes that its client has made here. remote-requests.ts is
 * the other side.
 *
 *   read the outlines of its keys here ─► their contexts go along with the request ─► a decider in the home
 */
import { Buffer } from 'node:buffer';
import {
  type Consistency,
  decodeRecordContext,
  type ForwardedWrite,
  isElement,
  type ReadOutcome,
  VersionVector,
} from '@kvd/replication';
import type { CommandTable } from '../../../database/database.ts';
import { lookedAt } from '../../requests/internal-operations.ts';
import { Read, type RequestOptions, type Routed } from '../../requests/request.ts';
import type { ReadRouter } from '../reads/read-router.ts';
import type { CoordinatorRouter } from '../routing/coordinator-router.ts';
import type { StageDependencies } from '../stage.ts';
import type { DatacenterGateway } from './datacenter-gateway.ts';

const OUTLINE: RequestOptions = { takesOutline: true };
const NO_CONTEXT = VersionVector.EMPTY.encode();

export interface HomeRequestsDependencies extends StageDependencies {
  readonly gateway: DatacenterGateway;
  readonly router: CoordinatorRouter;
  readonly readRouter: ReadRouter;
}

/** The keys that a request names, in the order of their contexts in the message. */
export function keysOfRequest(
  table: CommandTable,
  { address, operation }: Pick<ForwardedWrite, 'address' | 'operation'>,
): readonly Uint8Array[] {
  if (operation.type !== 'commands') return [address];
  const others = lookedAt(table, operation, address).records.filter((record) => !isElement(record));
  return [address, ...others, ...Array.from(operation.watched, (watched) => watched.address)];
}

export class HomeRequests {
  readonly #deps: HomeRequestsDependencies;

  constructor(dependencies: HomeRequestsDependencies) {
    this.#deps = dependencies;
  }

  /** Whether another data centre is the home. */
  get isNeeded(): boolean {
    const { placement } = this.#deps;
    return placement.ring.home?.name !== placement.datacenter;
  }

  /**
   * Reads the contexts of the request's keys in this data centre, and sends the request with them to the home data
   * centre. The request gets exactly one outcome.
   */
  route(request: Routed): void {
    const { placement, gateway, router, readRouter, scheduler, now } = this.#deps;
    const keys = keysOfRequest(this.#deps.commandTable, request);
    const contexts = new Array<Uint8Array>(keys.length);
    const consistency: Consistency = { ...request.consistency, mode: 'sloppy', datacenters: 'local' };
    const deadline = now() + consistency.timeoutMs;
    let [next, open] = [0, keys.length];
    const take = (index: number, outcome: ReadOutcome): void => {
      if (open === 0) return;
      if (outcome.status !== 'ok') {
        [open, request.deadline] = [0, deadline];
        return request.end(outcome);
      }
      contexts[index] = outcome.record === undefined ? NO_CONTEXT : decodeRecordContext(outcome.record).encode();
      if (--open > 0) return;
      const copies = gateway.copiesOf(placement.ring.home?.name ?? '', request.address);
      request.forHome = { copies, held: Buffer.concat(contexts) };
      router.route(request);
    };
    const readMore = (): void => {
      while (open > 0 && next < keys.length) {
        const read = new Read(keys[next] as Uint8Array, consistency, take.bind(undefined, next++));
        read.options = OUTLINE;
        read.keyspaceVersion = request.keyspaceVersion;
        readRouter.read(read);
        if (scheduler.isSpent && next < keys.length) return scheduler.later(readMore);
      }
    };
    readMore();
  }
}
