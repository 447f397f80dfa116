/**
 * Checkpoints on the members that together hold all data of the cluster, for a backup or an export.
 *
 * An acknowledged write is on W nodes, so the backup has it if fewer than W nodes are absent. But a hint, or a slot
 * that changes owners, could leave one member before its checkpoint and reach another member after its checkpoint. So
 * each member takes two checkpoints, in two rounds. Data that left a member before its first checkpoint has arrived
 * before any second checkpoint. A first checkpoint is kept only if it has data in transit.
 */
import { randomInt } from 'node:crypto';
import { formatAddress } from '../../address.ts';
import { CliError } from '../../errors.ts';
import type { Connection } from '../connection.ts';
import type { CommandContext } from '../context.ts';
import { MemberConnections, membersOf } from '../member-connections.ts';
import { type MemberStatus, parseJson } from '../replies.ts';
import { missingShards, shardNames } from '../shards.ts';
import type { Manifest, StoredCheckpoint, StoredFile } from './manifest.ts';
import type { MemberFailure } from './compact.ts';
import { whileFrozen, withRetries } from './one-moment.ts';
import type { Cluster } from './mount/member-checkpoints.ts';
import { allEnded } from './work.ts';

/** How long to wait for a member's reply. A checkpoint waits for a flush, which may wait for compactions. */
const MEMBER_TIMEOUT_MS = 60_000;

/** A checkpoint that a member has taken, as the reply to KVD.BACKUP BEGIN describes it. */
export interface Begun extends Omit<StoredCheckpoint, 'files'> {
  readonly number: number;
  readonly name: string;
  readonly files: readonly Omit<StoredFile, 'sha256'>[];
  readonly clusterId: string;
  readonly timeMs: number;
  readonly isInTransit: boolean;
  readonly leastCopies: number;
  readonly keys: number;
  /** The numbers of the consistent databases. A backup copies each of their shards from one voter. */
  readonly consistent?: readonly number[];
  /** The consistent databases that are being loaded and cannot be read. */
  readonly loading?: readonly number[];
  readonly hasCuts?: boolean;
  /** The number of shards, by database. */
  readonly shardCounts?: Readonly<Record<number, number>>;
}

export interface BegunDatabase extends Begun {
  readonly database: number;
}

interface DatabaseFailure extends MemberFailure {
  readonly database: number;
  /**
   * True if the member's copy of the database could not be read. The member is then not asked again for this database.
   * A member that only refused a request may still supply other shards.
   */
  readonly isUnreadable?: boolean;
}

interface CheckpointOptions {
  /** If true, the backup or export continues even if acknowledged writes may be missing. */
  readonly allowsIncomplete: boolean;
}

export interface BegunCheckpoints {
  readonly ofMembers: readonly Begun[];
  /** The later of the two checkpoints that each member takes. */
  readonly latest: readonly Begun[];
  readonly ofDatabases: readonly BegunDatabase[];
  /** The number of shards of each consistent database. */
  readonly databases: ReadonlyMap<number, number>;
  /** The consistent databases that were left out because the caller of `begin` did not want them. */
  readonly omitted: readonly number[];
  readonly timeMs: number;
}

/** The checkpoints of one backup or export. The members keep them until this object is disposed. */
export class ClusterCheckpoints implements Disposable {
  readonly connections: MemberConnections;
  readonly cluster: Cluster;
  readonly #options: CheckpointOptions;
  /** Maps each member that takes no part in the backup or export to the reason. */
  readonly absent = new Map<string, string>();
  /** The failures of members to supply a consistent database. Such a failure does not add the member to `absent`. */
  readonly failures: DatabaseFailure[] = [];
  /** Maps each database whose checkpoints may contain incomplete transactions to the reason. */
  readonly #unfrozen = new Map<number, string>();
  #hasCuts = false;

  private constructor(connections: MemberConnections, cluster: Cluster, options: CheckpointOptions) {
    this.connections = connections;
    this.cluster = cluster;
    this.#options = options;
  }

  /** Prepares to take checkpoints on the cluster's members. Throws CliError. */
  static async open(
    { connection, target }: Pick<CommandContext, 'connection' | 'target'>,
    options: CheckpointOptions,
  ): Promise<ClusterCheckpoints> {
    const members = (await membersOf(connection)).filter(({ isLost }) => !isLost);
    const cluster = { target: { ...target, timeoutMs: Math.max(target.timeoutMs, MEMBER_TIMEOUT_MS) }, members };
    return new ClusterCheckpoints(await MemberConnections.open(cluster.target, members), cluster, options);
  }

