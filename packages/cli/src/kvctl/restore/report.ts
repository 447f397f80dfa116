/** Prints what a restore has done, or would do. Both functions return the exit code. */
import { shown } from '../../byte-text.ts';
import { EXIT_CODES } from '../../exit-codes.ts';
import { jsonBytesAs, printable } from '../../output.ts';
import { type Output, print } from '../context.ts';
import type { LoadReport } from '../transfer/writing/loader.ts';
import type { ExistingKeys } from './existing-keys.ts';
import { layoutName } from '../shards.ts';
import type { LayoutChange } from './layouts.ts';
import type { RestoreOptions, RestoreSource } from './request.ts';
import type { SelectedKeys } from './selected-keys.ts';
import type { SettingsRestore } from './settings.ts';

const PRINTED_KEYS_MAX = 20;
/** Fewer keys take only seconds either way. */
const SLOW_KEYS_MIN = 100_000;

export interface Run {
  readonly source: RestoreSource;
  readonly options: RestoreOptions;
  readonly layouts: readonly LayoutChange[];
  readonly selected: SelectedKeys;
  readonly existing: ExistingKeys;
}

export function reportPreview(output: Output, run: Run, { expired }: { readonly expired: number }): number {
  const { source, options, layouts, selected, existing } = run;
  const problems = [...selected.unmatched(), ...selected.incomplete];
  const missing = selected.count - expired - existing.count;
  const lines = [
    ...source.remarks,
    ...problems,
    ...layouts.map(({ database, layout, shards }) => `would make database ${database} ${layoutName(layout, shards)}`),
    ...existingLines(existing, options.replaces ? 'would replace' : 'would skip'),
    `${missing} keys are missing from the cluster, ${expired} have expired, and ${existing.count} exist, of which ${existing.different} differ`,
    `${source.kind} ${source.id} has ${selected.count} such keys${inDatabases(run)}; nothing was written`,
  ];
  const kept = options.replaces ? 0 : existing.count;
  print(output, { ...commonFields(run), keys: selected.count, missing, kept, expired, problems }, lines.map(printable));
  return problems.length === 0 ? EXIT_CODES.ok : EXIT_CODES.failed;
}

export function reportRestore(
  output: Output,
  run: Run,
  { loaded, settings }: { readonly loaded: LoadReport; readonly settings: SettingsRestore },
): number {
  const { source, options, layouts, selected, existing } = run;
  const { failures, uncertain, ...counts } = loaded;
  const { keyspaces, users, libraries, sizeLimits } = settings.counts;
  const failed = [
    ...selected.unmatched(),
    ...settings.problems,
    ...failures.map(({ database, key, reason }) => `key ${shown(key)} of database ${database}: ${reason}`),
  ];
  const doubts = [
    ...selected.incomplete,
    ...uncertain.map(
      ({ database, key }) =>
        `list ${shown(key)} of database ${database}: a node failed while it was written, so it may have items twice; restore it again with --key and --replace when all nodes are up`,
    ),
  ];
  const differing =
    existing.different === 0
      ? 'none differs'
      : `${existing.different} of them differ, and --key NAME --replace overwrites one`;
  const lines = [
    ...source.remarks,
    ...layouts.map(({ database, layout, shards }) => `made database ${database} ${layoutName(layout, shards)}`),
    ...existingLines(existing, options.replaces ? 'replaced' : 'skipped'),
    ...failed.map((problem) => `not restored: ${problem}`),
    ...doubts.map((problem) => `check ${problem}`),
    `${source.kind} ${source.id}: ${counts.written} keys restored, ${counts.expired} had expired, ${counts.failed} failed${inDatabases(run)}`,
    ...slowPathLines(loaded),
    ...unlessZero(counts.kept, `${counts.kept} keys exist and were left as they are; ${differing}`),
    ...unlessZero(keyspaces + users, `${keyspaces} keyspace settings and ${users} users restored`),
    ...unlessZero(libraries, `${libraries} function libraries restored`),
    ...unlessZero(sizeLimits, `${sizeLimits} size limits restored`),
    ...unlessZero(settings.skippedUsers, `the backup also has ${settings.skippedUsers} users; --users restores them`),
  ];
  const problems = [...failed, ...doubts];
  print(output, { ...commonFields(run), ...counts, ...settings.counts, problems }, lines.map(printable));
  return problems.length + counts.failed === 0 ? EXIT_CODES.ok : EXIT_CODES.failed;
}

function slowPathLines({ written, bulk }: LoadReport): readonly string[] {
  const slow = written - (bulk?.keys ?? 0);
  if (slow < SLOW_KEYS_MIN || bulk?.obstacle === undefined) return [];
  return [`${slow} keys were written one by one, which is slower: ${bulk.obstacle}`];
}

function commonFields({ source: { id, timeMs }, options, layouts, selected, existing }: Run): object {
  return {
    id,
    timeMs,
    databases: selected.databases(),
    into: options.into ?? null,
    layouts,
    replaced: options.replaces ? existing.count : 0,
    different: existing.different,
    existing: existing.named.map(({ database, key, difference = null }) => ({
      database,
      ...jsonBytesAs('key', key),
      difference,
    })),
  };
}

/** Equal keys are named only if all keys fit, so that they never bury one that differs. */
function existingLines({ named, count, different }: ExistingKeys, verb: string): readonly string[] {
  const printed = named.slice(0, Math.min(PRINTED_KEYS_MAX, count <= PRINTED_KEYS_MAX ? count : different));
  const rest = count - printed.length;
  return [
    ...printed.map(
      ({ database, key, difference = 'equal' }) => `${verb} key ${shown(key)} of database ${database}: ${difference}`,
    ),
    ...unlessZero(
      rest,
      `${verb} ${rest}${printed.length > 0 ? ' more' : ''} keys, of which ${different - printed.length} differ; --json names the first ${named.length}`,
    ),
  ];
}

function inDatabases({ selected, options: { into } }: Run): string {
  const databases = selected.databases();
  if (databases.length === 0) return '';
  if (into !== undefined) return `, from database ${databases[0]} into ${into}`;
  return `, in ${databases.length === 1 ? 'database' : 'databases'} ${databases.join(', ')}`;
}

function unlessZero(count: number, line: string): readonly string[] {
  return count === 0 ? [] : [line];
}
