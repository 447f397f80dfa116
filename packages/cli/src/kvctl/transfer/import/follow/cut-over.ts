/** The end of `--follow`: applies the last writes, makes sure that no more can come, and compares both sides. */
import { setTimeout as sleep } from 'node:timers/promises';
import { idOf, type KeyName, type KeyProblem } from '../../key-data.ts';
import type { RedisSource } from '../redis/redis-source.ts';
import { clientDeletesOf, expectHeartbeat } from '../redis/source-watch.ts';
import { ONLY_IN_KVD, type Verification } from '../verify.ts';
import type { Follower } from './follower.ts';

export interface CutOverDependencies {
  /** Compares all keys, or only the named ones. Undefined with --no-verify. */
  readonly compare: ((only?: readonly KeyName[]) => Promise<Verification>) | undefined;
  /** Whether every member of the cluster is up. */
  readonly isHealthy: () => Promise<boolean>;
  /** Called repeatedly while a replica's primary is silent. */
  readonly onWait: () => void;
}

export interface CutOverReport {
  readonly verification: Verification | undefined;
  /** The keys that differed at first. */
  readonly copiedAgain: readonly KeyProblem[];
  readonly problems: readonly string[];
}

/** The source must have had no write for this long. */
const QUIET_MS = 1000;
const STILL_WRITTEN = 'the source is still being written, and kvd lacks the later writes';

export async function cutOver(
  follower: Follower,
  source: RedisSource,
  { compare, isHealthy, onWait }: CutOverDependencies,
): Promise<CutOverReport> {
  const writeCount = async (): Promise<number> => {
    await follower.drain();
    return follower.clientWrites + follower.libraryChanges + (await clientDeletesOf(source));
  };
  const writesBefore = await writeCount();
  const isQuiet = async (): Promise<boolean> => (await writeCount()) === writesBefore;
  const quiet = sleep(QUIET_MS);
  if (follower.uncertain.size > 0 && (await isHealthy())) await follower.settleUncertain();
  await quiet;
  const heartbeat = await expectHeartbeat(source, onWait);
  await source.refresh();
  const copied = new Map<string, KeyProblem>();
  // A source that is being written differs anyway.
  let verification = (await isQuiet()) ? await compare?.() : undefined;
  // Redis does not replicate everything, such as the delivery counts that XREADGROUP … 0 raises.
  while (compare !== undefined && verification?.different && (await isQuiet())) {
    const { compared, different, differences } = verification;
    // A key that only kvd has may be a client's only copy, so it is reported and kept.
    const stale = differences.filter(
      (name) =>
        name.reason !== ONLY_IN_KVD &&
        ![follower.failures, follower.rounded, copied].some((keys) => keys.has(idOf(name))),
    );
    for (const name of stale) copied.set(idOf(name), name);
    await follower.copy(stale);
    verification = { ...(await compare(different > differences.length ? undefined : differences)), compared };
    if (stale.length === 0) break;
  }
  const problems = [await heartbeat(), (await isQuiet()) ? undefined : STILL_WRITTEN];
  return { verification, copiedAgain: [...copied.values()], problems: problems.filter((each) => each !== undefined) };
}
