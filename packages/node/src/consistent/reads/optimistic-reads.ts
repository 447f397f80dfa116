/**
 * Small reads in a database with several shards. They cost a message for each node, and take no locks and no sessions.
 *
 *   one node leads their shards:   run, and confirm
 *   several nodes:                 run at each ─► at each: validate that the keys are unchanged, and confirm
 *
 * Keys that did not change between the rounds had their values together, at the moment when the second round began. A
 * transaction that had committed in only some shards by then had its locks in the others, and a lock counts as a change.
 *
 * The second round is usually left out. The entry node sends a version that it has heard from each node before. If no key
 * has changed since that version, the keys had their values together when the first round began.
 */
import type { RespProtocol } from '@kvd/redis';
import { type DatabaseContext, randomId } from '../context.ts';
import { Confirmations } from './confirmations.ts';
import { KeyVersions } from './key-versions.ts';
import { type ReadRequest, type ReadsBody, type ShardRead, shardsOfRequest, type Support } from './messages.ts';
import { ReadClient, type ReadDone } from './read-client.ts';
import { ReadServer, type ServerParts } from './read-server.ts';

export interface ReadsHost extends Pick<ServerParts, 'readerOf' | 'soon'> {
  /** Undefined unless the shard's leader serves, and is this node or linked to it. */
  readonly leaderOf: (shard: number) => string | undefined;
  /** Undefined unless this node has a replica of the shard. */
  readonly supportOf: (shard: number) => Support | undefined;
  /** False if the message certainly does not arrive. */
  readonly send: (to: string, body: ReadsBody) => boolean;
}

export class OptimisticReads {
  readonly versions: KeyVersions;
  readonly #context: DatabaseContext;
  readonly #host: ReadsHost;
  readonly #client: ReadClient;
  readonly #server: ReadServer;
  readonly #confirmations: Confirmations;

  constructor(context: DatabaseContext, host: ReadsHost) {
    const first = randomId(context.runtime);
    this.#context = context;
    this.#host = host;
    this.versions = new KeyVersions(first);
    this.#client = new ReadClient(first, host.leaderOf);
    this.#confirmations = new Confirmations(first, host.send);
    this.#server = new ReadServer({ ...host, context, versions: this.versions, confirmations: this.#confirmations });
  }

  /** Whether it needs `endTurn`. */
  get hasWork(): boolean {
    return (
      this.#client.hasRequests || this.#server.hasRequests || this.#server.hasAnswers || this.#confirmations.isRoundDue
    );
  }

  /** See `ReadClient.read`. */
  read(reads: readonly ShardRead[], protocol: RespProtocol, timeoutMs: number, done: ReadDone): boolean {
    this.#host.soon();
    return this.#client.read(reads, protocol, timeoutMs, done);
  }

  receive(from: string, body: ReadsBody): void {
    const { send, soon } = this.#host;
    if (body.type === 'reads') this.#server.receive(from, body.requests, body.support);
    else if (body.type === 'read-answers') this.#client.receive(body.answers);
    else if (body.type === 'support') this.#confirmations.receive(body.round, body.support);
    else send(from, { type: 'support', round: body.round, support: this.#supportFor(body.shards) });
    if (this.hasWork) soon();
  }

  endTurn(): void {
    if (this.#client.hasRequests)
      for (const [node, requests] of this.#client.takeRequests())
        if (!this.#sendRequests(node, requests)) this.#client.lost(node);
    if (this.#server.hasRequests) this.#context.scheduler.times.run('small-requests', this.#server.work);
    if (this.#confirmations.isRoundDue) this.#confirmations.startRound();
    this.#sendAnswers();
  }

  tick(): void {
    this.#confirmations.tick();
    this.#server.tick();
    this.#client.tick();
    if (this.hasWork) this.#host.soon();
  }

  disconnected(node: string): void {
    this.#client.lost(node);
  }

  stop(error: string): void {
    this.#client.stop(error);
  }

  #sendRequests(node: string, requests: readonly ReadRequest[]): boolean {
    const shards = new Set<number>();
    if (node !== this.#context.self)
      for (const request of requests) for (const shard of shardsOfRequest(request)) shards.add(shard);
    return this.#send(node, { type: 'reads', requests, support: this.#supportFor(shards) });
  }

  #supportFor(shards: Iterable<number>): readonly Support[] {
    return [...shards].map(this.#host.supportOf).filter((support) => support !== undefined);
  }

  #sendAnswers(): void {
    if (!this.#server.hasAnswers) return;
    for (const [node, answers] of this.#server.takeAnswers()) this.#send(node, { type: 'read-answers', answers });
  }

  #send(to: string, body: ReadsBody): boolean {
    if (to !== this.#context.self) return this.#host.send(to, body);
    this.receive(to, body);
    return true;
  }
}
