/** Loads many keys into a kvd cluster, side by side and in bounded memory, and counts what became of them. */
import { unlessForbidden } from './loading-marker.ts';
import type { ConnectionTarget } from '../connection.ts';
import type { Command } from './channel.ts';
import { ClusterClient } from './cluster-client.ts';
import { heldBytesOf, idOf, PROBLEMS_NAMED_MAX, type KeyData, type KeyName, type KeyProblem } from './key-data.ts';
import { writeKey } from './key-writer.ts';
import { TaskWindow } from './task-window.ts';

export interface LoaderOptions {
  /** What happens to a key that the cluster already has. */
  readonly existing: 'replace' | 'keep';
  /** Told of each key that did not fail. */
  readonly onOutcome?: (name: KeyName, outcome: 'written' | 'replaced' | 'kept' | 'expired') => void;
}

export interface LoadReport {
  readonly written: number;
  readonly kept: number;
  readonly expired: number;
  readonly failed: number;
  /** The first PROBLEMS_NAMED_MAX of the keys that failed. */
  readonly failures: readonly KeyProblem[];
  /**
   * Lists that were written again after an attempt with an unknown outcome. If a node died with that attempt on its
   * disk, the list has those items twice once the node is back.
   */
  readonly uncertain: readonly KeyName[];
}

export class Loader {
  readonly client: ClusterClient;
  readonly #options: LoaderOptions;
  readonly #window = new TaskWindow();
  readonly #counts = { written: 0, kept: 0, expired: 0, failed: 0 };
  readonly #failures: KeyProblem[] = [];
  readonly #uncertain = new Map<string, KeyName>();
  /** The writes in flight. A key that is added twice must not be written by two at once. */
  readonly #writing = new Map<string, Promise<void>>();

  constructor(client: ClusterClient, options: LoaderOptions) {
    this.client = client;
    this.#options = options;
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
    await this.#window.add(() => this.write(data, after), heldBytesOf(data));
  }

  /** Like `add`, but resolves once the key is written. For callers that limit the concurrency themselves. */
  write(data: KeyData, after: readonly Command[] = []): Promise<void> {
    const id = idOf(data);
    const start = () => this.#write(data, after);
    const writing = (this.#writing.get(id)?.then(start) ?? start()).finally(() => {
      if (this.#writing.get(id) === writing) this.#writing.delete(id);
    });
    this.#writing.set(id, writing);
    return writing;
  }

  /** Counts a key that the caller cannot offer. */
  fail({ database, key, reason }: KeyProblem): void {
    if (this.#counts.failed++ < PROBLEMS_NAMED_MAX) this.#failures.push({ database, key: Buffer.from(key), reason });
  }

  /** Waits for all writes. Throws CliError if the cluster stays unavailable. */
  async finish(): Promise<LoadReport> {
    await this.#window.drain();
    return { ...this.#counts, failures: [...this.#failures], uncertain: [...this.#uncertain.values()] };
  }

  close(): void {
    this.client.close();
  }

  async #write(data: KeyData, after: readonly Command[]): Promise<void> {
    const { database, key, type } = data;
    const onUncertain = () => type === 'list' && this.#uncertain.set(idOf(data), { database, key: Buffer.from(key) });
    const { existing, onOutcome } = this.#options;
    const mustLook = existing === 'replace' && onOutcome !== undefined;
    const existed =
      mustLook && (await this.client.run(database, (to) => to.send(['EXISTS', key]).catch(unlessForbidden)));
    const outcome = await writeKey(this.client, data, { existing, after, onUncertain });
    if (typeof outcome !== 'string') return this.fail({ database, key, reason: outcome.reason });
    this.#counts[outcome]++;
    onOutcome?.(data, outcome === 'written' && existed ? 'replaced' : outcome);
  }
}
