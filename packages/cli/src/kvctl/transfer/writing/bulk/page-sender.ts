/** Cuts ascending keys into pages, and sends several at a time with KVD.LOAD. It hands back each key that was not loaded. */
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { PAGE_MAX } from '@kvd/node/internal';
import { ErrorReply } from '../../../wire.ts';
import { Channel, ChannelPool } from '../../channel.ts';
import { type ClusterClient, isUncertain } from '../../cluster-client.ts';
import { TaskWindow } from '../../task-window.ts';
import { compareKeys, type EncodedKey } from './encoded-keys.ts';

/** A smaller page is not worth a file and its syncs. */
const PAGE_MIN = { elements: 128, bytes: 128 * 1024 };
const PAGES_AT_ONCE = 4;
/** Longer than a node waits for the owners. */
const TIMEOUT_MS = 100_000;
const BUSY_WAIT_MS = 100;
const BUSY_ATTEMPTS = 600;
/** A refusal may take seconds, so the following pages go without one for this many times as long. */
const REST_FACTOR = 4;
/** The sockets get a turn after this much. */
const TURN_BYTES = 128 * 1024;

export interface PageListener {
  loaded(key: EncodedKey): void;
  /** Resolves when it can take the next. `mayBeLoaded`: the page's outcome is unknown. */
  notLoaded(key: EncodedKey, mayBeLoaded: boolean): Promise<void>;
  refused(error: Error): void;
}

class Page {
  readonly keys: EncodedKey[] = [];
  /** Later versions of those keys. */
  readonly repeated: EncodedKey[] = [];
  bytes = 0;
  elements = 0;
  #entries = 0;
  readonly #lastSlot: number;

  constructor(lastSlot: number) {
    this.#lastSlot = lastSlot;
  }

  /** Returns false if the key needs another page. */
  add(key: EncodedKey): boolean {
    const last = this.keys.at(-1);
    const order = last === undefined ? -1 : compareKeys(last, key);
    if (order === 0) return this.repeated.push(key) > 0;
    const [bytes, elements, entries] = [
      this.bytes + key.bytes.length,
      this.elements + key.elements,
      this.#entries + key.entries,
    ];
    if (order > 0 || key.slot > this.#lastSlot) return false;
    if (bytes > PAGE_MAX.bytes || elements > PAGE_MAX.elements || entries > PAGE_MAX.entries) return false;
    [this.bytes, this.elements, this.#entries] = [bytes, elements, entries];
    return this.keys.push(key) > 0;
  }
}

export class PageSender {
  /** See LoadPlan. Set it before the first key. */
  runEnds: readonly number[] = [];
  readonly #client: ClusterClient;
  readonly #listener: PageListener;
  readonly #window = new TaskWindow(PAGES_AT_ONCE);
  /** A node takes one page of a connection at a time. */
  readonly #channels = new ChannelPool();
  readonly #idleChannels: number[] = [];
  #channelCount = 0;
  #page = new Page(-1);
  #turnBytes = 0;
  #restsUntilMs = 0;

  constructor(client: ClusterClient, listener: PageListener) {
    this.#client = client;
    this.#listener = listener;
  }

  /** Resolves when the next key may be added. */
  async add(key: EncodedKey): Promise<void> {
    const page = this.#page;
    if (!page.add(key)) {
      this.#page = new Page(this.runEnds.find((end) => end >= key.slot) ?? key.slot);
      this.#page.add(key);
      return this.#window.add(() => this.#load(page));
    }
    if ((this.#turnBytes += key.bytes.length) < TURN_BYTES) return;
    this.#turnBytes = 0;
    await nextTurn();
  }

  async flush(): Promise<void> {
    const page = this.#page;
    this.#page = new Page(-1);
    await this.#window.add(() => this.#load(page));
    await this.#window.drain();
  }

  close(): void {
    this.#channels.close();
  }

  async #load({ keys, repeated, bytes, elements }: Page): Promise<void> {
    const startedMs = performance.now();
    const isWorthIt = (bytes >= PAGE_MIN.bytes || elements >= PAGE_MIN.elements) && startedMs >= this.#restsUntilMs;
    const reply = isWorthIt ? await this.#send(keys).catch((error: Error) => error) : undefined;
    if (reply instanceof Error) {
      this.#restsUntilMs = performance.now() + REST_FACTOR * (performance.now() - startedMs);
      this.#listener.refused(reply);
    }
    const skipped = new Set(Array.isArray(reply) ? reply : keys.keys());
    for (const [i, key] of keys.entries()) {
      if (skipped.has(i)) await this.#listener.notLoaded(key, isUncertain(reply));
      else this.#listener.loaded(key);
    }
    for (const key of repeated) await this.#listener.notLoaded(key, false);
  }

  /** Resolves with the indexes of the keys that were skipped. */
  async #send(keys: readonly EncodedKey[]): Promise<number[]> {
    const command = ['KVD.LOAD', 'KEYS', `${keys[0]?.slot}`, Buffer.concat(keys.map(({ bytes }) => bytes))];
    const number = this.#idleChannels.pop() ?? this.#channelCount++;
    try {
      const channel = await this.#channels.get(number, () =>
        Channel.open({ ...this.#client.node, database: 0 }, TIMEOUT_MS),
      );
      for (let attempt = 1; ; attempt++) {
        try {
          return (await channel.send(command)) as number[];
        } catch (error) {
          const isBusy = error instanceof ErrorReply && error.message.startsWith('TRYAGAIN');
          if (!isBusy || attempt === BUSY_ATTEMPTS) throw error;
          await sleep(BUSY_WAIT_MS);
        }
      }
    } finally {
      this.#idleChannels.push(number);
    }
  }
}
