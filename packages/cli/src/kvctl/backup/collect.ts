/**
 * Takes a backup: a checkpoint of each member, copied into the store. Files that the store has are not copied again, which
 * makes a backup incremental and lets an interrupted one continue.
 *
 * An acknowledged write is on W nodes, so the backup has it if fewer than W nodes are absent. But a hint, or a slot that
 * changes owners, could leave a member before its checkpoint and reach another after that one's. So there are two rounds.
 * What had left a member before its first checkpoint has arrived before any second one. A first checkpoint is kept only if
 * it has such data.
 */
import { randomInt } from 'node:crypto';
import { shown } from '../../byte-text.ts';
import { formatAddress } from '../../address.ts';
import { CliError } from '../../errors.ts';
import type { Connection } from '../connection.ts';
import type { CommandContext } from '../context.ts';
import { MemberConnections, membersOf } from '../member-connections.ts';
import { type MemberStatus, parseJson, textOf } from '../replies.ts';
import { missingShards, shardNames } from '../shards.ts';
import { bytesOf, holdsAll, isValidFile, type Manifest, type StoredCheckpoint, type StoredFile } from './manifest.ts';
import { checkMergeable, type MemberFailure, storeCompact } from './compact.ts';
import { readOrigins } from './clusters.ts';
import { whileFrozen, withRetries } from './one-moment.ts';
import type { Cluster } from './mount/member-checkpoints.ts';
import { StorageError } from './storage/object-storage.ts';
import type { StoreWriter } from './store-writer.ts';
import { allEnded } from './work.ts';
import { type Advance, checkpointProblems, fileProblems } from './verification.ts';

/** A checkpoint waits for a flush, which may wait for compactions. */
const MEMBER_TIMEOUT_MS = 60_000;
/** A checkpoint ends with its connection, and a member or a firewall may close one that is idle. */
const PING_INTERVAL_MS = 2000;

/** The reply of KVD.BACKUP BEGIN. */
interface Begun extends Omit<StoredCheckpoint, 'files'> {
  readonly number: number;
  readonly name: string;
  readonly files: readonly Omit<StoredFile, 'sha256'>[];
  readonly clusterId: string;
  readonly timeMs: number;
  readonly isInTransit: boolean;
  readonly leastCopies: number;
  readonly keys: number;
  /** The consistent databases. Each of their shards is taken from one voter. */
  readonly consistent?: readonly number[];
  readonly hasCuts?: boolean;
  /** By database. */
  readonly shardCounts?: Readonly<Record<number, number>>;
}

interface BegunDatabase extends Begun {
  readonly database: number;
}

interface DatabaseFailure extends MemberFailure {
  readonly database: number;
  /** The member is not asked again. After a mere refusal, it may still supply other shards. */
  readonly isUnreadable?: boolean;
}

export interface CollectOptions {
  /** Finish even if acknowledged writes may be missing. */
  readonly allowsIncomplete: boolean;
  /** Store the merge of the checkpoints instead of their files. */
  readonly isCompact: boolean;
  /** Called once the size of the work is known. */
  readonly track: (totalBytes: number) => Advance;
}

/** Throws CliError, or the error of the storage. */
export async function collectBackup(
  { connection: seed, target }: CommandContext,
  writer: StoreWriter,
  options: CollectOptions,
): Promise<Manifest> {
  const members = (await membersOf(seed)).filter(({ isLost }) => !isLost);
  const cluster = { target: { ...target, timeoutMs: Math.max(target.timeoutMs, MEMBER_TIMEOUT_MS) }, members };
  using connections = await MemberConnections.open(cluster.target, members);
  using _pings = setInterval(() => {
    for (const { id } of members) void connections.ask(id, (connection) => connection.command('PING'));
  }, PING_INTERVAL_MS);
  return await new Collection(connections, cluster, writer, options).run();
}

class Collection {
  readonly #connections: MemberConnections;
  readonly #cluster: Cluster;
  readonly #writer: StoreWriter;
  readonly #options: CollectOptions;
  /** Why each absent member is absent. */
  readonly #absent = new Map<string, string>();
  /** Why members could not supply a consistent database. That does not make them absent. */
  readonly #failures: DatabaseFailure[] = [];
  /** Why a database may have only a part of some transactions. */
  readonly #unfrozen = new Map<number, string>();
  #hasCuts = false;

