/**
 * Keeps a kvd cluster equal to a Redis that is being written.
 *
 *   links ──► backlog ──► round: for each changed key, replay its commands, or copy it from the source
 *
 * The links are always read, so the source never has to buffer for us. A round takes the whole backlog and finishes
 * before the next begins, which keeps the order of each key. A copy may be ahead of the stream, so it carries its
 * replication offset, and the commands that it already includes are dropped from the next round.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { NodeError } from '@kvd/node/rdb';
import { CliError } from '../../../../errors.ts';
import { ErrorReply } from '../../../wire.ts';
import { ALL_DATABASES, type ClusterClient, DATABASES } from '../../cluster-client.ts';
import { scanCluster } from '../../reading/cluster-reader.ts';
import { idOf, type KeyName, type KeyProblem, PROBLEMS_NAMED_MAX } from '../../key-data.ts';
import { writeKey } from '../../writing/key-writer.ts';
import type { Layouts } from '../../layouts.ts';
import type { LoadReport } from '../../writing/loader.ts';
import { FileSource } from '../files/file-source.ts';
import { ImportFile } from '../files/import-file.ts';
import { checkRdbFile, streamDatabaseOf } from '../files/rdb-files.ts';
import type { RedisNode } from '../redis/redis-servers.ts';
import type { RedisSource } from '../redis/redis-source.ts';
import type { KeyCopy } from '../redis/source-key-reader.ts';
import { TaskWindow } from '../../task-window.ts';
import { Backlog, type Change } from './backlog.ts';
import { effectsOf, lowerCase } from './effects.ts';
import { replay } from './replay.ts';
import { ReplicaLink } from './replica-link.ts';

export interface FollowCounts {
  /** Write commands in the stream. */
  readonly received: number;
  readonly replayed: number;
  /** Keys that were copied again, or deleted. */
  readonly copied: number;
  readonly resumptions: number;
}

export interface FollowTarget {
  readonly client: ClusterClient;
  readonly layouts: Layouts;
}

const POLL_MS = 5;
/** The source also sends these when keys and fields expire, so they are no sign of a client. */
const DELETES = new Set(['del', 'unlink', 'hdel']);
const MAY_EXPIRE_FIELDS = /^(?:hp?expire|hsetex|hgetex|restore)/;

export class Follower {
  /** The keys that the source has now, and kvd cannot hold. */
  readonly failures = new Map<string, KeyProblem>();
  /** Failures beyond PROBLEMS_NAMED_MAX. A key may count several times. */
  unnamedFailures = 0;
  /** Up to PROBLEMS_NAMED_MAX of the documents that kvd holds with a rounded number. */
  readonly rounded = new Map<string, KeyProblem>();
  /** Collections that may regain elements from an interrupted write when a failed node returns. */
  readonly uncertain = new Map<string, KeyName>();
  /** Commands in the stream that only a client can have caused. */
  clientWrites = 0;
  /** The FUNCTION commands in the stream. */
  libraryChanges = 0;
  readonly #source: RedisSource;
  readonly #client: ClusterClient;
  readonly #layouts: Layouts;
  readonly #links: readonly ReplicaLink[];
  readonly #files: ImportFile[] = [];
  readonly #failure = new AbortController();
  readonly #signal: AbortSignal;
  readonly #counts = { received: 0, replayed: 0, copied: 0 };
  #backlog = new Backlog();
  /** What the current round applies. */
  #round: Backlog | undefined;
  #hasFieldExpiry = false;

  constructor(source: RedisSource, { client, layouts }: FollowTarget, signal: AbortSignal) {
    this.#layouts = layouts;
    this.#source = source;
    this.#client = client;
    this.#links = source.servers.primaries.map((node) => new ReplicaLink(node));
    this.#signal = AbortSignal.any([signal, this.#failure.signal]);
    this.#signal.addEventListener('abort', () => this.#closeLinks());
  }

