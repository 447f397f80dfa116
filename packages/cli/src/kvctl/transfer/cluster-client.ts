/** Bulk access to a kvd cluster that outlasts the failure of a node: it retries, and moves on to another member. */
import { setTimeout as sleep } from 'node:timers/promises';
import { CliError } from '../../errors.ts';
import { allowReordering, type ConnectionTarget, explain, type Reply } from '../connection.ts';
import { type MemberStatus, parseJson, parseMembers } from '../replies.ts';
import { ErrorReply } from '../wire.ts';
import { Channel, ChannelPool, type Command } from './channel.ts';

export const DATABASES = 16;
export const ALL_DATABASES: readonly number[] = Array.from({ length: DATABASES }, (_, database) => database);

const HAD_NO_EFFECT = /^(?:TRYAGAIN|NOREPLICAS|CLUSTERDOWN|LOADING)(?:_NORESEND)?\b/;
/** A node that is cut off from the majority gives these errors, while the others may serve. */
const NO_MAJORITY = /^(?:NOREPLICAS|CLUSTERDOWN)/;
const RETRY_FOR_MS = 60_000;
/** A failover takes less time, so it passes without a warning. */
const QUIET_MS = 5000;
/** A large key may take longer than RETRY_FOR_MS for one attempt. */
const ATTEMPTS_MIN = 5;
const BACKOFF_MS_MAX = 1000;
const LANES = 16;

/** Whether the command that failed with this error may have taken effect, or may still do so. */
export function isUncertain(error: unknown): boolean {
  if (!(error instanceof ErrorReply)) return isLostConnection(error);
  return error.message.startsWith('UNCERTAIN');
}

/** Returns the error if the cluster does not take this command, so that others may work in its place. Throws any other. */
export function asRefusal(error: unknown): ErrorReply {
  if (error instanceof ErrorReply && /^(?:ERR|NOPERM) /.test(error.message)) return error;
  throw error;
}

/** Failures of sockets are plain Errors. Subclasses come from the work itself. */
function isLostConnection(error: unknown): boolean {
  return error instanceof Error && error.constructor === Error;
}

function isTransient(error: unknown): boolean {
  if (error instanceof CliError) return error.code === 'CLI_CANNOT_CONNECT' || isTransient(error.cause);
  return isUncertain(error) || (error instanceof ErrorReply && HAD_NO_EFFECT.test(error.message));
}

function isFaultOfNode(error: unknown): boolean {
  return isUncertain(error) || (error instanceof ErrorReply && NO_MAJORITY.test(error.message));
}

export class ClusterClient {
  /** Gets the latest error of work that has waited for some seconds and is tried again, at most once a minute. */
  onWaiting: ((error: CliError) => void) | undefined;
  readonly #channels = new ChannelPool();
  /** The given node, and then the other members. */
  #nodes: readonly ConnectionTarget[];
  #current = 0;
  /** The last work in each lane of `alone`. */
  readonly #lanes: Promise<unknown>[] = [];
  #nextLane = 0;
  #warnedAtMs = 0;

  private constructor(target: ConnectionTarget) {
    this.#nodes = [target];
  }

  /** Throws CliError at once if the given node does not answer, or is not kvd. */
  static async open(given: ConnectionTarget): Promise<ClusterClient> {
    // With a user name, AUTH also succeeds on a cluster without a password, as it does for the other commands.
    const target = given.password === undefined ? given : { ...given, user: given.user ?? 'default' };
    const client = new ClusterClient(target);
    try {
      const channel = await client.#channel(0);
      // A user without the right to list the members can still work through the given node.
      const members = await channel.send(['KVD.MEMBERS']).then(membersOf, (error: Error) => {
        if (error.message.startsWith('NOPERM')) return [];
        throw explain(/unknown command/.test(error.message) ? new TypeError(error.message) : error, target);
      });
      const others = members.filter(({ host, port }) => host !== target.host || port !== target.port);
      client.#nodes = [target, ...others.map(({ host, port }) => ({ ...target, host, port }))];
      return client;
    } catch (error) {
      client.close();
      throw error;
    }
  }

