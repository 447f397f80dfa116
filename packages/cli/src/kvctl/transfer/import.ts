/** `kvctl import`: the order of its phases, for RDB files, a running Redis, and a Redis that is followed. */
import { setTimeout as sleep } from 'node:timers/promises';
import { CliError } from '../../errors.ts';
import { formatJson } from '../../output.ts';
import type { Terminal } from '../../terminal.ts';
import type { ConnectionTarget } from '../connection.ts';
import { ALL_DATABASES, ClusterClient } from './cluster-client.ts';
import { Follower } from './follow/follower.ts';
import { type ImportReport, printReport } from './import-report.ts';
import { Job } from './job.ts';
import type { KeyName } from './key-data.ts';
import { Loader, type LoaderOptions, type LoadReport } from './loader.ts';
import { RdbSource } from './rdb-files.ts';
import { RedisSource } from './redis-source.ts';
import type { Source } from './source.ts';
import { type Verification, verify } from './verify.ts';

export interface ImportOptions extends LoaderOptions {
  readonly target: ConnectionTarget;
  /** A server, or the paths of RDB files. */
  readonly from: ConnectionTarget | readonly string[];
  readonly mode: 'copy' | 'follow' | 'verify-only';
  readonly shouldVerify: boolean;
  readonly json: boolean;
}

/** At the cut-over, the source must have had no write for this long. */
const QUIET_MS = 1000;
const STATUS_INTERVAL_MS = 2000;
const STILL_WRITTEN = 'the source is still being written, and kvd lacks the later writes';

