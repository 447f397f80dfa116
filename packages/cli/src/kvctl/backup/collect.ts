import { textOfPosition } from '@kvd/node/internal';
import { shown } from '../../byte-text.ts';
import { CliError } from '../../errors.ts';
import type { Connection } from '../connection.ts';
import type { CommandContext } from '../context.ts';
import { textOf } from '../replies.ts';
import { bytesOf, holdsAll, isValidFile, type Manifest, type StoredCheckpoint, type StoredFile } from './manifest.ts';
import { checkMergeable, type MemberFailure, storeCompact } from './compact.ts';
import { type Begun, type BegunDatabase, ClusterCheckpoints } from './cluster-checkpoints.ts';
import { readOrigins } from './clusters.ts';
import { StorageError } from './storage/object-storage.ts';
import type { StoreWriter } from './store-writer.ts';
import { allEnded } from './work.ts';
import { type Advance, checkpointProblems, fileProblems } from './verification.ts';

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
  context: CommandContext,
  writer: StoreWriter,
  options: CollectOptions,
): Promise<Manifest> {
  using source = await ClusterCheckpoints.open(context, options);
  return await new Collection(source, writer, options).run();
}

class Collection {
  readonly #source: ClusterCheckpoints;
  readonly #writer: StoreWriter;
  readonly #options: CollectOptions;

  constructor(source: ClusterCheckpoints, writer: StoreWriter, options: CollectOptions) {
    this.#source = source;
    this.#writer = writer;
    this.#options = options;
  }

  async run(): Promise<Manifest> {
    const { isCompact } = this.#options;
    // A database that is being filled has only a part of data that exists elsewhere, so the backup is complete without it.
    const all = await this.#source.begin((_, isLoading) => !isLoading);
    const { ofMembers: wanted, latest, ofDatabases, databases, omitted, timeMs } = all;
    if (isCompact) checkMergeable(latest);
    const advance = this.#options.track(workBytes(wanted, ofDatabases, isCompact));
    const copied = await (isCompact ? this.#mergeMembers(wanted, advance) : this.#copyMembers(wanted, advance));
    const present = latest.filter(({ member }) => !this.#source.absent.has(member));
    const checkpoints = [...copied];
    for (const [database, begun] of Map.groupBy(ofDatabases, (each) => each.database))
      checkpoints.push(...(await this.#copyDatabase(begun, databases.get(database) as number, advance)));
    const lacking = this.#source.checkDatabases(databases, checkpoints);
    const isComplete = this.#source.checkCoverage(present) && lacking.length === 0;
    const { clusterId, keys } = present[0] as Begun;
    const absent = [...this.#source.absent].map(([member, why]) => ({ member, why })).concat(lacking);
    await using reader = await this.#writer.store.read({ checkpoints, timeMs });
    const incompleteKeys = Array.from(reader.incompleteKeys(), ({ database, key }) => ({ database, key: shown(key) }));
    const cuts = [...databases.keys()].flatMap((database) => {
      const cut = reader.cutOf(database);
      return cut ? { database, position: textOfPosition(cut.position), timeMs: Math.max(timeMs, cut.timeMs) } : [];
    });
    const manifest = await this.#writer.commit({
      timeMs,
      clusterId,
      keys,
      isComplete,
      absent,
      ...(incompleteKeys.length > 0 && { incompleteKeys }),
      ...(omitted.length > 0 && { loadingDatabases: omitted }),
      ...(cuts.length > 0 && { cuts }),
      ...(isCompact && { mergedMembers: present.map(({ member }) => member) }),
      checkpoints,
    });
    await this.#source.onEach((connection) =>
      connection.command('KVD.BACKUP', 'END', ...(holdsAll(manifest) ? ['COMPLETE'] : [])),
    );
    return manifest;
  }

  async #copyMembers(wanted: readonly Begun[], advance: Advance): Promise<readonly StoredCheckpoint[]> {
    const copied = await this.#source.onEach(async (connection, id) => {
      const own: StoredCheckpoint[] = [];
      for (const begun of wanted) if (begun.member === id) own.push(await this.#copy(connection, begun, advance));
      return own;
    });
    return copied.flat();
  }

  /** Starts again without a member that fails. */
  async #mergeMembers(wanted: readonly Begun[], advance: Advance): Promise<readonly StoredCheckpoint[]> {
    const present = wanted.filter(({ member }) => !this.#source.absent.has(member));
    this.#source.checkCoverage(present);
    const merged = await storeCompact(present, { cluster: this.#source.cluster, writer: this.#writer, advance });
    if ('files' in merged) return [merged];
    this.#source.absent.set(merged.member, merged.why);
    return this.#mergeMembers(present, () => {});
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
      await this.#source.beginAtOneMoment((begun[0] as BegunDatabase).database, count),
      count,
      () => {},
    );
  }

  async #copyReplica(begun: BegunDatabase, advance: Advance): Promise<StoredCheckpoint | undefined> {
    const { member, database } = begun;
    const copied = await this.#source.connections.ask<StoredCheckpoint | MemberFailure>(member, (connection) =>
      this.#options.isCompact
        ? storeCompact([begun], { cluster: this.#source.cluster, writer: this.#writer, advance })
        : this.#copy(connection, begun, advance),
    );
    if ('files' in copied) return copied;
    const why = copied instanceof CliError ? copied.message : copied.why;
    return void this.#source.failures.push({ database, member, why, isUnreadable: true });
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

async function* chunksOf(
  connection: Connection,
  checkpoint: number,
  { name, sizeBytes }: StoredFile,
): AsyncGenerator<Buffer> {
  for (let offset = 0; offset < sizeBytes;) {
    const chunk = await connection.command('KVD.BACKUP', 'READ', `${checkpoint}`, name, `${offset}`);
    if (!Buffer.isBuffer(chunk) || chunk.length === 0)
      throw new CliError('CLI_BAD_REPLY', `${name} ended after ${offset} of ${sizeBytes} bytes`);
    offset += chunk.length;
    yield chunk;
  }
}
