/** `kvctl export`: the keys of a cluster or a backup as Redis commands, as lines of JSON, or as an RDB file. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import {
  chunksOf,
  isCollectionType,
  mayChangeAsText,
  NotInTarget,
  type RdbTarget,
  RdbWriter,
} from '@kvd/node/internal';
import type { RdbLibrary } from '@kvd/node/rdb';
import { shown } from '../../../byte-text.ts';
import { CliError } from '../../../errors.ts';
import { EXIT_CODES } from '../../../exit-codes.ts';
import { printable } from '../../../output.ts';
import type { Terminal } from '../../../terminal.ts';
import { ALL_DATABASES, ClusterClient } from '../cluster-client.ts';
import { Job } from '../job.ts';
import {
  batchesOf,
  DELETED_SIBLING,
  hasSiblings,
  idOf,
  type KeyData,
  type KeyName,
  siblingsOf,
  withoutSiblings,
} from '../key-data.ts';
import { listLibraries } from '../libraries.ts';
import { readKey, type StoredKey, scanCluster } from '../reading/cluster-reader.ts';
import { findConflicts, readSiblings } from '../reading/sibling-reader.ts';
import { SEVERAL_TYPES, UnfitSiblings } from '../unfit-siblings.ts';
import { findMarker, incompleteKeyLine, isMarker } from '../writing/loading-marker.ts';
import { writeExport } from './output.ts';
import { keysOf, type Snapshot, type SnapshotOptions, withSnapshot } from './snapshots.ts';
import { asJsonLines, asResp, type KeyToExport } from './text-formats.ts';

export interface ExportOptions extends SnapshotOptions {
  readonly format: 'resp' | 'ndjson' | RdbTarget;
  /** Undefined: standard output. */
  readonly output: string | undefined;
  readonly json: boolean;
}

/** Keys whose first pages are read side by side. */
const READ_AHEAD_KEYS = 64;

export async function runExport(options: ExportOptions, terminal: Terminal): Promise<number> {
  const run = new Export(options, terminal);
  let hasSnapshot = false;
  try {
    return await withSnapshot(options, (snapshot) => {
      hasSnapshot = true;
      return run.fromSnapshot(snapshot);
    });
  } catch (error) {
    const canScan = options.backup === undefined && typeof options.format === 'string';
    if (hasSnapshot || !canScan || !(error instanceof CliError)) throw error;
    const client = await ClusterClient.open(options.target);
    return run.fromScan(client, error.message).finally(() => client.close());
  }
}

class Export {
  readonly #options: ExportOptions;
  readonly #terminal: Terminal;
  /** Function libraries belong only to an export of everything. */
  readonly #isWhole: boolean;
  /** The keys whose markers the scan has met. */
  readonly #marked = new Set<string>();
  readonly #partial = new Set<string>();
  readonly #mixed = new UnfitSiblings(SEVERAL_TYPES);
  #exported = 0;
  #withSiblings = 0;

  constructor(options: ExportOptions, terminal: Terminal) {
    this.#options = options;
    this.#terminal = terminal;
    this.#isWhole = options.database === undefined && (options.pattern ?? '*') === '*';
  }

