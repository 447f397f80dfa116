/**
 * A database that was consistent or single-slot must be so again before it gets its keys: a layout can change only while
 * the database is empty. Keys of a spread database work in every layout, and any number of shards will do.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { CliError } from '../../errors.ts';
import { shardsOption } from '../shards.ts';
import { ALL_DATABASES, type ClusterClient } from '../transfer/cluster-client.ts';
import { hasExpired, hasSiblings } from '../transfer/key-data.ts';
import { liveDatabases } from '../transfer/layouts.ts';
import { IN_CONSISTENT_DATABASE, UnfitSiblings } from '../transfer/unfit-siblings.ts';
import { type RestoreOptions, type RestoreSource, selectsAllKeys } from './request.ts';
import { SelectedKeys } from './selected-keys.ts';

const FIRST_PART_MS = 60_000;
const POLL_MS = 500;

export interface LayoutChange {
  readonly database: number;
  readonly layout: 'single-slot' | 'consistent';
  /** Set if there are several. */
  readonly shards?: number;
}

/** Changes nothing. Throws CliError if a database cannot get its layout. */
export async function planLayouts(
  client: ClusterClient,
  source: RestoreSource,
  { selection, into, keepsLayout }: RestoreOptions,
): Promise<readonly LayoutChange[]> {
  const stored = (['single-slot', 'consistent'] as const)
    .flatMap((layout) =>
      source.readers.flatMap((reader) =>
        reader.databasesWith(layout).map((from) => ({ from, layout, shards: reader.shardCount(from) })),
      ),
    )
    .filter(({ from }) => from === (selection.database ?? from));
  if (keepsLayout || stored.length === 0) return [];
  const live = await liveDatabases(client);
  // A user who is confined to some keys can neither see nor change a layout.
  if (live === undefined && !selectsAllKeys(selection)) return [];
  const hasSelected = (database: number): boolean => {
    const [first] = new SelectedKeys(source, { ...selection, database });
    return first !== undefined;
  };
  const changes: LayoutChange[] = [];
  for (const { from, layout, shards } of stored) {
    const database = into ?? from;
    const present = live?.[database]?.['layout'];
    if (present === layout || !(selectsAllKeys(selection) || hasSelected(from))) continue;
    const keys = present === undefined ? 0 : await client.keyCount([database]);
    if (keys > 0) {
      throw new CliError(
        'CLI_NOT_AVAILABLE',
        `database ${from} of the ${source.kind} is ${layout}, but database ${database} of the cluster is ${present} and has ${keys} ${keys === 1 ? 'key' : 'keys'}, so it cannot change. Nothing was written; look with "kvctl -n ${database} scan" and empty it with FLUSHDB, or restore into an empty database with -n ${from} --into N, or accept ${present} with --keep-layout`,
      );
    }
    changes.push({ database, layout, ...(shards > 1 && { shards }) });
  }
  return changes;
}

/** Changes nothing. Throws CliError if keys with siblings would go into a consistent database. */
export async function checkSiblingsFit(
  client: ClusterClient,
  source: RestoreSource,
  { selection, into, keepsLayout }: RestoreOptions,
): Promise<void> {
  const live = await liveDatabases(client);
  // A consistent database of the source has no siblings, and a single-slot one gives the target its layout.
  const safe = source.readers.flatMap((reader) => [
    ...reader.databasesWith('consistent'),
    ...(keepsLayout ? [] : reader.databasesWith('single-slot')),
  ]);
  const suspects = (selection.database === undefined ? ALL_DATABASES : [selection.database]).filter(
    (from) => !safe.includes(from) && live?.[into ?? from]?.['layout'] === 'consistent',
  );
  if (suspects.length === 0) return;
  const unfit = new UnfitSiblings();
  const database = suspects.length === 1 ? suspects[0] : undefined;
  for (const stored of new SelectedKeys(source, { ...selection, database }))
    if (suspects.includes(stored.database) && hasSiblings(stored) && !hasExpired(stored)) unfit.add(stored);
  unfit.check(IN_CONSISTENT_DATABASE, 'Nothing was written');
}

/** Throws CliError. */
export async function applyLayouts(client: ClusterClient, changes: readonly LayoutChange[]): Promise<void> {
  for (const { database, layout, shards } of changes) {
    await client
      .command(0, ['KVD.DATABASE', 'SET', `${database}`, layout, ...shardsOption(shards)])
      .catch((cause: unknown) => {
        if (!(cause instanceof CliError)) throw cause;
        const problem = `database ${database} cannot become ${layout}: ${cause.message}`;
        throw new CliError(cause.code, `${problem}. No key was written; --keep-layout accepts the layout that it has`, {
          cause,
        });
      });
  }
}

/** Waits until another run has made the changes. Throws CliError. */
export async function awaitLayouts(client: ClusterClient, changes: readonly LayoutChange[]): Promise<void> {
  const untilMs = performance.now() + FIRST_PART_MS;
  for (const { database, layout } of changes) {
    while ((await liveDatabases(client))?.[database]?.['layout'] !== layout) {
      if (performance.now() > untilMs)
        throw new CliError(
          'CLI_NOT_AVAILABLE',
          `part 1 has not made database ${database} ${layout}. Nothing was written; start it first`,
        );
      await sleep(POLL_MS);
    }
  }
}
