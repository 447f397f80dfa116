/**
 * Makes the scripts of one member known to the others. Nothing is stored on disk, as in Redis.
 *
 *   SCRIPT LOAD, SCRIPT FLUSH ─► all members that can be reached, before the client is answered
 *   EVAL of a new body        ─► two other members, so that it outlives this one
 *   an unknown digest         ─► asked of all members that can be reached
 *   a new connection          ─► the digests of the loaded scripts are offered, and the member fetches what it lacks
 *
 * Every message carries the time of the last flush, so a member that has missed one brings no script back.
 */
import { Buffer } from 'node:buffer';
import type { HybridTime, Millis, ScriptsMessage, ScriptsReplyMessage, SharedScript } from '@kvd/replication';
import { sha1Hex } from '@kvd/redis';
import type { MachineDependencies } from '../cluster/driver/effects.ts';
import { type Script, ScriptCache } from './script-cache.ts';

/** A member that is silent for this long is no longer waited for. */
const TIMEOUT_MS = 1000;
const COPIES_OF_EVALUATED = 2;

export interface SharedScriptsDependencies extends Pick<MachineDependencies, 'out' | 'nextStream' | 'now' | 'run'> {
  /** The other members that can be reached. */
  readonly peers: () => readonly string[];
  readonly hybridNow: () => HybridTime;
}

type Content = Partial<Pick<ScriptsMessage, 'scripts' | 'offered' | 'wanted'>>;

interface Exchange {
  readonly awaited: Set<string>;
  readonly wanted: readonly string[];
  readonly untilMs: Millis;
  readonly done: () => void;
}

export class SharedScripts {
  readonly #deps: SharedScriptsDependencies;
  readonly #cache = new ScriptCache();
  /** By stream. */
  readonly #exchanges = new Map<number, Exchange>();
  /** Offered scripts that were asked for. All members offer the same ones to a node that has just started. */
  readonly #fetching = new Set<string>();
  /** Offers of members that have dialled this node before it had a connection to them. */
  readonly #earlyOffers = new Map<string, readonly string[]>();
  #isStopped = false;

  constructor(dependencies: SharedScriptsDependencies) {
    this.#deps = dependencies;
  }

  /** The number of scripts at this node. */
  get size(): number {
    return this.#cache.size;
  }

  /** Looks only at this node. */
  get(digest: string): Script | undefined {
    return this.#cache.get(digest);
  }

  /** Stores the body at this node alone. */
  keep(digest: string, body: Uint8Array, isLoaded = false): Script {
    const script = { digest, body: copyOf(body), storedAt: this.#nextTime(), isLoaded };
    this.#cache.add(script);
    return script;
  }

  /** For the body of an EVAL. */
  share(digest: string, body: Uint8Array): Script {
    const script = this.keep(digest, body);
    this.#exchange(this.#deps.peers().slice(0, COPIES_OF_EVALUATED), { scripts: [script] }, () => {});
    return script;
  }

  load(digest: string, body: Uint8Array, done: () => void): void {
    this.#exchange(this.#deps.peers(), { scripts: [this.keep(digest, body, true)] }, done);
  }

  flush(done: () => void): void {
    this.#cache.flush(this.#nextTime());
    this.#exchange(this.#deps.peers(), {}, done);
  }

  /** Calls back once this node has all of the scripts that any reachable member has. */
  fetch(digests: readonly string[], done: () => void): void {
    const wanted = this.#lacking(digests);
    if (wanted.length === 0) done();
    else this.#exchange(this.#deps.peers(), { wanted }, done);
  }

  connected(node: string): void {
    const offered = this.#cache.loadedDigests;
    const early = this.#earlyOffers.get(node) ?? [];
    this.#earlyOffers.delete(node);
    if (!this.#deps.peers().includes(node)) return;
    if (offered.length > 0 || this.#cache.flushedAt > 0) this.#exchange([node], { offered }, () => {});
    this.#fetchOffered(node, early);
  }

  receive(from: string, message: ScriptsMessage | ScriptsReplyMessage): void {
    this.#cache.flush(message.flushedAt);
    for (const script of message.scripts) this.#take(script);
    if (message.kind === 'scripts-reply') return this.#settle(message.stream, from);
    const scripts = [...new Set(message.wanted)].flatMap((digest) => this.#cache.get(digest) ?? []);
    const { flushedAt } = this.#cache;
    this.#deps.out.send(from, { kind: 'scripts-reply', stream: message.stream, flushedAt, scripts });
    this.#fetchOffered(from, message.offered);
  }

  unreachable(node: string): void {
    for (const stream of [...this.#exchanges.keys()]) this.#settle(stream, node);
  }

  tick(now: Millis): void {
    for (const [stream, { untilMs }] of this.#exchanges) {
      if (now < untilMs) return this.#deps.out.wakeAt(untilMs);
      this.#end(stream);
    }
  }

  stop(): void {
    this.#isStopped = true;
    for (const stream of [...this.#exchanges.keys()]) this.#end(stream);
  }

  #nextTime(): HybridTime {
    return Math.max(this.#deps.hybridNow(), this.#cache.latestAt + 1);
  }

  #lacking(digests: readonly string[]): readonly string[] {
    return digests.filter((digest) => this.#cache.get(digest) === undefined);
  }

  #take({ body, storedAt, isLoaded }: SharedScript): void {
    this.#cache.add({ digest: sha1Hex(body), body: copyOf(body), storedAt, isLoaded });
  }

  #fetchOffered(from: string, offered: readonly string[]): void {
    const wanted = this.#lacking(offered).filter((digest) => !this.#fetching.has(digest));
    if (wanted.length === 0) return;
    if (!this.#deps.peers().includes(from)) return void this.#earlyOffers.set(from, wanted);
    for (const digest of wanted) this.#fetching.add(digest);
    this.#exchange([from], { wanted }, () => {
      for (const digest of wanted) this.#fetching.delete(digest);
    });
  }

  #exchange(nodes: readonly string[], { scripts = [], offered = [], wanted = [] }: Content, done: () => void): void {
    const { out, nextStream, now, run } = this.#deps;
    if (nodes.length === 0 || this.#isStopped) return done();
    const [stream, untilMs] = [nextStream(), now() + TIMEOUT_MS];
    const { flushedAt } = this.#cache;
    this.#exchanges.set(stream, { awaited: new Set(nodes), wanted, untilMs, done });
    run(() => {
      out.wakeAt(untilMs);
      for (const node of nodes) out.send(node, { kind: 'scripts', stream, flushedAt, scripts, offered, wanted });
    });
  }

  /** The node has answered, or will not. */
  #settle(stream: number, node: string): void {
    const exchange = this.#exchanges.get(stream);
    if (exchange === undefined || !exchange.awaited.delete(node)) return;
    const { awaited, wanted } = exchange;
    if (awaited.size === 0 || (wanted.length > 0 && this.#lacking(wanted).length === 0)) this.#end(stream);
  }

  #end(stream: number): void {
    const exchange = this.#exchanges.get(stream);
    this.#exchanges.delete(stream);
    exchange?.done();
  }
}

/** A view, or a small buffer from Node's pool, would keep more memory than its length. */
function copyOf(bytes: Uint8Array): Buffer {
  const copy = Buffer.allocUnsafeSlow(bytes.length);
  copy.set(bytes);
  return copy;
}
