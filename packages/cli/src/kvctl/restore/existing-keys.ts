/** Compares the keys that a restore skips or replaces with the cluster's, and remembers the names that matter most. */
import { CliError } from '../../errors.ts';
import type { ClusterClient } from '../transfer/cluster-client.ts';
import { readKey } from '../transfer/reading/cluster-reader.ts';
import { Fingerprint } from '../transfer/fingerprint.ts';
import {
  type Element,
  heldBytesOf,
  idOf,
  isUnreadable,
  type KeyData,
  type KeyName,
  withoutSiblings,
} from '../transfer/key-data.ts';
import { TaskWindow } from '../transfer/task-window.ts';

const NAMED_MAX = 1000;
/** The order of the report. A counter that has started again hands out ids that the restored keys already use. */
const RANKS = ['lower number', 'contents', 'expiry', 'equal'] as const;

export interface ExistingKey extends KeyName {
  /** Undefined if both sides are equal. */
  readonly difference: string | undefined;
}

type Comparison = readonly [rank: (typeof RANKS)[number], difference?: string];

interface Side {
  readonly print: Fingerprint;
  /** Set for a string that is a number. Other values are not shown, because they may be secrets. */
  readonly number: string | undefined;
}

export class ExistingKeys {
  count = 0;
  different = 0;
  readonly #client: ClusterClient;
  readonly #window = new TaskWindow();
  readonly #then: string;
  readonly #ranked: readonly ExistingKey[][] = RANKS.map(() => []);

  /** `then` names the source in a difference: "in the backup". */
  constructor(client: ClusterClient, then: string) {
    this.#client = client;
    this.#then = then;
  }

  /** Those that differ come first. */
  get named(): readonly ExistingKey[] {
    const byName = (a: KeyName, b: KeyName): number => a.database - b.database || a.key.compare(b.key);
    return this.#ranked.flatMap((keys) => keys.toSorted(byName)).slice(0, NAMED_MAX);
  }

  /** Notes the key if the cluster has it. Resolves when the next may be added. Throws CliError if the cluster stays unavailable. */
  add(stored: KeyData): Promise<void> {
    return this.#window.add(() => this.#note(stored), heldBytesOf(stored));
  }

  /** Waits for all comparisons. */
  drain(): Promise<void> {
    return this.#window.drain();
  }

  /** Takes back the named keys that could not be replaced after all. */
  forget(failed: readonly KeyName[]): void {
    const ids = new Set(failed.map(idOf));
    for (const keys of this.#ranked) {
      for (const key of keys.filter((each) => ids.has(idOf(each)))) {
        keys.splice(keys.indexOf(key), 1);
        this.count--;
        if (key.difference !== undefined) this.different--;
      }
    }
  }

  async #note(stored: KeyData): Promise<void> {
    const comparison = await this.#compare(stored).catch((error: unknown): Comparison => {
      const isOfKey = isUnreadable(error) || (error instanceof CliError && error.code === 'CLI_COMMAND_FAILED');
      if (isOfKey) return ['contents', `not compared: ${(error as Error).message}`];
      throw error;
    });
    if (comparison === undefined) return;
    const [rank, difference] = comparison;
    const keys = this.#ranked[RANKS.indexOf(rank)] as ExistingKey[];
    this.count++;
    if (difference !== undefined) this.different++;
    if (keys.length < NAMED_MAX) keys.push({ database: stored.database, key: Buffer.from(stored.key), difference });
  }

  async #compare(stored: KeyData): Promise<Comparison | undefined> {
    const live = await readKey(this.#client, stored);
    if (live === undefined) return undefined;
    const nowMs = Date.now();
    const print = new Fingerprint(live, nowMs);
    let number: string | undefined;
    for await (const page of live.pages()) {
      print.add(page);
      if (live.type === 'string') number = numberIn(page);
    }
    return this.#describe({ print, number }, sideOf(withoutSiblings(stored), nowMs));
  }

  #describe(live: Side, stored: Side): Comparison {
    const both = (of: (side: Side) => unknown): string => `${of(live)} in the cluster, ${of(stored)} ${this.#then}`;
    if (live.print.type !== stored.print.type) return ['contents', both(({ print }) => `a ${print.type}`)];
    if (live.number !== undefined && stored.number !== undefined && live.number !== stored.number)
      return [Number(live.number) < Number(stored.number) ? 'lower number' : 'contents', both(({ number }) => number)];
    // A stream's elements include its groups and counters.
    if (live.print.count !== stored.print.count && live.print.type !== 'stream')
      return ['contents', both(({ print: { count } }) => `${count} ${count === 1 ? 'element' : 'elements'}`)];
    if (live.print.sum !== stored.print.sum) return ['contents', 'the values differ'];
    return live.print.expiresAtMs === stored.print.expiresAtMs ? ['equal'] : ['expiry', 'only the expiry differs'];
  }
}

function sideOf(stored: KeyData, nowMs: number): Side {
  const print = new Fingerprint(stored, nowMs).add(stored.elements());
  return { print, number: stored.type === 'string' ? numberIn(stored.elements()) : undefined };
}

function numberIn([first]: Iterable<Element>): string | undefined {
  return /^-?\d{1,19}(?:\.\d{1,17})?$/.exec(first?.value.toString('latin1', 0, 64) ?? '')?.[0];
}