  /** The node to which new connections go. */
  get node(): ConnectionTarget {
    return this.#nodes[this.#current] as ConnectionTarget;
  }

  /**
   * Runs `work`, and runs it again from its start after a transient error. Rejects with ErrorReply if the cluster
   * refuses the work for good, and with CliError if it stays unavailable for a minute.
   */
  async run<Result>(database: number, work: (channel: Channel) => Promise<Result>): Promise<Result> {
    let giveUpAtMs: number | undefined;
    const beganMs = Date.now();
    for (let attempt = 1; ; attempt++) {
      const index = this.#current;
      try {
        return await work(await this.#channel(database));
      } catch (error) {
        if (!isTransient(error)) throw error;
        giveUpAtMs ??= Date.now() + RETRY_FOR_MS;
        const failure = error instanceof CliError ? error : explain(error, this.#nodes[index] as ConnectionTarget);
        if (this.#channels.isClosed || (Date.now() > giveUpAtMs && attempt >= ATTEMPTS_MIN)) throw failure;
        if (Date.now() > Math.max(beganMs + QUIET_MS, this.#warnedAtMs + RETRY_FOR_MS)) {
          this.#warnedAtMs = Date.now();
          this.onWaiting?.(failure);
        }
        if (isFaultOfNode(error)) this.#leave(index);
        await sleep(Math.min(10 * 2 ** attempt, BACKOFF_MS_MAX));
      }
    }
  }

  /** Runs `work` once, on a channel that nobody else uses meanwhile. WATCH needs that. */
  alone<Result>(database: number, work: (channel: Channel) => Promise<Result>): Promise<Result> {
    const lane = this.#nextLane++ % LANES;
    const done = Promise.resolve(this.#lanes[lane]).then(async () =>
      work(await this.#channel(database, `${database} ${lane}`)),
    );
    this.#lanes[lane] = done.catch(() => {});
    return done;
  }

  /** For an idempotent command. Throws CliError. */
  command(database: number, command: Command): Promise<unknown> {
    return this.read(database, (channel) => channel.send(command));
  }

  /** Like `run`, but a refusal is a CliError too. */
  async read<Result>(database: number, work: (channel: Channel) => Promise<Result>): Promise<Result> {
    try {
      return await this.run(database, work);
    } catch (error) {
      throw error instanceof ErrorReply ? explain(error, this.#nodes[0] as ConnectionTarget) : error;
    }
  }

  async keyCount(databases: readonly number[]): Promise<number> {
    const counts = await Promise.all(databases.map((database) => this.command(database, ['DBSIZE'])));
    return counts.reduce((sum: number, count) => sum + Number(count), 0);
  }

  /** Empty if the user may not list the members. */
  async unreachableMembers(): Promise<readonly string[]> {
    if (this.#nodes.length === 1) return [];
    const members = membersOf(await this.command(0, ['KVD.MEMBERS']));
    return members.filter(({ reachable, isLost }) => reachable === false && !isLost).map(({ id }) => id);
  }

  close(): void {
    this.#channels.close();
  }

  #channel(database: number, name = `${database}`): Promise<Channel> {
    const index = this.#current;
    return this.#channels.get(`${index} ${name}`, async () => {
      try {
        const channel = await Channel.open({ ...(this.#nodes[index] as ConnectionTarget), database });
        allowReordering(channel);
        return channel;
      } catch (error) {
        this.#leave(index);
        throw error;
      }
    });
  }

  /** New work goes to the next node. Work that is under way keeps its channel. */
  #leave(index: number): void {
    if (this.#current === index) this.#current = (index + 1) % this.#nodes.length;
  }
}

function membersOf(reply: unknown): readonly MemberStatus[] {
  return parseMembers(parseJson(reply as Reply));
}