  /** Reads the cluster with ordinary commands, which need no administrative rights and only one reachable node. */
  async fromScan(client: ClusterClient, whyNoSnapshot: string): Promise<number> {
    this.#warn(
      `the keys are read one by one, so stop clients that rename keys or move elements between them. A snapshot is not available: ${whyNoSnapshot}`,
    );
    const { database } = this.#options;
    const databases = database === undefined ? ALL_DATABASES : [database];
    const libraries = this.#isWhole ? await listLibraries(client) : [];
    const total = this.#terminal.isWatched ? await client.keyCount(databases) : 0;
    return this.#write(total, (job) => this.#asText(this.#counted(this.#scan(client, databases), job), libraries));
  }

  async fromSnapshot(snapshot: Snapshot): Promise<number> {
    const { format } = this.#options;
    const libraries = this.#isWhole ? snapshot.reader.libraries() : [];
    if (!snapshot.isComplete) this.#warn('members are absent, so keys may be missing');
    const exitCode = await this.#write(snapshot.keys, (job) => {
      const keys = this.#counted(
        keysOf(snapshot, this.#options, (name) => this.#notePartial(name), this.#mixed),
        job,
      );
      return typeof format === 'object'
        ? asRdb(this.#withDoublesChecked(untilSiblings(keys), format), libraries, format)
        : this.#asText(this.#inPages(keys), libraries);
    });
    return snapshot.isComplete ? exitCode : EXIT_CODES.failed;
  }

  async #write(total: number, chunksOfJob: (job: Job) => AsyncIterable<Buffer>): Promise<number> {
    const job = new Job(this.#terminal, 'the export is incomplete');
    job.begin(total, 'keys exported');
    const chunks = this.#checked(chunksOfJob(job), job);
    const isWritten = await writeExport(chunks, this.#options.output, this.#terminal).finally(() => job.end());
    return isWritten ? this.#report() : EXIT_CODES.failed;
  }

  /** Throws CliError after Ctrl-C, and before a mistyped pattern replaces the output file with an empty one. */
  async *#checked(chunks: AsyncIterable<Buffer>, job: Job): AsyncGenerator<Buffer> {
    for await (const chunk of chunks) {
      job.advance(0);
      yield chunk;
    }
    const [{ output }, mismatch] = [this.#options, this.#mismatch];
    if (output !== undefined && mismatch !== undefined)
      throw new CliError('CLI_COMMAND_FAILED', `${output} was not written: ${mismatch}`);
  }

  /** The message for a pattern that has matched no key. */
  get #mismatch(): string | undefined {
    const { pattern = '*' } = this.#options;
    const isUnmatched = this.#exported === 0 && pattern !== '*';
    return isUnmatched ? printable(`no key matches '${pattern}'; a prefix needs * at its end`) : undefined;
  }

  async *#counted<Key>(keys: AsyncIterable<Key>, job: Job): AsyncGenerator<Key> {
    for await (const key of keys) {
      yield key;
      this.#exported++;
      job.advance(1);
    }
    this.#mixed.check('an export', 'The export has stopped');
  }

  /** Warns of the first document whose doubles the target may not load exactly. */
  async *#withDoublesChecked(keys: AsyncIterable<KeyData>, target: RdbTarget): AsyncGenerator<KeyData> {
    let mustCheck = target.hasJson && target.doubles === 'inexact-text';
    for await (const data of keys) {
      if (mustCheck && data.type === 'json' && [...data.elements()].some(({ value }) => mayChangeAsText(value))) {
        mustCheck = false;
        this.#warn(
          `this Redis may change the last digit of long numbers in JSON documents, such as in key ${shown(data.key)} of database ${data.database}; a file for --target redis-8.8 loads exactly`,
        );
      }
      yield data;
    }
  }

  async *#inPages(keys: AsyncIterable<KeyData>): AsyncGenerator<KeyToExport> {
    for await (const data of keys) yield this.#paged(data);
  }

  #paged(data: KeyData): KeyToExport {
    if (!hasSiblings(data)) return inPages(data);
    this.#withSiblings++;
    const shown = withoutSiblings(data);
    const isHidden = shown.expiresAtMs === DELETED_SIBLING.expiresAtMs;
    return {
      ...inPages(isHidden ? { ...shown, expiresAtMs: undefined, elements: () => [] } : shown),
      siblings: siblingsOf(data),
    };
  }

  async *#scan(client: ClusterClient, databases: readonly number[]): AsyncGenerator<KeyToExport> {
    const { pattern, dropsSiblings } = this.#options;
    const conflicts = dropsSiblings ? new Map<string, KeyName>() : await findConflicts(client, databases, pattern);
    const readConflict = async (name: KeyName): Promise<KeyToExport | undefined> => {
      const data = await readSiblings(client, name, this.#mixed);
      return data === undefined ? this.#read(client, name) : this.#paged(data);
    };
    yield* readAhead([...conflicts.values()], readConflict);
    for await (const page of scanCluster(client, databases, pattern)) {
      const others = conflicts.size === 0 ? page : page.filter((name) => !conflicts.has(idOf(name)));
      yield* readAhead(others, (name) => this.#read(client, name));
    }
  }

  async #read(client: ClusterClient, name: KeyName): Promise<StoredKey | undefined> {
    const stored = await readKey(client, name);
    if (stored !== undefined && isMarker(name.key)) {
      for await (const page of stored.pages())
        for (const { value: key } of page) {
          // The marked key may be deleted, or may not exist yet.
          this.#marked.add(idOf({ ...name, key }));
          if (await client.command(name.database, ['EXISTS', key])) this.#notePartial({ ...name, key });
        }
      return undefined;
    }
    const isMarked = isCollectionType(stored?.type)
      ? await client.read(name.database, (channel) => findMarker(channel, name.key))
      : stored !== undefined && this.#marked.has(idOf(name));
    if (isMarked) this.#notePartial(name);
    return stored;
  }

  /** `libraries` may say why the cluster does not list them. */
  async *#asText(keys: AsyncIterable<KeyToExport>, libraries: readonly RdbLibrary[] | string): AsyncGenerator<Buffer> {
    const isResp = this.#options.format === 'resp';
    if (typeof libraries === 'string') this.#warn(`function libraries are left out: ${libraries}`);
    const listed = typeof libraries === 'string' ? [] : libraries;
    yield* (isResp ? asResp : asJsonLines)(keys, listed);
    if (!isResp && this.#exported === 0 && listed.length > 0)
      throw new CliError(
        'CLI_COMMAND_FAILED',
        'NDJSON cannot hold function libraries without a key; use --format resp',
      );
  }

  #notePartial(name: KeyName): void {
    if (!this.#options.json && !this.#partial.has(idOf(name))) this.#terminal.err(incompleteKeyLine(name));
    this.#partial.add(idOf(name));
  }

  #warn(warning: string): void {
    this.#terminal.err(this.#options.json ? JSON.stringify({ warning }) : printable(`warning: ${warning}`));
  }

  #report(): number {
    const [{ json }, exported, incomplete] = [this.#options, this.#exported, this.#partial.size];
    const mismatch = this.#mismatch;
    if (this.#withSiblings > 0 && this.#options.format === 'resp')
      this.#warn(
        `${this.#withSiblings} of the keys have siblings, which only kvd's always-writable databases can load; for Redis, resolve them or add --drop-siblings`,
      );
    if (mismatch !== undefined && !json) this.#terminal.err(mismatch);
    this.#terminal.err(
      json ? JSON.stringify({ exported, ...(incomplete > 0 && { incomplete }) }) : `exported ${exported} keys`,
    );
    return incomplete === 0 && mismatch === undefined ? EXIT_CODES.ok : EXIT_CODES.failed;
  }
}