export async function runImport(options: ImportOptions, terminal: Terminal): Promise<number> {
  const { from, target, mode } = options;
  const job = new Job(terminal, mode === 'verify-only' ? 'the comparison is incomplete' : 'the import is incomplete');
  let source: Source | undefined;
  let client: ClusterClient | undefined;
  let report: ImportReport;
  try {
    source = 'host' in from ? await RedisSource.open(from) : await RdbSource.open(from, job.signal);
    client = await ClusterClient.open(target);
    const run = new Import(options, { client, job, terminal });
    if (mode === 'verify-only') report = { verification: await run.verify(source), problems: extrasOf(source) };
    else
      report = mode === 'follow' && source instanceof RedisSource ? await run.follow(source) : await run.copy(source);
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
  readonly #options: ImportOptions;
  readonly #client: ClusterClient;
  readonly #job: Job;
  readonly #terminal: Terminal;

  constructor(options: ImportOptions, { client, job, terminal }: ImportDependencies) {
    this.#options = options;
    this.#client = client;
    this.#job = job;
    this.#terminal = terminal;
  }

  async copy(source: Source): Promise<ImportReport> {
    const writeCount = async () => (source instanceof RedisSource ? source.writeCount() : 0);
    const writesBefore = await writeCount();
    const load = await this.#load(source);
    let { uncertain } = load;
    // Under 'keep', an uncertain key may be one that existed before.
    if (this.#options.existing === 'replace' && (await this.#canSettle(uncertain.length))) {
      const again = await this.#load(source, { only: uncertain });
      uncertain = [...again.uncertain, ...again.failures];
    }
    const verification = this.#options.shouldVerify ? await this.verify(source) : undefined;
    const problems = extrasOf(source);
    if ((await writeCount()) !== writesBefore) {
      problems.push('the source was written during the import, and kvd may lack those writes; use --follow');
    }
    return { load: { ...load, uncertain }, verification, problems };
  }

  async follow(source: RedisSource): Promise<ImportReport> {
    if (source.commands.size === 0) {
      throw new CliError(
        'CLI_SOURCE_FAILED',
        'the source refuses COMMAND, which --follow needs to find the keys of its writes',
      );
    }
    const keyCount = await this.#client.keyCount(ALL_DATABASES);
    if (keyCount > 0) {
      const reason = `--follow deletes keys that the source lacks, so it needs an empty cluster, and this one has ${keyCount} keys`;
      throw new CliError('CLI_NOT_AVAILABLE', `${reason}; FLUSHALL empties it`);
    }
    const follower = new Follower(source, this.#client, this.#job.signal);
    try {
      this.#tell({ phase: 'snapshot' }, "waiting for the source's snapshot");
      const snapshot = await follower.start();
      const load = await this.#load(snapshot, { check: () => follower.check() });
      snapshot.close();
      follower.loaded(load);
      await this.#followUntilInterrupted(follower);
      const { verification, isQuiet } = await this.#cutOver(follower, source);
      const failures = [...follower.failures.values()];
      const failed = failures.length + follower.unnamedFailures;
      const moduleData = snapshot.extras.filter((extra) => extra.includes('module'));
      return {
        load: { ...load, failed, failures, uncertain: [...follower.uncertain.values()] },
        follow: follower.counts,
        verification,
        problems: [...extrasOf({ extras: [...source.extras, ...moduleData] }), ...(isQuiet ? [] : [STILL_WRITTEN])],
      };
    } finally {
      follower.close();
    }
  }

  verify(source: Source): Promise<Verification> {
    this.#job.begin(source.keyCount, 'keys compared');
    return verify(source, this.#client, (count) => this.#job.advance(count));
  }

  async #load(
    source: Source,
    { only, check }: { only?: readonly KeyName[]; check?: () => void } = {},
  ): Promise<LoadReport> {
    const loader = new Loader(this.#client, this.#options);
    this.#job.begin(only?.length ?? source.keyCount, 'keys imported');
    await source.forEach(async (found) => {
      check?.();
      if ('reason' in found) loader.fail(found);
      else await loader.write(found);
      this.#job.advance(1);
    }, only);
    this.#job.hideProgress();
    return loader.finish();
  }

  async #followUntilInterrupted(follower: Follower): Promise<void> {
    let isInterrupted = false;
    this.#job.onNextInterrupt(() => {
      isInterrupted = true;
      this.#tell({ phase: 'draining' }, 'applying the last writes; another Ctrl-C gives up');
    }, 'kvd may lack the last writes');
    this.#tell({ phase: 'following' }, 'following the source; to cut over, stop its writers and press Ctrl-C');
    const status = setInterval(() => {
      const [{ lagMs, keys }, { received }] = [follower.lag, follower.counts];
      const line = `lag ${(lagMs / 1000).toFixed(1)} s, ${keys} keys waiting, ${received} writes received`;
      this.#tell({ phase: 'following', lagMs, keysWaiting: keys, received }, line);
    }, STATUS_INTERVAL_MS);
    try {
      while (!isInterrupted) await follower.runRound();
    } finally {
      clearInterval(status);
    }
  }

  async #cutOver(follower: Follower, source: RedisSource) {
    const quiet = sleep(QUIET_MS);
    await follower.drain();
    const writesBefore = follower.clientWrites;
    if (await this.#canSettle(follower.uncertain.size)) await follower.settleUncertain();
    await quiet;
    await follower.drain();
    await source.refresh();
    const isQuiet = () => follower.clientWrites === writesBefore;
    // A source that is being written differs anyway.
    if (!this.#options.shouldVerify || !isQuiet()) return { verification: undefined, isQuiet: isQuiet() };
    const verification = await this.verify(source);
    await follower.drain();
    return { verification, isQuiet: isQuiet() };
  }

  async #canSettle(uncertainKeys: number): Promise<boolean> {
    return uncertainKeys > 0 && (await this.#client.unreachableMembers()).length === 0;
  }

  #tell(event: object, line: string): void {
    this.#terminal.err(this.#options.json ? formatJson(event) : line);
  }
}

function extrasOf({ extras }: Pick<Source, 'extras'>): string[] {
  return extras.map((extra) => `kvd cannot store ${extra}`);
}