  [Symbol.dispose](): void {
    this.connections[Symbol.dispose]();
  }

  /**
   * Takes the checkpoints of all members, and of the consistent databases for which `isWanted` returns true. Throws
   * CliError.
   */
  async begin(isWanted: (database: number, isLoading: boolean) => boolean): Promise<BegunCheckpoints> {
    const first = await this.onEach(begin);
    const latest = await this.onEach(begin);
    this.checkCoverage(latest);
    this.#hasCuts = latest.every(({ hasCuts }) => hasCuts);
    await this.#checkMembers();
    const databases = new Map(
      latest.flatMap(({ consistent = [], shardCounts }) => consistent.map((each) => [each, shardCounts?.[each] ?? 1])),
    );
    const loading = new Set(latest.flatMap((each) => each.loading ?? []));
    const omitted = [...databases.keys()].filter((each) => !isWanted(each, loading.has(each)));
    for (const each of omitted) databases.delete(each);
    const ofDatabases: BegunDatabase[] = [];
    for (const [database, count] of databases) ofDatabases.push(...(await this.beginAtOneMoment(database, count)));
    const ofMembers = [
      ...first.filter(({ isInTransit, member }) => isInTransit && !this.absent.has(member)),
      ...latest,
    ];
    const timeMs = Math.min(...first.map((each) => each.timeMs));
    return { ofMembers, latest, ofDatabases, databases, omitted, timeMs };
  }

  /** Runs `work` concurrently on all members that are not absent. A member that fails is absent from then on. */
  async onEach<Result>(work: (connection: Connection, id: string) => Promise<Result>): Promise<Result[]> {
    const ask = async ({ id }: MemberStatus): Promise<readonly Result[]> => {
      const result = await this.connections.ask(id, (connection) => work(connection, id));
      if (!(result instanceof CliError)) return [result];
      this.absent.set(id, result.message);
      return [];
    };
    return (await allEnded(this.cluster.members.filter(({ id }) => !this.absent.has(id)).map(ask))).flat();
  }

