/**
 * Keeps a session's settings on every connection of a client. A node forgets them with the connection, so they are sent
 * again on each new one: behind node-redis's handshake, and ahead of the commands that have waited for it.
 */
import { type SessionChange, sessionWords } from './consistency-commands.ts';
import { KvdError, kvdErrorOf } from './kvd-error.ts';
import type { AnyClient } from './sender.ts';

interface Connection {
  readonly isReady: boolean;
  readonly options: { readonly disableOfflineQueue?: boolean };
  on(event: string, listener: () => void): unknown;
  sendCommand(words: readonly string[], options?: { readonly asap: boolean }): Promise<unknown>;
}

/** A single client is its own connection. A cluster client has one for each node that it has used. */
interface Client extends Connection {
  readonly _self: Client;
  /** Only a single client has this. */
  readonly socketEpoch?: number;
  readonly nodeByAddress?: ReadonlyMap<string, { readonly client?: Connection }>;
  emit(event: 'error', error: Error): unknown;
}

const sessions = new WeakMap<Client, HeldSession>();

export class HeldSession {
  readonly #client: Client;
  /** The accepted changes, oldest first. A change replaces an earlier one of the same settings. */
  readonly #changes = new Map<string, readonly string[]>();
  readonly #watched = new WeakSet<Connection>();

  private constructor(client: Client) {
    this.#client = client;
    client.on('node-connect', () => this.#watchNewConnections());
    this.#watchNewConnections();
  }

  /** Views of a client, such as those of `withTypeMapping`, share its session. */
  static of(view: AnyClient): HeldSession {
    const client = (view as unknown as Client)._self;
    if (client.nodeByAddress === undefined && client.socketEpoch === undefined)
      throw new TypeError('a pool or a Sentinel client cannot hold a session; pass the options with each command');
    return sessions.getOrInsertComputed(client, () => new HeldSession(client));
  }

  /** `sendToOne` has a node check the change. A change that it refuses is not kept. */
  async change(change: SessionChange, sendToOne: () => Promise<unknown>): Promise<void> {
    const words = ['KVD.SESSION', ...sessionWords(change)];
    await sendToOne();
    if (change === 'reset') this.#changes.clear();
    else {
      const settings = Object.entries(change).filter(([, value]) => value !== undefined);
      const name = settings.map(([name, value]) => (name === 'preset' ? value : name)).join();
      this.#changes.delete(name);
      this.#changes.set(name, words);
    }
    const replies = this.#connections().map((connection) =>
      connection.isReady ? this.#send(connection, words, false) : this.#sendInBackground(connection, words, false),
    );
    await Promise.all(replies);
  }

  #connections(): Connection[] {
    const nodes = this.#client.nodeByAddress?.values();
    return nodes === undefined ? [this.#client] : [...nodes].flatMap(({ client }) => client ?? []);
  }

  #watchNewConnections(): void {
    for (const connection of this.#connections()) {
      if (this.#watched.has(connection)) continue;
      this.#watched.add(connection);
      // node-redis sends the waiting commands with its handshake, before `ready`. Without a queue, it takes none earlier.
      connection.on(connection.options.disableOfflineQueue ? 'ready' : 'connect', () => this.#restore(connection));
      this.#restore(connection);
    }
  }

  #restore(connection: Connection): void {
    // Each command goes to the front of the queue, so the last one is queued first.
    for (const words of [...this.#changes.values()].reverse()) this.#sendInBackground(connection, words, true);
  }

  #sendInBackground(connection: Connection, words: readonly string[], asap: boolean): void {
    this.#send(connection, words, asap).catch((error: KvdError) => {
      const message = `the session could not be restored on a new connection: ${error.message}`;
      this.#client.emit('error', new KvdError(error.code, message, { cause: error }));
    });
  }

  /** A lost connection is no failure, because its successor gets the settings. */
  async #send(connection: Connection, words: readonly string[], asap: boolean): Promise<void> {
    try {
      await connection.sendCommand(words, { asap });
    } catch (cause) {
      const error = kvdErrorOf(cause as Error, false);
      if (!['DISCONNECTED', 'CLOSED'].includes(error.code)) throw error;
    }
  }
}
