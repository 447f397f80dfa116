/** `kvctl import`: the order of its phases, for files, a running Redis, and a Redis that is followed. */
import { shown } from '../../../byte-text.ts';
import { CliError } from '../../../errors.ts';
import { printable } from '../../../output.ts';
import type { Terminal } from '../../../terminal.ts';
import type { ConnectionTarget } from '../../connection.ts';
import { ALL_DATABASES, ClusterClient, DATABASES } from '../cluster-client.ts';
import { cutOver } from './follow/cut-over.ts';
import { Follower } from './follow/follower.ts';
import { type ImportReport, printReport } from './import-report.ts';
import { Job } from '../job.ts';
import type { KeyData, KeyName } from '../key-data.ts';
import { type Layout, Layouts } from '../layouts.ts';
import { type ExistingAction, LibraryImport } from '../libraries.ts';
import type { LoadReport } from '../writing/loader.ts';
import { loadUnsorted } from '../writing/unsorted-load.ts';
import { IN_CONSISTENT_DATABASE, UnfitSiblings } from '../unfit-siblings.ts';
import type { CsvOptions } from './files/csv-files.ts';
import { FileSource } from './files/file-source.ts';
import { RedisSource } from './redis/redis-source.ts';
import { brokenLinkOf, expectHeartbeat, writeMarkOf } from './redis/source-watch.ts';
import type { Source, SurveyedKey } from '../source.ts';
import { differenceOf, type Verification, verify } from './verify.ts';

export interface ImportOptions {
  readonly target: ConnectionTarget;
  /** A server, or the paths of RDB files, exports and CSV files. `-` is standard input. */
  readonly from: ConnectionTarget | readonly string[];
  readonly mode: 'copy' | 'follow' | 'verify-only';
  readonly existing: ExistingAction;
  /** Accepts an export whose start or end is missing. */
  readonly allowsIncomplete: boolean;
  /** Imports only the value that GET returned of a key with siblings. */
  readonly dropsSiblings: boolean;
  readonly csv: CsvOptions | undefined;
  /** For each database that gets keys. Undefined: they keep theirs. */
  readonly layout: Layout | undefined;
  readonly shards?: number | undefined;
  readonly isDryRun: boolean;
  readonly shouldVerify: boolean;
  readonly json: boolean;
}

const STATUS_INTERVAL_MS = 2000;
const WRITTEN = 'the source was written or restarted during the import, and kvd may lack writes; use --follow';
const DIFFERENT =
  'kvd has keys with other contents than the source has, and they were kept; --existing replace overwrites them, and --existing keep accepts them';

export async function runImport(options: ImportOptions, terminal: Terminal): Promise<number> {
  const { from, target, mode } = options;
  const job = new Job(terminal, mode === 'verify-only' ? 'the comparison is incomplete' : 'the import is incomplete');
  let source: Source | undefined;
  let client: ClusterClient | undefined;
  let report: ImportReport;
  try {
    source =
      'host' in from
        ? await RedisSource.open(from)
        : await FileSource.open(from, { ...options, signal: job.signal, terminal });
    client = await ClusterClient.open(target);
    report = await new Import(options, { client, job, terminal }).run(source);
  } finally {
    job.end();
    client?.close();
    source?.close();
  }
  return printReport(report, { json: options.json, terminal });
}

interface ImportDependencies {
  readonly client: ClusterClient;
  readonly job: Job;
  readonly terminal: Terminal;
}

class Import {
  readonly #deps: ImportDependencies;
  readonly #options: ImportOptions;
  readonly #layouts: Layouts;
  readonly #libraries: LibraryImport;
  readonly #warnings = new Set<string>();

  constructor(options: ImportOptions, dependencies: ImportDependencies) {
    this.#deps = dependencies;
    this.#options = options;
    this.#layouts = new Layouts(dependencies.client, options.layout, options.shards);
    this.#libraries = new LibraryImport(dependencies.client, options);
  }