  get counts(): FollowCounts {
    return { ...this.#counts, resumptions: this.#links.reduce((sum, link) => sum + link.resumptions, 0) };
  }

  /** The age of the oldest change that is not in kvd yet, and the number of keys that wait. */
  get lag(): { readonly lagMs: number; readonly keys: number } {
    const sinceMs = this.#round?.sinceMs ?? this.#backlog.sinceMs ?? Date.now();
    return { lagMs: Date.now() - sinceMs, keys: (this.#round?.changes.size ?? 0) + this.#backlog.changes.size };
  }

  /** Throws CliError if a link has failed, or after Ctrl-C. */
  check(): void {
    this.#signal.throwIfAborted();
  }

  /**
   * Fetches the snapshots, and starts to record the streams. The caller loads the snapshots before the first round.
   * Resolves with undefined if one has an encoding that kvd does not know; the caller must then call `copyAll`.
   */
  async start(): Promise<FileSource | undefined> {
    const starting = this.#links.map(async (link) => {
      const file = ImportFile.temporary(`the snapshot of ${link.node.address}`);
      this.#files.push(file);
      await link.receiveSnapshot(file);
      link.follow(this.#recorder(link, streamDatabaseOf(file))).catch((error: unknown) => this.#failure.abort(error));
      return checkRdbFile(file, this.#signal).catch((error: Error) =>
        error.cause instanceof NodeError ? undefined : Promise.reject(error),
      );
    });
    const summaries = await Promise.all(starting).catch((error: unknown) => {
      this.#failure.abort(error);
      throw this.#signal.reason;
    });
    this.#hasFieldExpiry ||= summaries.some((summary) => summary?.hasFieldExpiry !== false);
    if (summaries.every((summary) => summary !== undefined)) return new FileSource(summaries);
    for (const file of this.#files) file.close();
    return undefined;
  }

  /** Copies every key from the running source, in place of the snapshots. */
  async copyAll(onKeys: (count: number) => void): Promise<LoadReport> {
    for await (const names of this.#source.scan()) {
      await this.copy(names);
      onKeys(names.length);
    }
    const written = this.#counts.copied - this.failures.size - this.unnamedFailures;
    this.#counts.copied = 0;
    return { written, kept: 0, expired: 0, failed: this.unnamedFailures, failures: [], uncertain: [] };
  }

  /** Takes over the problems of the snapshots' keys, which later writes may resolve. */
  loaded({ failed, failures, uncertain, rounded = [] }: LoadReport): void {
    for (const document of rounded) this.rounded.set(idOf(document), document);
    for (const failure of failures) this.failures.set(idOf(failure), failure);
    this.unnamedFailures = failed - failures.length;
    for (const name of uncertain) this.uncertain.set(idOf(name), name);
  }

  /** Applies all that has been received, or waits a moment if that is nothing. */
  async runRound(): Promise<void> {
    this.check();
    const round = this.#backlog;
    const offsets = this.#links.map((link) => link.offset);
    [this.#round, this.#backlog] = [round, new Backlog()];
    if (round.sinceMs === undefined) await sleep(POLL_MS);
    const changes = [...round.changes.values()];
    for (const database of new Set(changes.map((change) => change.database))) await this.#layouts.apply(database);
    const notReplayed = await this.#replay(changes.filter(({ copyAt }) => copyAt === undefined));
    await this.copy([...changes.filter(({ copyAt }) => copyAt !== undefined), ...notReplayed]);
    if (round.hasSweep) await this.#sweep((database) => round.isSwept(database));
    for (const [i, link] of this.#links.entries()) link.appliedOffset = offsets[i] as number;
    this.#round = undefined;
  }

  /** Applies all that the source has written until now. */
  async drain(): Promise<void> {
    for (const node of await this.#source.servers.findPrimaries()) {
      await this.#receiveUpTo(node, await this.#source.offsetOf(node));
    }
    await this.runRound();
  }

  /** Copies the uncertain keys once more. With all members back, that replaces whatever they have brought along. */
  async settleUncertain(): Promise<void> {
    const names = [...this.uncertain.values()];
    this.uncertain.clear();
    await this.copy(names);
  }

  close(): void {
    this.#closeLinks();
    for (const file of this.#files) file.close();
  }

  #closeLinks(): void {
    for (const link of this.#links) link.close();
  }

  #recorder(link: ReplicaLink, firstDatabase: number): (args: readonly Buffer[]) => void {
    let database = firstDatabase;
    return (args) => {
      const command = lowerCase(args[0]);
      if (command === 'select') database = Number(args[1]);
      if (command === 'function') this.libraryChanges++;
      const effects = effectsOf(args, database, this.#source.commands);
      if (effects.length === 0) return;
      this.#counts.received++;
      if (!DELETES.has(command)) this.clientWrites++;
      this.#hasFieldExpiry ||= MAY_EXPIRE_FIELDS.test(command);
      for (const effect of effects) this.#backlog.record(effect, link);
    };
  }

  /** Returns the keys that must be copied after all. */
  async #replay(changes: readonly Change[]): Promise<KeyName[]> {
    const window = new TaskWindow();
    const failed: KeyName[] = [];
    for (const change of changes) {
      this.check();
      // A key whose copy has failed still has an older value, to which the commands do not apply.
      if (this.failures.has(idOf(change))) {
        failed.push(change);
        continue;
      }
      await window.add(async () => {
        const commands = change.commands.map(({ command }) => command);
        const outcome = await replay(this.#client, change, commands, { hasFieldExpiry: this.#hasFieldExpiry });
        if (outcome === 'uncertain') this.#noteUncertain(change);
        if (outcome === 'done') this.#counts.replayed += commands.length;
        else failed.push(change);
      });
    }
    await window.drain();
    return failed;
  }

  /** Makes the keys equal to the source's. No round may run meanwhile. */
  async copy(names: readonly KeyName[]): Promise<void> {
    const copies: Omit<KeyCopy, 'found'>[] = [];
    const visit = async ({ found, ...copy }: KeyCopy): Promise<void> => {
      this.check();
      await this.#write(copy, found);
      copies.push(copy);
      this.#counts.copied++;
    };
    const distinct = [...new Map(names.map((name) => [idOf(name), name])).values()];
    await this.#source.copy([distinct], visit, { withOffsets: true });
    for (const { at, ...name } of copies) {
      if (at === undefined) continue;
      await this.#receiveUpTo(at.node, at.offset);
      this.#backlog.copied(name, at);
    }
  }

  async #write({ database, key }: KeyName, found: KeyCopy['found']): Promise<void> {
    const name = { database, key };
    const onUncertain = () => this.#noteUncertain(name);
    const isData = found !== undefined && !('reason' in found);
    await this.#layouts.apply(database);
    const outcome = isData ? await writeKey(this.#client, found, { existing: 'replace', onUncertain }) : found;
    this.failures.delete(idOf(name));
    this.rounded.delete(idOf(name));
    if (outcome === 'written') {
      const reason = isData ? found.rounding : undefined;
      if (reason !== undefined && this.rounded.size < PROBLEMS_NAMED_MAX)
        this.rounded.set(idOf(name), { database, key: Buffer.from(key), reason });
      return;
    }
    if (typeof outcome === 'object') {
      if (this.failures.size >= PROBLEMS_NAMED_MAX) this.unnamedFailures++;
      else this.failures.set(idOf(name), { database, key: Buffer.from(key), reason: outcome.reason });
      return;
    }
    if (database >= DATABASES) return;
    // The source no longer has the key. kvd refuses even DEL for a key that it could never store.
    await this.#client.command(database, ['DEL', key]).catch((error: Error) => {
      if (!(error.cause instanceof ErrorReply && / exceeds /.test(error.message))) throw error;
    });
  }

  /**
   * Copies every key that either side has. FLUSHDB is not passed on: kvd refuses it while a member is down, and in a
   * Redis cluster it empties only one node.
   */
  async #sweep(isSwept: (database: number) => boolean): Promise<void> {
    for await (const names of scanCluster(this.#client, ALL_DATABASES.filter(isSwept))) {
      await this.copy(await this.#source.lacking(names));
    }
    await this.copy([...this.failures.values()].filter(({ database }) => isSwept(database)));
    for await (const names of this.#source.scan(isSwept)) await this.copy(names);
  }

  #noteUncertain({ database, key }: KeyName): void {
    this.uncertain.set(idOf({ database, key }), { database, key });
  }

  async #receiveUpTo(node: RedisNode, offset: number): Promise<void> {
    const link = this.#links.find((each) => each.node === node);
    if (link === undefined) {
      const problem = `${node.address} has become a primary of the source cluster, and its writes are not followed`;
      throw new CliError('CLI_SOURCE_FAILED', `${problem}; empty kvd and import again`);
    }
    while (link.offset < offset) {
      this.check();
      await sleep(POLL_MS);
    }
  }
}
