/**
 * A restore holds its backup (../backup/holds.ts) until it has written all keys. That keeps prunes away, and tells the next
 * run which backup to continue: the latest one may by then be a backup of the half-restored cluster.
 *
 *   restore-REQUEST-PART-BEFORE   digests of the target cluster with the selection, of --part, and of --before
 *   restore-REQUEST-MS-AT         for a restore to a time: that time, and the digest of --at
 */
import { hash } from 'node:crypto';
import { CliError } from '../../errors.ts';
import { formatTime } from '../../past-time.ts';
import type { Hold } from '../backup/holds.ts';
import type { BackupStore } from '../backup/store.ts';
import { type Connection, isForbidden } from '../connection.ts';
import type { KeySelection, RestoreOptions } from './request.ts';

/** After this time, a run may as well be the answer to a new accident. */
const CONTINUED_WITHIN_MS = 86_400_000;
const EVERYTHING: KeySelection = { database: undefined, keys: [], prefixes: [], patterns: [] };

interface HoldOptions extends Pick<RestoreOptions, 'id' | 'before' | 'selection' | 'into'> {
  /** Set for a restore to a moment, which `before` then names. */
  readonly isToMoment?: true;
}

export class RestoreHold {
  state: 'checking' | 'begun' | 'finished' = 'checking';
  readonly #store: BackupStore;
  readonly #options: HoldOptions;
  readonly #cluster: string;
  /** The holds from before this run, oldest first. */
  readonly #earlier: readonly Hold[];
  /** The name of this run's hold, once it is written. */
  #name: string | undefined;

  private constructor(store: BackupStore, options: HoldOptions, cluster: string, earlier: readonly Hold[]) {
    this.#store = store;
    this.#options = options;
    this.#cluster = cluster;
    this.#earlier = earlier.toSorted((a, b) => a.modifiedMs - b.modifiedMs);
  }

  static async open(connection: Connection, store: BackupStore, options: HoldOptions): Promise<RestoreHold> {
    const info = await connection.command('INFO', 'kvd').catch((error: unknown) => {
      if (!isForbidden(error)) throw error;
    });
    return new RestoreHold(store, options, /^cluster_id:(\w+)/m.exec(String(info))?.[1] ?? '', await store.holds());
  }

  /** The backup of an unfinished restore of these keys, or of all keys, unless the flags choose another. Throws CliError. */
  unfinished(): string | undefined {
    const { id, before, selection, into } = this.#options;
    if (id !== undefined) return undefined;
    const find = (request: string): Hold | undefined =>
      this.#earlier.findLast(
        ({ reason }) => reason.startsWith(request) && (before === undefined || reason.endsWith(this.#digest(before))),
      );
    const hold = find(this.#request(selection, into)) ?? find(this.#request(EVERYTHING, undefined));
    if (hold === undefined || Date.now() - hold.modifiedMs < CONTINUED_WITHIN_MS) return hold?.id;
    throw new CliError(
      'CLI_BAD_USAGE',
      `a restore of backup ${hold.id} began at ${formatTime(hold.modifiedMs)} and has not finished. Nothing was written; continue it with --id ${hold.id}, or give it up with "kvctl backup unpin ${this.#store.options.location} --id ${hold.id}"`,
    );
  }

  /** The time of an unfinished restore whose `--at` was typed the same. */
  unfinishedTimeMs(): number | undefined {
    const { selection, into, before } = this.#options;
    const form = new RegExp(`^${this.#request(selection, into)}-(\\d{13})-${this.#digest(before)}$`);
    const found = this.#earlier.flatMap(({ reason }) => form.exec(reason)?.[1] ?? []).at(-1);
    return found === undefined ? undefined : Number(found);
  }

  /** Returns why the location cannot be written, if so. Throws CliError if the backup is gone. */
  async take(id: string, timeMs?: number): Promise<string | undefined> {
    const { selection, into, before } = this.#options;
    const part = timeMs ?? this.#digest(selection.slots);
    const reason = [this.#request(selection, into), part, this.#digest(before)].join('-');
    try {
      await this.#store.hold(id, reason);
      this.#name = `${id}.${reason}`;
      return undefined;
    } catch (error) {
      if (error instanceof CliError) throw error;
      return (error as Error).message;
    }
  }

  /** A run that has finished also ends the earlier runs of its request. One that has changed nothing leaves no hold. */
  async end(): Promise<void> {
    if (this.#name === undefined || this.state === 'begun') return;
    const { selection, into } = this.#options;
    const covered = `${this.#request(selection, into)}-${selection.slots === undefined ? '' : this.#digest(selection.slots)}`;
    const earlier = this.#earlier.filter(({ reason }) => reason.startsWith(covered)).map(({ name }) => name);
    const added = earlier.includes(this.#name) ? [] : [this.#name];
    await this.#store.release(this.state === 'finished' ? [...earlier, ...added] : added);
  }

  #request({ database, keys, prefixes, patterns }: KeySelection, into: number | undefined): string {
    const rules = [keys, prefixes, patterns].map((names) => names.toSorted(Buffer.compare));
    const kind = this.#options.isToMoment ? ['moment'] : [];
    return `restore-${this.#digest([this.#cluster, database, into, rules, ...kind])}`;
  }

  /** In an encrypted location, a digest must not confirm a guess at a key's name. */
  #digest(value: unknown): string {
    const sha256 = hash('sha256', JSON.stringify([value]));
    return (this.#store.encryption?.nameOf(sha256) ?? sha256).slice(0, 12);
  }
}