  async run(source: Source): Promise<ImportReport> {
    const { mode, isDryRun } = this.#options;
    if (source instanceof RedisSource) await this.#checkServer(source);
    for (const name of source instanceof FileSource ? source.unmarked : [])
      this.#warn(`${name} has no end mark, like the exports of kvd 0.6 and earlier, so a truncation would not show`);
    if (mode === 'verify-only') {
      return this.#whileUnchanged(source, async () => ({
        verification: await this.#verify(source),
        problems: [...extrasOf(source), ...(await this.#libraries.compare(source.libraries))],
      }));
    }
    const { keys, databases, obstacles } = await this.#survey(source);
    const problems = [...obstacles, ...extrasOf(source)];
    if (isDryRun) return { keys, problems };
    for (const problem of problems) this.#warn(`${problem}; the import continues, and will exit with 1`);
    for (const database of databases) await this.#layouts.apply(database);
    if (mode === 'follow' && source instanceof RedisSource) return this.#follow(source);
    return this.#whileUnchanged(source, () => this.#copy(source));
  }

  /** Throws CliError now for what would otherwise fail after the transfer. */
  async #checkServer(source: RedisSource): Promise<void> {
    const broken = await brokenLinkOf(source);
    if (broken !== undefined) throw new CliError('CLI_SOURCE_FAILED', broken);
    if (this.#options.mode !== 'follow') return;
    if (source.commands.size === 0) {
      throw new CliError(
        'CLI_SOURCE_FAILED',
        'the source refuses COMMAND, which --follow needs to find the keys of its writes',
      );
    }
    for (const node of source.servers.primaries) await source.offsetOf(node);
    const keyCount = await this.#deps.client.keyCount(ALL_DATABASES);
    if (keyCount > 0) {
      const reason = `--follow deletes keys that the source lacks, so it needs an empty cluster, and this one has ${keyCount} keys`;
      throw new CliError('CLI_NOT_AVAILABLE', `${reason}; FLUSHALL empties it`);
    }
  }

  async #survey(source: Source): Promise<Survey> {
    this.#deps.job.begin(source.keyCount, 'keys checked');
    const unfit = new UnfitSiblings();
    const consistent = source instanceof FileSource ? await this.#layouts.consistent(ALL_DATABASES) : [];
    const survey = await surveyOf(source, (key) => {
      if (key.hasSiblings && consistent.includes(key.database)) unfit.add(key);
      this.#deps.job.advance(1);
    });
    this.#deps.job.hideProgress();
    unfit.check(IN_CONSISTENT_DATABASE, 'Nothing was imported');
    const databases = survey.keys === 0 ? [0] : survey.databases;
    await this.#layouts.check(databases);
    for (const advice of source.isCluster ? [] : await this.#layouts.advice(databases)) this.#warn(advice);
    return { ...survey, databases };
  }

  /** A scan is no snapshot, so its result counts only if the server had all writes before it began. */
  async #whileUnchanged(source: Source, work: () => Promise<ImportReport>): Promise<ImportReport> {
    if (!(source instanceof RedisSource)) return work();
    const before = await writeMarkOf(source);
    const heartbeat = await expectHeartbeat(source, () => this.#waitsForPrimary());
    const report = await work();
    const problems = [await heartbeat(), (await writeMarkOf(source)) === before ? undefined : WRITTEN];
    return { ...report, problems: [...report.problems, ...problems.filter((problem) => problem !== undefined)] };
  }

  async #copy(source: Source): Promise<ImportReport> {
    const problems = [...extrasOf(source), ...(await this.#copyLibraries(source))];
    const load = await this.#load(source, { existing: this.#options.existing });
    let { uncertain } = load;
    if (uncertain.length > 0 && (await this.#isHealthy()) && (await this.#mayReplace(source, uncertain))) {
      const again = await this.#load(source, { existing: 'replace', only: uncertain });
      uncertain = [...again.uncertain, ...again.failures];
    }
    if (load.different) problems.push(DIFFERENT);
    const verification = this.#options.shouldVerify ? await this.#verify(source) : undefined;
    return { load: { ...load, uncertain }, libraries: this.#libraries.count, verification, problems };
  }

  /** An uncertain key may be one that existed before. Replacing it loses nothing if it equals the source's. */
  async #mayReplace(source: Source, uncertain: readonly KeyName[]): Promise<boolean> {
    const { existing } = this.#options;
    return existing === 'compare' ? (await this.#verify(source, uncertain)).different === 0 : existing === 'replace';
  }

  /** Resolves with the problems. */
  async #copyLibraries({ libraries }: Source): Promise<readonly string[]> {
    const problems = await this.#libraries.copy(libraries);
    for (const problem of problems) this.#warn(problem);
    return problems.length === 0 && this.#options.shouldVerify ? this.#libraries.compare(libraries) : problems;
  }

  async #follow(source: RedisSource): Promise<ImportReport> {
    const follower = new Follower(source, { client: this.#deps.client, layouts: this.#layouts }, this.#deps.job.signal);
    try {
      this.#tell({ phase: 'snapshot' }, "waiting for the source's snapshot");
      const snapshot = await follower.start();
      this.#tell({ phase: 'loading' }, `loading ${(snapshot ?? source).keyCount} keys`);
      const load = await (snapshot
        ? this.#load(snapshot, { existing: 'replace', check: () => follower.check() })
        : this.#copyAll(follower, source));
      snapshot?.close();
      follower.loaded(load);
      await this.#followUntilInterrupted(follower, source);
      const { problems, ...compared } = await cutOver(follower, source, {
        compare: this.#options.shouldVerify ? (only) => this.#verify(source, only) : undefined,
        isHealthy: () => this.#isHealthy(),
        onWait: () => this.#waitsForPrimary(),
      });
      const ofLibraries = await this.#copyLibraries(source);
      const failures = [...follower.failures.values()];
      const failed = failures.length + follower.unnamedFailures;
      const moduleData = snapshot?.extras.filter((extra) => extra.includes('module')) ?? [];
      return {
        load: {
          ...load,
          failed,
          failures,
          uncertain: [...follower.uncertain.values()],
          rounded: [...follower.rounded.values()],
        },
        libraries: this.#libraries.count,
        follow: follower.counts,
        ...compared,
        problems: [...extrasOf({ extras: [...source.extras, ...moduleData] }), ...ofLibraries, ...problems],
      };
    } finally {
      follower.close();
    }
  }

  #copyAll(follower: Follower, source: Source): Promise<LoadReport> {
    this.#warn("the source's snapshot has an encoding that kvd does not know, so each key is read from the server");
    this.#deps.job.begin(source.keyCount, 'keys imported');
    return follower.copyAll((count) => this.#deps.job.advance(count)).finally(() => this.#deps.job.hideProgress());
  }

  #verify(source: Source, only?: readonly KeyName[]): Promise<Verification> {
    if (this.#options.mode === 'follow' && only === undefined)
      this.#tell({ phase: 'comparing' }, 'comparing both sides');
    this.#deps.job.begin(only?.length ?? source.keyCount, 'keys compared');
    const onKeys = (count: number): void => this.#deps.job.advance(count);
    // --follow has begun with an empty cluster, so it answers for every database.
    return verify(source, this.#deps.client, { onKeys, only, coversAllDatabases: this.#options.mode === 'follow' });
  }

  async #load(
    source: Source,
    { existing, only, check }: { existing: ExistingAction; only?: readonly KeyName[]; check?: () => void },
  ): Promise<LoadReport> {
    const keyCount = only?.length ?? source.keyCount;
    const compareKept = (data: KeyData) => differenceOf(data, this.#deps.client, source.expiryErrorMs);
    const action = existing === 'compare' ? ({ existing: 'keep', compareKept } as const) : { existing };
    return loadUnsorted({ ...this.#deps, ...action, keyCount, check }, (visit) =>
      source.forEach(async (found) => {
        await this.#layouts.apply(found.database);
        await visit(found);
      }, only),
    );
  }

  async #followUntilInterrupted(follower: Follower, source: RedisSource): Promise<void> {
    let isInterrupted = false;
    this.#deps.job.onNextInterrupt(() => {
      isInterrupted = true;
      this.#tell({ phase: 'draining' }, 'applying the last writes; another Ctrl-C gives up');
    }, 'kvd may lack the last writes');
    this.#tell({ phase: 'following' }, 'following the source; to cut over, stop its writers and press Ctrl-C');
    const status = setInterval(() => {
      const [{ lagMs, keys }, { received }] = [follower.lag, follower.counts];
      const line = `lag ${(lagMs / 1000).toFixed(1)} s, ${keys} keys waiting, ${received} writes received`;
      this.#tell({ phase: 'following', lagMs, keysWaiting: keys, received }, line);
      // The user should know before the writers are stopped. The link reports a source that does not answer.
      const [failure] = follower.failures.values();
      if (failure)
        this.#warn(`the cut-over fails while the source has the key ${shown(failure.key)}: ${failure.reason}`);
      const [rounded] = follower.rounded.values();
      if (rounded)
        this.#warn(`the import will exit with 1 while the source has the key ${shown(rounded.key)}: ${rounded.reason}`);
      brokenLinkOf(source).then(
        (broken) => broken && this.#warn(broken),
        () => {},
      );
    }, STATUS_INTERVAL_MS);
    try {
      for (let copiedChanges = -1; !isInterrupted; await follower.runRound()) {
        if (copiedChanges === follower.libraryChanges) continue;
        copiedChanges = follower.libraryChanges;
        await source.refresh();
        await this.#copyLibraries(source);
      }
    } finally {
      clearInterval(status);
    }
  }

  async #isHealthy(): Promise<boolean> {
    return (await this.#deps.client.unreachableMembers()).length === 0;
  }

  #waitsForPrimary(): void {
    this.#deps.job.signal.throwIfAborted();
    this.#warn('the source is a replica, so the import waits until it hears from its primary');
  }

  /** Prints each text once. */
  #warn(warning: string): void {
    if (this.#warnings.has(warning)) return;
    this.#warnings.add(warning);
    this.#deps.job.hideProgress();
    this.#tell({ warning }, printable(`warning: ${warning}`));
  }

  #tell(event: object, line: string): void {
    this.#deps.terminal.err(this.#options.json ? JSON.stringify(event) : line);
  }
}