  constructor(connections: MemberConnections, cluster: Cluster, writer: StoreWriter, options: CollectOptions) {
    this.#connections = connections;
    this.#cluster = cluster;
    this.#writer = writer;
    this.#options = options;
  }

  async run(): Promise<Manifest> {
    const first = await this.#onEach(begin);
    const second = await this.#onEach(begin);
    this.#checkCoverage(second);
    this.#hasCuts = second.every(({ hasCuts }) => hasCuts);
    const { isCompact } = this.#options;
    if (isCompact) checkMergeable(second);
    await this.#checkMembers();
    const databases = new Map(
      second.flatMap(({ consistent = [], shardCounts }) => consistent.map((each) => [each, shardCounts?.[each] ?? 1])),
    );
    const ofDatabases: BegunDatabase[] = [];
    for (const [database, count] of databases) ofDatabases.push(...(await this.#beginAtOneMoment(database, count)));
    const wanted = [...first.filter(({ isInTransit, member }) => isInTransit && !this.#absent.has(member)), ...second];
    const advance = this.#options.track(workBytes(wanted, ofDatabases, isCompact));
    const copied = await (isCompact ? this.#mergeMembers(wanted, advance) : this.#copyMembers(wanted, advance));
    const present = second.filter(({ member }) => !this.#absent.has(member));
    const checkpoints = [...copied];
    for (const [database, begun] of Map.groupBy(ofDatabases, (each) => each.database))
      checkpoints.push(...(await this.#copyDatabase(begun, databases.get(database) as number, advance)));
    const lacking = this.#checkDatabases(databases, checkpoints);
    const isComplete = this.#checkCoverage(present) && lacking.length === 0;
    const timeMs = Math.min(...first.map((begun) => begun.timeMs));
    const { clusterId, keys } = present[0] as Begun;
    const absent = [...this.#absent].map(([member, why]) => ({ member, why })).concat(lacking);
    await using reader = await this.#writer.store.read({ checkpoints, timeMs });
    const incompleteKeys = Array.from(reader.incompleteKeys(), ({ database, key }) => ({ database, key: shown(key) }));
    const manifest = await this.#writer.commit({
      timeMs,
      clusterId,
      keys,
      isComplete,
      absent,
      ...(incompleteKeys.length > 0 && { incompleteKeys }),
      ...(isCompact && { mergedMembers: present.map(({ member }) => member) }),
      checkpoints,
    });
    await this.#onEach((connection) =>
      connection.command('KVD.BACKUP', 'END', ...(holdsAll(manifest) ? ['COMPLETE'] : [])),
    );
    return manifest;
  }

  async #copyMembers(wanted: readonly Begun[], advance: Advance): Promise<readonly StoredCheckpoint[]> {
    const copied = await this.#onEach(async (connection, id) => {
      const own: StoredCheckpoint[] = [];
      for (const begun of wanted) if (begun.member === id) own.push(await this.#copy(connection, begun, advance));
      return own;
    });
    return copied.flat();
  }

  /** Starts again without a member that fails. */
  async #mergeMembers(wanted: readonly Begun[], advance: Advance): Promise<readonly StoredCheckpoint[]> {
    const present = wanted.filter(({ member }) => !this.#absent.has(member));
    this.#checkCoverage(present);
    const merged = await storeCompact(present, { cluster: this.#cluster, writer: this.#writer, advance });
    if ('files' in merged) return [merged];
    this.#absent.set(merged.member, merged.why);
    return this.#mergeMembers(present, () => {});
  }

  /** Runs on all members that are not absent, at once. A member that fails is absent from then on. */
  async #onEach<Result>(work: (connection: Connection, id: string) => Promise<Result>): Promise<Result[]> {
    const ask = async ({ id }: MemberStatus): Promise<readonly Result[]> => {
      const result = await this.#connections.ask(id, (connection) => work(connection, id));
      if (!(result instanceof CliError)) return [result];
      this.#absent.set(id, result.message);
      return [];
    };
    return (await allEnded(this.#cluster.members.filter(({ id }) => !this.#absent.has(id)).map(ask))).flat();
  }

  /** Returns whether the checkpoints hold every acknowledged write. Throws if they do not and must. */
  #checkCoverage(present: readonly Begun[]): boolean {
    const absent = this.#cluster.members.filter(({ id }) => this.#absent.has(id));
    const nodes = new Set(absent.map(({ host, port }) => formatAddress(host, port))).size;
    const copies = Math.min(...present.map(({ leastCopies }) => leastCopies));
    if (present.length > 0 && (nodes < copies || this.#options.allowsIncomplete)) return nodes < copies;
    const why = [...this.#absent].map(([id, reason]) => `${id}: ${reason}`).join('; ');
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
   * Asks the members in a fixed order, so that successive backups share most files. Each supplies all that it has of the
   * remaining shards. `shards` is empty if the database has only one.
   */
  async #findSuppliers<Supply extends { readonly shards?: readonly { readonly shard: number }[] | undefined }>(
    database: number,
    shards: readonly number[],
    ask: (connection: Connection, shards: readonly string[]) => Promise<Supply>,
  ): Promise<readonly (Supply & Pick<BegunDatabase, 'member' | 'database'>)[]> {
    const [found, left] = [[] as (Supply & Pick<BegunDatabase, 'member' | 'database'>)[], new Set(shards)];
    for (const { id } of this.#cluster.members.filter(({ id }) => !this.#absent.has(id))) {
      if (this.#failures.some((each) => each.database === database && each.member === id && each.isUnreadable))
        continue;
      const reply = await this.#connections.ask(id, (connection) => ask(connection, Array.from(left, String)));
      if (reply instanceof CliError) {
        this.#failures.push({ database, member: id, why: reply.message });
        continue;
      }
      const begun = { ...reply, member: id, database };
      found.push(begun);
      for (const { shard } of begun.shards ?? []) left.delete(shard);
      if (left.size === 0) break;
      this.#failures.push({ database, member: id, why: 'it has no up-to-date replica of the other shards' });
    }
    return found;
  }

  #beginDatabase(database: number, shards: readonly number[]): Promise<readonly BegunDatabase[]> {
    return this.#findSuppliers(
      database,
      shards,
      async (connection, left) =>
        parseJson(await connection.command('KVD.BACKUP', 'DATABASE', `${database}`, ...left)) as Begun,
    );
  }

  /** Throws CliError. */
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

  async #beginAtOneMoment(database: number, count: number): Promise<readonly BegunDatabase[]> {
    if (count === 1) return this.#beginDatabase(database, []);
    const beginAll = (): Promise<readonly BegunDatabase[]> => this.#beginDatabase(database, missingShards(count, []));
    const { id } = this.#cluster.members.find((each) => !this.#absent.has(each.id)) as MemberStatus;
    const begun = await this.#connections.ask(id, (connection) =>
      withRetries(() =>
        this.#hasCuts ? this.#beginAtCut(connection, database, count) : whileFrozen(connection, database, beginAll),
      ),
    );
    if (!(begun instanceof CliError)) return begun;
    this.#unfrozen.set(database, `its shards could not be copied at one moment (${begun.message})`);
    return this.#options.allowsIncomplete ? beginAll() : [];
  }

  /** After a failure it starts again with the other voters. */
  async #copyDatabase(
    begun: readonly BegunDatabase[],
    count: number,
    advance: Advance,
  ): Promise<readonly StoredCheckpoint[]> {
    const copied: (StoredCheckpoint | undefined)[] = [];
    // Each compact copy has a cache of its own.
    if (this.#options.isCompact) for (const each of begun) copied.push(await this.#copyReplica(each, advance));
    else copied.push(...(await allEnded(begun.map((each) => this.#copyReplica(each, advance)))));
    if (copied.every((each) => each !== undefined)) return copied;
    // The announced size of the work includes only one attempt.
    return this.#copyDatabase(
      await this.#beginAtOneMoment((begun[0] as BegunDatabase).database, count),
      count,
      () => {},
    );
  }

  async #copyReplica(begun: BegunDatabase, advance: Advance): Promise<StoredCheckpoint | undefined> {
    const { member, database } = begun;
    const copied = await this.#connections.ask<StoredCheckpoint | MemberFailure>(member, (connection) =>
      this.#options.isCompact
        ? storeCompact([begun], { cluster: this.#cluster, writer: this.#writer, advance })
        : this.#copy(connection, begun, advance),
    );
    if ('files' in copied) return copied;
    const why = copied instanceof CliError ? copied.message : copied.why;
    return void this.#failures.push({ database, member, why, isUnreadable: true });
  }

  /** Returns what lacks a checkpoint. `databases` has the number of shards of each. Throws if there must be none. */
  #checkDatabases(
    databases: ReadonlyMap<number, number>,
    checkpoints: readonly StoredCheckpoint[],
  ): Manifest['absent'] {
    const causesOf = (database: number): string => {
      const causes = new Map(this.#absent);
      for (const failure of this.#failures) if (failure.database === database) causes.set(failure.member, failure.why);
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

  /** Data could have moved to a member that was not asked. */
  async #checkMembers(): Promise<void> {
    const views = await this.#onEach(membersOf);
    const newcomer = views
      .flat()
      .find(({ id, isLost }) => !isLost && !this.#cluster.members.some((member) => member.id === id));
    if (newcomer !== undefined)
      throw new CliError('CLI_BACKUP_FAILED', `${newcomer.id} joined while the backup began; run it again`);
  }

  async #copy(
    connection: Connection,
    { member, version, format, database, shards, number, files: listed }: Begun,
    advance: Advance,
  ): Promise<StoredCheckpoint> {
    const files: StoredFile[] = [];
    for (const { name, sizeBytes } of listed) {
      const file = {
        name,
        sizeBytes,
        sha256: textOf(await connection.command('KVD.BACKUP', 'SUM', `${number}`, name)),
      };
      if (!isValidFile(file)) throw new CliError('CLI_BAD_REPLY', 'it named a file that no checkpoint has');
      const stored = await this.#writer.add(file, chunksOf(connection, number, file));
      files.push(stored);
      advance(this.#writer.isKnownGood(stored) ? 2 * sizeBytes : sizeBytes);
    }
    const checkpoint = { member, version, format, database, shards, files };
    const [problem] = await checkpointProblems(this.#writer.store, checkpoint, advance, (file) =>
      this.#writer.isKnownGood(file),
    );
    if (problem === undefined)
      return database === undefined
        ? { ...checkpoint, origins: await readOrigins(this.#writer.store, [checkpoint]) }
        : checkpoint;
    // The fault may be in the store and not on the member.
    const unchecked = { ...checkpoint, files: files.filter((file) => !this.#writer.isKnownGood(file)) };
    const [inStore] = await fileProblems(this.#writer.store, { checkpoints: [unchecked] }, () => {});
    if (inStore !== undefined)
      throw new StorageError('STORAGE_CORRUPTION', `${inStore}; run it again, which stores the file anew`);
    throw new CliError('CLI_BACKUP_FAILED', problem);
  }
}

/** Files are copied and then checked. The size of a merge is not known before, so three replicas are assumed. */
function workBytes(ofMembers: readonly Begun[], ofDatabases: readonly Begun[], isCompact: boolean): number {
  const sizeOf = (begun: readonly Begun[]): number => bytesOf(begun.flatMap(({ files }) => files));
  if (isCompact) return sizeOf(ofMembers) / Math.min(3, ofMembers.length) + sizeOf(ofDatabases);
  return 2 * sizeOf([...ofMembers, ...ofDatabases]);
}

async function begin(connection: Connection): Promise<Begun> {
  return parseJson(await connection.command('KVD.BACKUP', 'BEGIN')) as Begun;
}

async function* chunksOf(
  connection: Connection,
  checkpoint: number,
  { name, sizeBytes }: StoredFile,
): AsyncGenerator<Buffer> {
  for (let offset = 0; offset < sizeBytes; ) {
    const chunk = await connection.command('KVD.BACKUP', 'READ', `${checkpoint}`, name, `${offset}`);
    if (!Buffer.isBuffer(chunk) || chunk.length === 0)
      throw new CliError('CLI_BAD_REPLY', `${name} ended after ${offset} of ${sizeBytes} bytes`);
    offset += chunk.length;
    yield chunk;
  }
}
