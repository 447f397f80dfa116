/** Loads many keys into a kvd cluster, side by side and in bounded memory, and counts what became of them. */
import type { ConnectionTarget } from '../../connection.ts';
import { BulkPath } from './bulk/bulk-path.ts';
import { decodeKey, type EncodedKey } from './bulk/encoded-keys.ts';
import type { Command } from '../channel.ts';
import { ClusterClient } from '../cluster-client.ts';
import { heldBytesOf, idOf, PROBLEMS_NAMED_MAX, type KeyData, type KeyName, type KeyProblem } from '../key-data.ts';
import { EvictionWatch } from './eviction-watch.ts';
import { writeKey } from './key-writer.ts';
import { markedKeys, unlessForbidden } from './loading-marker.ts';
import { TaskWindow } from '../task-window.ts';

export interface LoaderOptions {
  /** What happens to a key that the cluster already has. */
  readonly existing: 'replace' | 'keep';
  /** Returns how a key that was kept differs from the one offered. Such a key counts as failed. */
  readonly compareKept?: (data: KeyData) => Promise<string | undefined>;
  /** Set unless the keys come in the order of slot, database and name. Most are then written only by `finish`. */
  readonly needsSorting?: boolean;
  /** Called for each key that is done. What it throws ends the load. */
  readonly onProgress?: () => void;
  /** Told of each key that did not fail. */
  readonly onOutcome?: (name: KeyName, outcome: 'written' | 'replaced' | 'kept' | 'expired') => void;
}

export interface LoadReport {
  readonly written: number;
  /** How many of those were loaded as tables, and the first reason why others were not. */
  readonly bulk?: { readonly keys: number; readonly obstacle: string | undefined };
  readonly kept: number;
  readonly expired: number;
  readonly failed: number;
  /** How many of those were kept, and differ by `compareKept`. */
  readonly different?: number;
  /** The first PROBLEMS_NAMED_MAX of the keys that failed. */
  readonly failures: readonly KeyProblem[];
  /**
   * Lists that were written again after an attempt with an unknown outcome. If a node died with that attempt on its
   * disk, the list has those items twice once the node is back.
   */
  readonly uncertain: readonly KeyName[];
  /** The first PROBLEMS_NAMED_MAX of the documents that were written with a rounded number. */
  readonly rounded?: readonly KeyProblem[];
}

interface Write {
  readonly after?: readonly Command[];
  /** A page with this key had an unknown outcome. */
  readonly mayBeLoaded?: boolean;
}

export class Loader implements Disposable {
  readonly client: ClusterClient;
  readonly #options: LoaderOptions;
  readonly #window = new TaskWindow();
  readonly #bulkPath: BulkPath;
  readonly #evictions: EvictionWatch;
  readonly #bulk: { keys: number; obstacle: string | undefined } = { keys: 0, obstacle: undefined };
  readonly #counts = { written: 0, kept: 0, expired: 0, failed: 0 };
  readonly #failures: KeyProblem[] = [];
  readonly #rounded: KeyProblem[] = [];
  readonly #uncertain = new Map<string, KeyName>();
  /** The writes in flight. A key that is added twice must not be written by two at once. */
  readonly #writing = new Map<string, Promise<void>>();
  #different = 0;
  #marked: Promise<(name: KeyName) => boolean> | undefined;

