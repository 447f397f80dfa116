/** The state of one connection with CLIENT TRACKING ON. Keys and prefixes are latin1. */
import type { Change } from './invalidations.ts';

/** An older write of the client counts as foreign when its last replica reports it. */
const OWN_TAGS_MAX = 1024;

export interface TrackingOptions {
  readonly mode: 'default' | 'optin' | 'optout' | 'bcast';
  readonly noLoop: boolean;
  /** The ID of the client that gets the messages, or 0. */
  readonly redirect: number;
  /** None begins with another. */
  readonly prefixes: readonly string[];
}

export interface TrackingClient {
  readonly id: number;
  /** The most keys that the node tracks. With 0, only memory limits them. */
  keysMax(): number;
  /** Null stands for all keys. */
  invalidate(keys: readonly string[] | null): void;
  mayRead(change: Change): boolean;
}

export class Tracker {
  options: TrackingOptions;
  readonly client: TrackingClient;
  /** The keys that the client may have cached. */
  readonly keys = new Set<string>();
  /** False until the client is told that tracking is on. */
  isActive = false;
  /** CLIENT CACHING has reversed the default for the next command or transaction. */
  isReversed = false;
  isRedirectBroken = false;
  /** The unanswered commands with a script whose reads are tracked. Each has the undeclared keys reported so far. */
  readonly scriptReads = new Set<Set<string>>();
  /** The unanswered writes of the client by key. The tag of a write is known only when it ends. */
  readonly #writes = new Map<string, { count: number; readonly heard: Set<string> }>();
  readonly #ownTags = new Set<string>();

  constructor(options: TrackingOptions, client: TrackingClient) {
    this.options = options;
    this.client = client;
  }

  /** Whether the keys of the next read are tracked. */
  get tracksReads(): boolean {
    const { mode } = this.options;
    return mode !== 'bcast' && (mode === 'optin') === this.isReversed;
  }

  /** NOLOOP skips the changes with this tag. Without a key, those of all keys. */
  noteOwn(tag: string, key = ''): void {
    if (this.#ownTags.add(`${tag} ${key}`).size > OWN_TAGS_MAX)
      this.#ownTags.delete(this.#ownTags.values().next().value as string);
  }

  /** Returns whether the client must be told now. Otherwise the change is its own, or `endWrite` decides. */
  hear({ key, tag }: Change): boolean {
    const write = this.#writes.get(key);
    write?.heard.add(tag);
    return write === undefined && !this.#isSkipped(key, tag);
  }

  beginWrite(key: string): void {
    const write = this.#writes.get(key) ?? { count: 0, heard: new Set() };
    write.count++;
    this.#writes.set(key, write);
  }

  /** Returns whether to invalidate the key. A client must see its own write, even if no replica has reported it yet. */
  endWrite(key: string): boolean {
    const write = this.#writes.get(key);
    if (write === undefined) return !this.options.noLoop;
    const hasForeign = [...write.heard].some((tag) => !this.#isSkipped(key, tag));
    write.heard.clear();
    if (--write.count === 0) this.#writes.delete(key);
    return hasForeign || !this.options.noLoop;
  }

  #isSkipped(key: string, tag: string): boolean {
    return this.options.noLoop && (this.#ownTags.has(`${tag} ${key}`) || this.#ownTags.has(`${tag} `));
  }
}
