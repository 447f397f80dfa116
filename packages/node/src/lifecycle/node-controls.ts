/**
 * The operations that a program can run on an embedded node, apart from start and stop. Each call requires that the
 * node is serving.
 */
import { Buffer } from 'node:buffer';
import { errorOf, NO_ARRAY, type RespValue } from '@kvd/redis';
import { DATABASES } from '@kvd/replication';
import { layoutOf } from '../cluster/databases/database-layout.ts';
import { historyOf } from '../cluster/databases/history-settings.ts';
import type { DatabaseServices } from '../database/database.ts';
import { run } from '../database/run-command.ts';
import { detachedCall } from '../database/scripts/node-commands.ts';
import { NodeError } from '../errors.ts';
import { NODE_CONTEXTS, type NodeContext, type Running } from './node-context.ts';

export class NodeControls {
  readonly #node: NodeContext;

  /** Creates the controls for `node`, which must be a `KvdNode`. */
  constructor(node: object) {
    this.#node = NODE_CONTEXTS.get(node) as NodeContext;
  }

  /** The ring's members, with their client ports. */
  get members(): readonly { readonly id: string; readonly port: number }[] {
    return this.#services.ring().members;
  }

  isConsistent(database: number): boolean {
    return layoutOf(this.#services.inDatabase(database).generation()).kind === 'consistent';
  }

  /** Whether requests can go to the member now. */
  reaches(member: string): boolean {
    const { transport, cluster } = this.#running;
    return transport.reachable(member) && cluster.membership.member(member)?.state === 'alive';
  }

  /** The node that serves the first shard of the database, as far as this node knows. */
  leaderOf(database: number): string | undefined {
    const forwarder = this.#running.consistent.use(database)?.groups[0]?.forwarder;
    return forwarder?.isServing ? forwarder.leader?.node : undefined;
  }

  /**
   * Whether every shard in use has a leader and all its voters. Serving alone does not show this: a new shard serves
   * before it has enough voters to survive the loss of a node.
   */
  get areShardsComplete(): boolean {
    return this.#running.consistent.groups.every(({ forwarder: { leader } }) => {
      if (leader === undefined) return false;
      const { isServing, isSettled, members, wanted } = leader.announcement;
      return isServing && isSettled && members.filter(({ isVoter }) => isVoter).length >= wanted.length;
    });
  }

  /**
   * Whether writes are refused for lack of disk space, or soon will be. This may stay true for a while after FLUSHDB or
   * FLUSHALL, which free their space in the background.
   */
  get isNearlyFull(): boolean {
    const [{ runtime, config }, { isLow, reserveBytes }] = [this.#node, this.#running.engine.stats().space];
    return isLow || (runtime.fileSystem.space?.(config.dataDirectory)?.freeBytes ?? Infinity) < 2 * reserveBytes;
  }

  /**
   * Ends the subscriptions, blocking commands and CLIENT PAUSE of this node's clients. Also resets the node's slow log,
   * latency history, ACL log and statistics. Connections stay open.
   */
  async resetClients(): Promise<void> {
    const { clients } = this.#running.server;
    clients.pause.end(this.#node.runtime);
    for (const session of clients.sessions()) {
      session.subscriber?.removeAll();
      session.blocked?.unblock(NO_ARRAY);
    }
    for (const line of ['SLOWLOG RESET', 'LATENCY RESET', 'ACL LOG RESET', 'CONFIG RESETSTAT'])
      await this.#command(line.split(' '));
  }

  /**
   * Removes the keys, change history, scripts, functions and users of the whole cluster, and makes each standby
   * database a primary. Rejects with NODE_BAD_STATE if one of these commands is refused.
   */
  async resetCluster(): Promise<void> {
    const users = ((await this.#command(['ACL', 'USERS'])) as readonly Buffer[]).filter(
      (name) => `${name}` !== 'default',
    );
    if (users.length > 0) await this.#command(['ACL', 'DELUSER', ...users]);
    const histories = Array.from({ length: DATABASES }, (_, each) => historyOf(this.#services.keyspaces(), each));
    for (const [database, { role }] of histories.entries())
      if (role !== 'primary') await this.#command(['KVD.DATABASE', 'ROLE', `${database}`, 'PRIMARY']);
    await Promise.all(['FLUSHALL', 'SCRIPT FLUSH', 'FUNCTION FLUSH'].map((line) => this.#command(line.split(' '))));
    for (const [database, { keepMs }] of histories.entries())
      for (const ms of keepMs === 0 ? [] : [0, keepMs])
        await this.#command(['KVD.DATABASE', 'HISTORY', `${database}`, 'KEEP', `${ms}`]);
  }

  /**
   * Resolves once the requests that this node has sent so far are answered, and the keys that are due have expired.
   * Databases without a leader are skipped.
   */
  async settle(): Promise<void> {
    const { consistent } = this.#running;
    const serving = consistent.numbers.filter((each) => consistent.host(each)?.groups[0]?.forwarder.isServing);
    // DBSIZE makes the leaders remove their expired keys, which they do before they count.
    await Promise.allSettled(serving.map((database) => this.#command(['DBSIZE'], database)));
    const { expiry } = this.#running.parts;
    for (let before = -1; before !== expiry.counters.records;) {
      before = expiry.counters.records;
      expiry.hurry();
      await new Promise<void>((done) => this.#node.runtime.timers.defer(done));
    }
  }

  get #running(): Required<Running> {
    return this.#node.running as Required<Running>;
  }

  get #services(): DatabaseServices {
    return this.#running.services.services;
  }

  #command(words: readonly (string | Buffer)[], database = 0): Promise<RespValue> {
    const args = words.map((word) => Buffer.from(word));
    return new Promise((done, fail) => {
      const reply = (value: RespValue): void => {
        const error = errorOf(value);
        if (error === undefined) done(value);
        else fail(new NodeError('NODE_BAD_STATE', `${words[0]} has failed: ${error}`));
      };
      run(
        this.#services.commandTable.resolve(args),
        detachedCall(this.#services.inDatabase(database), this.#running.server.clients, { args, reply }),
      );
    });
  }
}
