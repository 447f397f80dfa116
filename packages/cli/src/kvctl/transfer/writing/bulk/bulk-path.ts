/**
 * Decides which keys are loaded as tables. Tables must not overlap, so keys that come in another order than nodes store
 * them in are sorted first. That pays only for an empty database.
 */
import { type LoadPlan, slotOf } from '@kvd/node/internal';
import { ErrorReply } from '../../../wire.ts';
import { type ClusterClient, DATABASES } from '../../cluster-client.ts';
import type { KeyData } from '../../key-data.ts';
import { encodeKey } from './encoded-keys.ts';
import { KeySorter } from './key-sorter.ts';
import { type PageListener, PageSender } from './page-sender.ts';

export class BulkPath {
  readonly #client: ClusterClient;
  readonly #listener: PageListener;
  readonly #sender: PageSender;
  /** By database. */
  readonly #plans: Promise<LoadPlan | undefined>[] = [];
  readonly #sorter: KeySorter | undefined;
  /** Set once the path takes no more keys. */
  #finished: Promise<void> | undefined;

  constructor(client: ClusterClient, listener: PageListener, needsSorting: boolean) {
    this.#client = client;
    this.#listener = listener;
    this.#sender = new PageSender(client, listener);
    this.#sorter = needsSorting ? new KeySorter() : undefined;
  }

  /** Resolves with false if the caller has to write the key. Otherwise the listener will hear of it. */
  async add(data: KeyData): Promise<boolean> {
    if (data.database >= DATABASES) return false;
    const plan = await (this.#plans[data.database] ??= this.#planOf(data.database));
    if (this.#finished !== undefined) return this.#finished.then(() => false);
    const key = plan && encodeKey(data, plan.slot ?? slotOf(data.key));
    if (key === undefined) return false;
    if (this.#sorter === undefined) await this.#sender.add(key);
    else if (!this.#sorter.add(key)) {
      this.#listener.refused(new Error('there is no room to sort more keys in TMPDIR'));
      await this.finish();
    }
    return true;
  }

  finish(): Promise<void> {
    return (this.#finished ??= this.#sendRest());
  }

  close(): void {
    this.#sender.close();
    this.#sorter?.close();
  }

  async #sendRest(): Promise<void> {
    for (const key of this.#sorter?.sorted() ?? []) await this.#sender.add(key);
    await this.#sender.flush();
  }

  async #planOf(database: number): Promise<LoadPlan | undefined> {
    try {
      const reply = await this.#client.run(database, (channel) => channel.send(['KVD.LOAD', 'PLAN']));
      const plan = JSON.parse(String(reply)) as LoadPlan;
      this.#sender.runEnds = plan.runEnds;
      const keys = this.#sorter && (await this.#client.run(database, (channel) => channel.send(['DBSIZE'])));
      return keys ? void this.#listener.refused(new Error('the database is not empty')) : plan;
    } catch (error) {
      if (!(error instanceof ErrorReply)) throw error;
      return void this.#listener.refused(error);
    }
  }
}
