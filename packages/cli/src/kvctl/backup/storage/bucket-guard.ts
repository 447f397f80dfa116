/**
 * Lets backups and prunes share a bucket without a lock. A lock would have to expire for a process that was killed,
 * and one that was only paused would then go on to remove files that a newer backup needs.
 *
 *   claims/RUN     the files of a manifest that is about to be stored
 *   removals/RUN   the files that are about to be removed
 *   runs/RUN       rewritten while the run is alive
 *
 * A backup writes its claim and then reads the removals. A prune writes its removal and then reads the claims and the
 * manifests. So at least one sees the other, and gives way. A file's name ends with the run that wrote it, so a late
 * delete cannot hit a file that was stored again. This needs lists that show every finished write, as those of S3 do.
 *
 * No stored backup depends on `runs/`. It only keeps others from cleaning up the unfinished work of a live run.
 */
import { randomBytes } from 'node:crypto';
import { CliError } from '../../../errors.ts';
import {
  CHANGES_FOLDER,
  CHUNK_NAME,
  OBJECT_NAME,
  type ObjectStorage,
  type StoredObject,
  type WriteGuard,
} from './object-storage.ts';

const HEARTBEAT_INTERVAL_MS = 15_000;
const RUN_EXPIRY_MS = 120_000;
/** A backup must not pause for this long between checking its claim and storing its manifest. */
const CLAIM_EXPIRY_MS = 7 * 86_400_000;
const RUN = /^[0-9a-f]{16}$/;

type Notices = 'claims' | 'removals';

export interface Bucket extends Pick<ObjectStorage, 'list' | 'read' | 'write' | 'remove'> {
  /** Uploads in parts that were begun, and neither completed nor aborted. They take space. */
  uploads(folder: string): Promise<readonly { readonly name: string; abort(): Promise<void> }[]>;
}

export class BucketGuard implements WriteGuard {
  readonly #bucket: Bucket;
  readonly #run: string = randomBytes(8).toString('hex');
  readonly suffix: string = `.${this.#run}`;
  readonly #timer: NodeJS.Timeout;
  #heartbeat: Promise<void> | undefined;

