/** Chooses the backup from which a restore to a moment starts. */
import { comparePositions } from '@kvd/node/internal';
import { CliError } from '../../errors.ts';
import { byCluster } from '../backup/clusters.ts';
import type { Manifest, StoredCut } from '../backup/manifest.ts';
import type { BackupStore } from '../backup/store.ts';
import { type DatabaseHistory, positionOf } from './database-history.ts';
import type { Moment } from './moment.ts';

export interface Start {
  readonly manifest: Manifest;
  readonly cut: StoredCut;
}

/** `live` is the restored database in the target's cluster, and `id` the backup that the user has named. Throws CliError. */
export async function chooseStart(
  store: BackupStore,
  live: DatabaseHistory,
  { moment, id }: { readonly moment: Moment; readonly id: string | undefined },
): Promise<Start> {
  await store.checkKey();
  const manifests = id === undefined ? await store.manifests() : [await store.manifest(id)];
  const latestOf = (some: readonly Manifest[]): Start | readonly [] =>
    some
      .flatMap((manifest) => (manifest.cuts ?? []).map((cut) => ({ manifest, cut })))
      .findLast(({ cut }) => cut.database === live.database && isBefore(cut, moment)) ?? [];
  const clusters = await byCluster(store, manifests);
  const starts = clusters.flatMap(latestOf);
  const refuse = (problem: string, advice: string): never => {
    throw new CliError('CLI_NOT_AVAILABLE', `${problem}. Nothing was written; ${advice}`);
  };
  const listAdvice = `"kvctl backup list ${store.options.location}" shows which times are covered`;
  if (starts.length === 0)
    refuse(
      id === undefined
        ? `no backup from before that moment has a change log of database ${live.database}`
        : `backup ${id} is not from before that moment, or has no change log of database ${live.database}`,
      listAdvice,
    );
  // A position names its log, but a time fits the backups of every cluster.
  const ownLog = typeof moment === 'number' && clusters.length > 1 ? await live.logName() : undefined;
  return (
    starts.findLast(({ cut }) => ownLog === undefined || positionOf(cut.position).log === ownLog) ??
    refuse(
      `${store.options.location} has backups of several clusters, and none from before that moment is of this cluster's present change log`,
      `name the backup to start from with --id ${starts.map(({ manifest }) => manifest.id).join(' or --id ')}`,
    )
  );
}

function isBefore({ position: text, timeMs }: StoredCut, moment: Moment): boolean {
  if (typeof moment === 'number') return timeMs <= moment;
  const position = positionOf(text);
  return position.log === moment.log && comparePositions(position, moment) < 0;
}