  /**
   * Returns whether the checkpoints hold every acknowledged write. Throws if they may not, unless `allowsIncomplete` is
   * set. Always throws if no member is present.
   */
  checkCoverage(present: readonly Begun[]): boolean {
    const absent = this.cluster.members.filter(({ id }) => this.absent.has(id));
    const nodes = new Set(absent.map(({ host, port }) => formatAddress(host, port))).size;
    const copies = Math.min(...present.map(({ leastCopies }) => leastCopies));
    if (present.length > 0 && (nodes < copies || this.#options.allowsIncomplete)) return nodes < copies;
    const why = [...this.absent].map(([id, reason]) => `${id}: ${reason}`).join('; ');
    const what =
      present.length === 0
        ? 'no member can be backed up'
        : `with W=${copies}, acknowledged writes may be only on the absent members`;
    const force = present.length === 0 ? '' : ', or back up the available members with --allow-incomplete';
    throw new CliError(
      'CLI_BACKUP_FAILED',
      `${what} (${why}). Run it again when "kvctl status" succeeds${force}; files that were copied are kept`,
    );
  }

  /**
   * Finds members that supply the shards of a database. Asks the members in a fixed order, so that successive backups
   * share most files. Each member supplies all remaining shards that it has. `shards` is empty if the database has only
   * one shard.
   */
  async #findSuppliers<Supply extends { readonly shards?: readonly { readonly shard: number }[] | undefined }>(
    database: number,
    shards: readonly number[],
    ask: (connection: Connection, shards: readonly string[]) => Promise<Supply>,
  ): Promise<readonly (Supply & Pick<BegunDatabase, 'member' | 'database'>)[]> {
    const [found, left] = [[] as (Supply & Pick<BegunDatabase, 'member' | 'database'>)[], new Set(shards)];
    for (const { id } of this.cluster.members.filter(({ id }) => !this.absent.has(id))) {
      if (this.failures.some((each) => each.database === database && each.member === id && each.isUnreadable)) continue;
      const reply = await this.connections.ask(id, (connection) => ask(connection, Array.from(left, String)));
      if (reply instanceof CliError) {
        this.failures.push({ database, member: id, why: reply.message });
        continue;
      }
      const begun = { ...reply, member: id, database };
      found.push(begun);
      for (const { shard } of begun.shards ?? []) left.delete(shard);
      if (left.size === 0) break;
      this.failures.push({ database, member: id, why: 'it has no up-to-date replica of the other shards' });
    }
    return found;
  }

  #checkpointDatabase(database: number, shards: readonly number[]): Promise<readonly BegunDatabase[]> {
    return this.#findSuppliers(
      database,
      shards,
      async (connection, left) =>
        parseJson(await connection.command('KVD.BACKUP', 'DATABASE', `${database}`, ...left)) as Begun,
    );
  }

  /**
   * Checkpoints the `count` shards of a database at one common point, called a cut. Tells the supplying members to
   * expect the cut, makes the cut through `cutter`, and collects the checkpoints. Throws CliError.
   */
  async #beginAtCut(cutter: Connection, database: number, count: number): Promise<readonly BegunDatabase[]> {
    const cut = [`${database}`, `${randomInt(2 ** 47)}`];
    const suppliers = await this.#findSuppliers(database, missingShards(count, []), async (connection, left) => {
      const shards = parseJson(await connection.command('KVD.BACKUP', 'EXPECT', ...cut, ...left)) as number[];
      return { connection, shards: shards.map((shard) => ({ shard })) };
    });
    await cutter.command('KVD.BACKUP', 'CUT', ...cut);
    return allEnded(
      suppliers.map(async ({ connection, member }) => {
        const begun = parseJson(await connection.command('KVD.BACKUP', 'COLLECT')) as Begun;
        return { ...begun, member, database };
      }),
    );
  }

  async beginAtOneMoment(database: number, count: number): Promise<readonly BegunDatabase[]> {
    if (count === 1) return this.#checkpointDatabase(database, []);
    const beginAll = (): Promise<readonly BegunDatabase[]> =>
      this.#checkpointDatabase(database, missingShards(count, []));
    const { id } = this.cluster.members.find((each) => !this.absent.has(each.id)) as MemberStatus;
    const begun = await this.connections.ask(id, (connection) =>
      withRetries(() =>
        this.#hasCuts ? this.#beginAtCut(connection, database, count) : whileFrozen(connection, database, beginAll),
      ),
    );
    if (!(begun instanceof CliError)) return begun;
    this.#unfrozen.set(database, `its shards could not be copied at one moment (${begun.message})`);
    return this.#options.allowsIncomplete ? beginAll() : [];
  }

  /**
   * Returns the databases and shards that lack a checkpoint. Throws if there are any, unless `allowsIncomplete` is set.
   * `databases` maps each database to its number of shards.
   */
  checkDatabases(
    databases: ReadonlyMap<number, number>,
    checkpoints: readonly Pick<StoredCheckpoint, 'database' | 'shards'>[],
  ): Manifest['absent'] {
    const causesOf = (database: number): string => {
      const causes = new Map(this.absent);
      for (const failure of this.failures) if (failure.database === database) causes.set(failure.member, failure.why);
      return [...causes].map(([member, why]) => `${member}: ${why}`).join('; ');
    };
    const lacking = [...databases].flatMap(([database, count]) => {
      const own = checkpoints.filter((each) => each.database === database);
      const missing = missingShards(
        count,
        own.flatMap(({ shards }) => shards ?? { shard: 0 }),
      );
      const why = this.#unfrozen.get(database);
      if (why !== undefined && missing.length % count === 0)
        return { member: `one moment of consistent database ${database}`, why };
      if (missing.length === 0) return [];
      const member = `${count === 1 ? '' : `${shardNames(missing)} of `}consistent database ${database}`;
      return { member, why: `no voter could be backed up (${causesOf(database)})` };
    });
    if (lacking.length === 0 || this.#options.allowsIncomplete) return lacking;
    throw new CliError(
      'CLI_BACKUP_FAILED',
      `${lacking.map(({ member, why }) => `${member}: ${why}`).join('; ')}. Run it again when "kvctl status" succeeds, or back up the rest with --allow-incomplete`,
    );
  }

  /**
   * Throws if a member has joined since the backup began. Data could have moved to the new member, which has no
   * checkpoint.
   */
  async #checkMembers(): Promise<void> {
    const views = await this.onEach(membersOf);
    const newcomer = views
      .flat()
      .find(({ id, isLost }) => !isLost && !this.cluster.members.some((member) => member.id === id));
    if (newcomer !== undefined)
      throw new CliError('CLI_BACKUP_FAILED', `${newcomer.id} joined while the backup began; run it again`);
  }
}

async function begin(connection: Connection): Promise<Begun> {
  return parseJson(await connection.command('KVD.BACKUP', 'BEGIN')) as Begun;
}