  private constructor(bucket: Bucket) {
    this.#bucket = bucket;
    const ended = (): void => {
      this.#heartbeat = undefined;
    };
    this.#timer = setInterval(() => {
      this.#heartbeat ??= this.#announce('runs', []).then(ended, ended);
    }, HEARTBEAT_INTERVAL_MS).unref();
  }

  static async begin(bucket: Bucket): Promise<BucketGuard> {
    const guard = new BucketGuard(bucket);
    try {
      await guard.#announce('runs', []);
      await guard.#cleanUp();
      return guard;
    } catch (error) {
      await guard[Symbol.asyncDispose]();
      throw error;
    }
  }

  async usableFiles(): Promise<readonly StoredObject[]> {
    // In this order: a removal is withdrawn only after its files are gone.
    const removals = await this.#read('removals');
    const files = await this.#bucket.list('files');
    const present = new Set(files.map(({ name }) => name));
    // The removal of a prune that was killed stays until other prunes have done its work.
    const done = [...removals].filter(([, names]) => !names.some((name) => present.has(name)));
    await this.#bucket.remove(
      'removals',
      done.map(([run]) => run),
    );
    const doomed = new Set([...removals.values()].flat());
    return files.filter(({ name }) => !doomed.has(name));
  }

  async hasOtherRuns(): Promise<boolean> {
    return (await this.#list('runs')).some(({ name }) => name !== this.#run);
  }

  async protect<Result>(names: readonly string[], publish: () => Promise<Result>): Promise<Result> {
    await this.#announce('claims', names);
    const usable = new Set((await this.usableFiles()).map(({ name }) => name));
    if (!names.every((name) => usable.has(name))) {
      await this.#withdraw('claims');
      throw new CliError('CLI_BACKUP_FAILED', 'a prune has removed files that this backup needs; run it again');
    }
    // After a failure the claim stays, because the manifest may still arrive.
    const result = await publish();
    await this.#withdraw('claims');
    return result;
  }

  async sweep(names: readonly string[], referenced: () => Promise<ReadonlySet<string>>): Promise<readonly string[]> {
    if (names.length === 0) return [];
    await this.#announce('removals', names);
    // In this order: a claim is withdrawn only after its manifest is stored.
    const claimed = new Set([...(await this.#read('claims')).values()].flat());
    const needed = await referenced();
    const unneeded = names.filter((name) => !claimed.has(name) && !needed.has(name));
    // After a failure the removal stays, because a delete may still arrive.
    await this.#bucket.remove('files', unneeded);
    await this.#withdraw('removals');
    return unneeded;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    clearInterval(this.#timer);
    await this.#heartbeat;
    await this.#withdraw('runs');
  }

  /** Ages are measured by the server's clock, which has just stamped this run. */
  async #cleanUp(): Promise<void> {
    // Uploads are listed first, so that their runs are in the next list. A backup works without the right to list them.
    const uploads = await this.#bucket.uploads('files').catch(() => []);
    const ofChanges = await this.#bucket.uploads(CHANGES_FOLDER).catch(() => []);
    const runs = await this.#list('runs');
    const nowMs = runs.find(({ name }) => name === this.#run)?.modifiedMs ?? 0;
    const olderThan = (ageMs: number, objects: readonly StoredObject[]): readonly string[] =>
      objects.filter(({ modifiedMs }) => nowMs - modifiedMs > ageMs).map(({ name }) => name);
    const expired = olderThan(RUN_EXPIRY_MS, runs);
    await this.#bucket.remove('runs', expired);
    const oldClaims = olderThan(CLAIM_EXPIRY_MS, await this.#list('claims'));
    if (oldClaims.length > 0)
      await this.#bucket.remove(
        'claims',
        [...(await this.#read('claims')).keys()].filter((run) => oldClaims.includes(run)),
      );
    for (const upload of uploads) {
      const run = /^[0-9a-f]{64}\.(\w+)$/.exec(upload.name)?.[1] ?? '';
      const isAlive = runs.some(({ name }) => name === run) && !expired.includes(run);
      if (RUN.test(run) && !isAlive) await upload.abort();
    }
    // The name of a chunk does not say which run writes it.
    if (runs.every(({ name }) => name === this.#run || expired.includes(name)))
      for (const upload of ofChanges) if (CHUNK_NAME.test(upload.name)) await upload.abort();
  }

  #announce(folder: Notices | 'runs', names: readonly string[]): Promise<void> {
    const bytes = Buffer.from(`${names.join('\n')}\n`);
    return this.#bucket.write(`${folder}/${this.#run}`, [bytes], bytes.length);
  }

  /** Never rejects: later runs clean up what is left. */
  #withdraw(folder: Notices | 'runs'): Promise<void> {
    return this.#bucket.remove(folder, [this.#run]).catch(() => {});
  }

  /** The object of a run is one line feed. */
  async #list(folder: Notices | 'runs'): Promise<readonly StoredObject[]> {
    const objects = await this.#bucket.list(folder);
    return objects.filter(({ name, sizeBytes }) => RUN.test(name) && (folder !== 'runs' || sizeBytes === 1));
  }

  /** The files that each run has named. An object with other content is not kvd's. */
  async #read(folder: Notices): Promise<ReadonlyMap<string, readonly string[]>> {
    const notices = new Map<string, readonly string[]>();
    for (const { name } of await this.#list(folder)) {
      const lines = (await this.#bucket.read(`${folder}/${name}`))?.toString().split('\n');
      if (lines?.pop() === '' && lines.length > 0 && lines.every((line) => OBJECT_NAME.test(line)))
        notices.set(name, lines);
    }
    return notices;
  }
}
