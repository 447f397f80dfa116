/** The layouts of the databases that an import fills. A layout can change only while its database is empty. */
import { CliError } from '../../errors.ts';
import { layoutName, shardsOption } from '../shards.ts';
import { type ClusterClient, DATABASES } from './cluster-client.ts';
import { unlessForbidden } from './writing/loading-marker.ts';

export type Layout = 'consistent' | 'single-slot' | 'spread';

export class Layouts {
  readonly #client: ClusterClient;
  readonly #wanted: Layout | undefined;
  readonly #shards: number | undefined;
  readonly #applied = new Map<number, Promise<unknown>>();

  /** Without `wanted`, each database keeps its layout. */
  constructor(client: ClusterClient, wanted: Layout | undefined, shards?: number) {
    this.#shards = shards;
    this.#client = client;
    this.#wanted = wanted;
  }

  /** Throws CliError if one of the databases cannot get the layout. */
  async check(databases: readonly number[]): Promise<void> {
    if (this.#wanted === undefined) return;
    const differs = (layout: string, shards: number): boolean =>
      layout !== this.#wanted || shards !== (this.#shards ?? shards);
    for (const database of await this.#where(differs, databases)) {
      const keys = await this.#client.keyCount([database]);
      if (keys === 0) continue;
      const problem = `database ${database} of kvd is not empty, so it cannot become ${layoutName(this.#wanted, this.#shards)}`;
      throw new CliError('CLI_NOT_AVAILABLE', `${problem}; FLUSHDB deletes its ${keys} keys. Nothing was imported`);
    }
  }

  /** Call it before each write to the database. Throws CliError. */
  async apply(database: number): Promise<void> {
    if (this.#wanted === undefined || database >= DATABASES) return;
    if (!this.#applied.has(database))
      this.#applied.set(
        database,
        this.#client.command(0, ['KVD.DATABASE', 'SET', `${database}`, this.#wanted, ...shardsOption(this.#shards)]),
      );
    await this.#applied.get(database);
  }

  /** Returns those of the databases that will be consistent when they get their keys. */
  async consistent(databases: readonly number[]): Promise<readonly number[]> {
    if (this.#wanted === undefined) return this.#where((layout) => layout === 'consistent', databases);
    return this.#wanted === 'consistent' ? databases : [];
  }

  /** For the user who imports a standalone server, and has not chosen a layout. */
  async advice(databases: readonly number[]): Promise<readonly string[]> {
    const spread = this.#wanted === undefined ? await this.#where((layout) => layout === 'spread', databases) : [];
    if (spread.length === 0) return [];
    const which = spread.length === 1 ? `database ${spread[0]}` : `the databases ${spread.join(', ')}`;
    return [
      `kvd spreads the keys of ${which} over all slots, so a script or transaction on unrelated keys gets CROSSSLOT. BullMQ, Celery, Sidekiq and RQ need --consistent, which can be set only while the database is empty. --always-writable hides this warning`,
    ];
  }

  async #where(
    matches: (layout: string, shards: number) => boolean,
    databases: readonly number[],
  ): Promise<readonly number[]> {
    const live = await liveDatabases(this.#client);
    return databases.filter((database) => {
      const { layout = 'spread', shards = 1 } = live?.[database] ?? {};
      return matches(layout, Number(shards));
    });
  }
}

/** The fields of KVD.DATABASE LIST as text, by database. Undefined if the user may not ask. */
export async function liveDatabases(
  client: ClusterClient,
): Promise<readonly Readonly<Record<string, string>>[] | undefined> {
  const listed = await client.read(0, (channel) => channel.send(['KVD.DATABASE', 'LIST']).catch(unlessForbidden));
  return (listed as unknown[][] | undefined)?.map((flat) =>
    Object.fromEntries(flat.flatMap((name, i) => (i % 2 === 0 ? [[String(name), String(flat[i + 1])]] : []))),
  );
}