  constructor(client: ClusterClient, options: LoaderOptions) {
    this.client = client;
    this.#options = options;
    this.#evictions = new EvictionWatch(client);
    const listener = {
      loaded: ({ database, key }: KeyName): void => {
        this.#bulk.keys++;
        this.#count({ database, key }, 'written');
      },
      notLoaded: (key: EncodedKey, mayBeLoaded: boolean): Promise<void> => {
        const data = decodeKey(key);
        return this.#window.add(() => this.#writeInTurn(data, { mayBeLoaded }), key.bytes.length);
      },
      refused: ({ message }: Error): void => void (this.#bulk.obstacle ??= message.replace(/^\w+ kvd: |;.*/g, '')),
    };
    this.#bulkPath = new BulkPath(client, listener, options.needsSorting === true);
  }

  /** Throws CliError. */
  static async open(target: ConnectionTarget, options: LoaderOptions): Promise<Loader> {
    return new Loader(await ClusterClient.open(target), options);
  }

  /**
   * Resolves when the next key may be added. The `after` commands run once the key was written. `data.elements` may be
   * called until `finish` resolves. Throws CliError if the cluster stays unavailable.
   */
  async add(data: KeyData, after: readonly Command[] = []): Promise<void> {
    await this.#evictions.begin();
    if (after.length === 0 && (await this.#addInBulk(data))) return;
    await this.#window.add(() => this.#writeInTurn(data, { after }), heldBytesOf(data));
  }

  /** Like `add`, but resolves once `data` is no longer needed. For callers that limit the concurrency themselves. */
  async write(data: KeyData): Promise<void> {
    await this.#evictions.begin();
    if (!(await this.#addInBulk(data))) await this.#writeInTurn(data, {});
  }

  /** A table would leave the marker of an interrupted run behind, and a sorted key no longer has its `rounding`. */
  async #addInBulk(data: KeyData): Promise<boolean> {
    return data.rounding === undefined && !(await this.#wasMarked(data)) && this.#bulkPath.add(data);
  }

  async #wasMarked(name: KeyName): Promise<boolean> {
    return (await (this.#marked ??= this.client.run(0, markedKeys)))(name);
  }

  #writeInTurn(data: KeyData, write: Write): Promise<void> {
    const id = idOf(data);
    const start = () => this.#write(data, write);
    const writing = (this.#writing.get(id)?.then(start) ?? start()).finally(() => {
      if (this.#writing.get(id) === writing) this.#writing.delete(id);
    });
    this.#writing.set(id, writing);
    return writing;
  }

  /** Counts a key that the caller cannot offer. */
  fail(problem: KeyProblem): void {
    this.#noteFailure(problem);
    this.#options.onProgress?.();
  }

  #noteFailure({ database, key, reason }: KeyProblem): void {
    if (this.#counts.failed++ < PROBLEMS_NAMED_MAX) this.#failures.push({ database, key: Buffer.from(key), reason });
  }

  /** Waits for all writes. Throws CliError if the cluster stays unavailable. */
  async finish(): Promise<LoadReport> {
    await this.#bulkPath.finish();
    await this.#window.drain();
    for (const problem of await this.#evictions.problems()) this.#noteFailure(problem);
    return {
      ...this.#counts,
      ...(this.#different > 0 && { different: this.#different }),
      bulk: this.#bulk,
      failures: [...this.#failures],
      uncertain: [...this.#uncertain.values()],
      ...(this.#rounded.length > 0 && { rounded: [...this.#rounded] }),
    };
  }

  /** Leaves the client open. */
  [Symbol.dispose](): void {
    this.#bulkPath.close();
  }

  close(): void {
    this[Symbol.dispose]();
    this.client.close();
  }

  async #write(data: KeyData, { after = [], mayBeLoaded }: Write): Promise<void> {
    const { database, key, type } = data;
    const onUncertain = () => type === 'list' && this.#uncertain.set(idOf(data), { database, key: Buffer.from(key) });
    const { existing, onOutcome } = this.#options;
    const mustLook = existing === 'replace' && onOutcome !== undefined;
    const existed =
      mustLook && (await this.client.run(database, (to) => to.send(['EXISTS', key]).catch(unlessForbidden)));
    const wasMarked = await this.#wasMarked(data);
    const outcome = await writeKey(this.client, data, { existing, after, wasMarked, onUncertain });
    if (typeof outcome !== 'string') return this.fail({ database, key, reason: outcome.reason });
    const difference = outcome === 'kept' ? await this.#options.compareKept?.(data) : undefined;
    if (difference !== undefined) {
      this.#different++;
      return this.fail({ database, key, reason: `exists, and was kept: ${difference}` });
    }
    if (outcome === 'written' && data.rounding !== undefined && this.#rounded.length < PROBLEMS_NAMED_MAX)
      this.#rounded.push({ database, key: Buffer.from(key), reason: data.rounding });
    if (mayBeLoaded && outcome === 'written') onUncertain();
    this.#count(data, outcome === 'written' && existed ? 'replaced' : outcome);
  }

  #count(name: KeyName, outcome: 'written' | 'replaced' | 'kept' | 'expired'): void {
    this.#counts[outcome === 'replaced' ? 'written' : outcome]++;
    if (outcome === 'written' || outcome === 'replaced') this.#evictions.noteWritten(name);
    this.#options.onOutcome?.(name, outcome);
    this.#options.onProgress?.();
  }
}