function extrasOf({ extras }: Pick<Source, 'extras'>): string[] {
  return extras.map((extra) => `kvd cannot store ${extra}`);
}

/** What an import finds out about its source before it writes anything. */
export interface Survey {
  readonly keys: number;
  /** Those that have keys, and that kvd has too. Ascending. */
  readonly databases: readonly number[];
  /** The keys that kvd cannot store, one line for each reason. */
  readonly obstacles: readonly string[];
}

const KEY_SHOWN_BYTES = 60;

async function surveyOf(source: Source, onKey: (key: SurveyedKey) => void): Promise<Survey> {
  const databases = new Set<number>();
  const unfit = new Map<string, { count: number; readonly example: string }>();
  let keys = 0;
  await source.survey((surveyed) => {
    const { database, key, foreign } = surveyed;
    keys++;
    onKey(surveyed);
    if (database < DATABASES) databases.add(database);
    const what = database < DATABASES ? foreign : `a database above ${DATABASES - 1}`;
    if (what === undefined) return;
    const found = unfit.get(what) ?? { count: 0, example: shown(key.subarray(0, KEY_SHOWN_BYTES)) };
    found.count++;
    unfit.set(what, found);
  });
  const obstacles = Array.from(unfit, ([what, { count, example }]) => {
    return `kvd cannot store ${what}: ${count === 1 ? 'the key' : `${count} keys, such as`} "${example}"`;
  });
  return { keys, databases: [...databases].sort((a, b) => a - b), obstacles };
}