async function* readAhead(
  names: readonly KeyName[],
  read: (name: KeyName) => Promise<KeyToExport | undefined>,
): AsyncGenerator<KeyToExport> {
  for (const batch of batchesOf(names, READ_AHEAD_KEYS))
    yield* (await Promise.all(batch.map(read))).filter((stored) => stored !== undefined);
}

/** Yields nothing after the first key with siblings. It reads on to name them all, and then throws CliError. */
async function* untilSiblings(keys: AsyncIterable<KeyData>): AsyncGenerator<KeyData> {
  const unfit = new UnfitSiblings();
  for await (const data of keys) {
    if (hasSiblings(data)) unfit.add(data);
    else if (unfit.count === 0) yield data;
  }
  unfit.check('an RDB file', 'The export has stopped');
}

function inPages(data: KeyData): StoredKey {
  const { database, key, type, expiresAtMs } = data;
  return { database, key, type, expiresAtMs, pages: () => pagesOf(data) };
}

async function* pagesOf(data: KeyData): ReturnType<StoredKey['pages']> {
  let count = 0;
  for (const page of chunksOf(data.elements())) {
    // Ctrl-C and the pings that keep the checkpoints need turns, and writes to standard output may be synchronous.
    if (count++ > 0) await nextTurn();
    yield page;
  }
}

async function* asRdb(
  keys: AsyncIterable<KeyData>,
  libraries: readonly RdbLibrary[],
  target: RdbTarget,
): AsyncGenerator<Buffer> {
  const writer = new RdbWriter(
    target,
    libraries.map(({ code }) => code),
  );
  for await (const data of keys) {
    try {
      for (const chunk of writer.add(data)) {
        yield chunk;
        // Ctrl-C needs a turn, and writes to standard output may be synchronous.
        await nextTurn();
      }
    } catch (cause) {
      if (!(cause instanceof NotInTarget)) throw cause;
      throw new CliError(
        'CLI_NOT_AVAILABLE',
        `the export has stopped: key ${shown(data.key)} of database ${data.database} ${cause.message}`,
        { cause },
      );
    }
  }
  yield writer.finish();
}
