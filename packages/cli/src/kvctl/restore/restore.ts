/**
 * `kvctl restore`: writes the keys of a backup or a kept flush into a running cluster, as new writes. So the cluster may
 * have any size, it issues its own dots, and a restored key replaces a later delete.
 *
 *   check the layouts ─► set them ─► settings ─► keys ─► size limits ─► report
 */
import type { StoredKey } from '@kvd/node/backup';
import { SLOT_COUNT } from '@kvd/node/internal';
import { Steps } from '../backup/work.ts';
import { type CommandContext, warn } from '../context.ts';
import { ClusterClient } from '../transfer/cluster-client.ts';
import { idOf, withoutSiblings } from '../transfer/key-data.ts';
import { ExistingKeys } from './existing-keys.ts';
import { loadKeys, previewKeys } from './key-loading.ts';
import { applyLayouts, awaitLayouts, checkSiblingsFit, planLayouts } from './layouts.ts';
import { reportPreview, reportRestore } from './report.ts';
import { isLaterPart, needsScan, type RestoreOptions, type RestoreSource } from './request.ts';
import { SelectedKeys } from './selected-keys.ts';
import { SettingsRestore } from './settings.ts';

/** Resolves to the exit code. */
export async function restore(
  context: CommandContext,
  source: RestoreSource,
  options: RestoreOptions,
): Promise<number> {
  const { selection, into, replaces } = options;
  const client = await ClusterClient.open(context.target);
  client.onWaiting = ({ message }) => warn(context, `waiting for the cluster: ${message}`);
  try {
    using steps = new Steps(context.terminal, context.json ? 'json' : 'text');
    const layouts = await planLayouts(client, source, options);
    if (!options.dropsSiblings) await checkSiblingsFit(client, source, options);
    const selected = new SelectedKeys(source, selection);
    const existing = new ExistingKeys(client, source.kind === 'backup' ? 'in the backup' : 'before the flush');
    const read = needsScan(selection) ? tracked(selected, steps) : selected;
    const moved = into === undefined ? read : movedTo(into, read);
    const keys = options.dropsSiblings ? Iterator.from(moved).map(withoutSiblings) : moved;
    const run = { source, options, layouts, selected, existing };
    if (options.isDryRun) return reportPreview(context, run, await previewKeys(keys, client, existing));
    source.onProgress?.('begun');
    await (isLaterPart(options) ? awaitLayouts : applyLayouts)(client, layouts);
    const settings = new SettingsRestore(isLaterPart(options) ? undefined : source.settings, options);
    await settings.beforeKeys(context.connection);
    const loaded = await loadKeys(keys, context.target, {
      existing,
      replaces,
      incomplete: incompleteIds(source, options),
      onWaiting: client.onWaiting,
    });
    await settings.afterKeys(client);
    if (loaded.failed + loaded.uncertain.length === 0) source.onProgress?.('finished');
    const exitCode = reportRestore(context, run, { loaded, settings });
    if (!options.dropsSiblings) selected.mixed.check('a restore', 'They were restored with only their latest type');
    return exitCode;
  } finally {
    client.close();
  }
}

function incompleteIds({ readers }: RestoreSource, { selection, into }: RestoreOptions): ReadonlySet<string> {
  const names = readers
    .flatMap((reader) => [...reader.incompleteKeys()])
    .filter(({ database }) => database === (selection.database ?? database));
  return new Set(names.map(({ database, key }) => idOf({ database: into ?? database, key })));
}

function* movedTo(database: number, keys: Iterable<StoredKey>): Generator<StoredKey> {
  for (const stored of keys) yield { ...stored, database };
}

function* tracked(keys: Iterable<StoredKey>, steps: Steps): Generator<StoredKey> {
  let advance = steps.begin(SLOT_COUNT, 'slots', 1);
  let slot = 0;
  for (const key of keys) {
    // Each consistent or flushed database is a pass of its own.
    if (key.slot < slot) [advance, slot] = [steps.begin(SLOT_COUNT, `slots of database ${key.database}`, 1), 0];
    if (key.slot > slot) advance(key.slot - slot);
    slot = key.slot;
    yield key;
  }
  steps[Symbol.dispose]();
}
