/** Chooses the backup from which a restore to a moment starts, and checks that its changes reach the moment. */
import { comparePositions, type Position } from '@kvd/node/internal';
import { CliError } from '../../errors.ts';
import { byCluster } from '../backup/clusters.ts';
import type { Manifest, StoredCut } from '../backup/manifest.ts';
import type { BackupStore } from '../backup/store.ts';
import { chainsOf, chunksIn, continues } from './archive.ts';
import { type DatabaseHistory, positionOf, unlessOfOtherLog } from './database-history.ts';

/** A time is included, and the transaction at a position is not. */
export type Moment = number | Position;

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
  const start =
    starts.findLast(({ cut }) => ownLog === undefined || positionOf(cut.position).log === ownLog) ??
    refuse(
      `${store.options.location} has backups of several clusters, and none from before that moment is of this cluster's present change log`,
      `name the backup to start from with --id ${starts.map(({ manifest }) => manifest.id).join(' or --id ')}`,
    );
  const untilMs = await endBefore(moment, start.cut, store, live);
  if (untilMs !== undefined)
    refuse(
      `the changes of database ${live.database} are known only up to ${new Date(untilMs).toISOString()}`,
      `choose an earlier moment, or back up its cluster again. ${listAdvice}`,
    );
  return start;
}

function isBefore({ position: text, timeMs }: StoredCut, moment: Moment): boolean {
  if (typeof moment === 'number') return timeMs <= moment;
  const position = positionOf(text);
  return position.log === moment.log && comparePositions(position, moment) < 0;
}

/** The time at which the changes after the cut end, if that is before the moment. */
async function endBefore(
  moment: Moment,
  cut: StoredCut,
  store: BackupStore,
  live: DatabaseHistory,
): Promise<number | undefined> {
  const chain = chainsOf(await chunksIn(store)).findLast((each) => continues(each, cut));
  const [end, untilMs] = [chain?.to ?? cut.position, Math.max(chain?.toMs ?? 0, cut.timeMs)];
  if (typeof moment === 'number' ? moment <= untilMs : comparePositions(moment, positionOf(end)) <= 0) return undefined;
  return (await live.read(end, 'COUNT', '1').catch(unlessOfOtherLog)) === undefined ? untilMs : undefined;
}
