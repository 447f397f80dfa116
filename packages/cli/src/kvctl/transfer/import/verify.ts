/** Compares a source with a kvd cluster in both directions. */
import { isStagedKey } from '@kvd/node/internal';
import { StringTooLarge } from '@kvd/node/rdb';
import { CliError } from '../../../errors.ts';
import { ALL_DATABASES, type ClusterClient, DATABASES } from '../cluster-client.ts';
import { readKey, scanCluster } from '../reading/cluster-reader.ts';
import { siblingValues } from '../reading/sibling-reader.ts';
import { Fingerprint } from '../fingerprint.ts';
import {
  batchesOf,
  hasSiblings,
  type KeyData,
  type KeyName,
  type KeyProblem,
  PROBLEMS_NAMED_MAX,
  siblingsOf,
  withoutSiblings,
} from '../key-data.ts';
import type { Source, SourceKey } from '../source.ts';

export interface Verification {
  /** Keys of the source. */
  readonly compared: number;
  readonly different: number;
  /** The first PROBLEMS_NAMED_MAX of the keys that differ. */
  readonly differences: readonly KeyProblem[];
  /** The databases that were left out because only kvd has keys in them. Absent if there are none. */
  readonly otherDatabases?: readonly number[];
}

export interface VerifyOptions {
  /** Gets the number of source keys that were just compared, and may throw to end the comparison. */
  readonly onKeys: (count: number) => void;
  /** Compares these keys in place of all. */
  readonly only: readonly KeyName[] | undefined;
  /** Otherwise a database in which the source has no keys is left out, unless the whole source is empty. */
  readonly coversAllDatabases: boolean;
}

/** The two sides are read at slightly different times, so what expires this soon counts as gone on both. */
const EXPIRES_SOON_MS = 2000;
const BATCH_KEYS = 500;

export const ONLY_IN_KVD = 'only in kvd';

export async function verify(
  source: Source,
  client: ClusterClient,
  { onKeys, only, coversAllDatabases }: VerifyOptions,
): Promise<Verification> {
  const result = { compared: 0, different: 0, differences: [] as KeyProblem[] };
  const note = ({ database, key, reason }: KeyProblem): void => {
    if (result.different++ < PROBLEMS_NAMED_MAX) result.differences.push({ database, key: Buffer.from(key), reason });
  };
  const used = new Set<number>();
  await source.forEach(async (found) => {
    used.add(found.database);
    const reason = await differenceOf(found, client, source.expiryErrorMs);
    if (reason !== undefined) note({ ...found, reason });
    result.compared++;
    onKeys(1);
  }, only);
  const databases = ALL_DATABASES.filter((database) => coversAllDatabases || used.size === 0 || used.has(database));
  const storable = only?.filter(({ database }) => database < DATABASES);
  for await (const names of storable ? batchesOf(storable, BATCH_KEYS) : scanCluster(client, databases)) {
    const extra = await source.lacking(names.filter(({ key }) => !isStagedKey(key)));
    const horizonMs = Date.now() + EXPIRES_SOON_MS;
    const prints = await Promise.all(extra.map((name) => storedPrint(client, name, horizonMs)));
    for (const [i, name] of extra.entries()) if (prints[i] !== undefined) note({ ...name, reason: ONLY_IN_KVD });
    onKeys(0);
  }
  const otherDatabases: number[] = [];
  for (const database of ALL_DATABASES)
    if (!databases.includes(database) && (await client.keyCount([database])) > 0) otherDatabases.push(database);
  return otherDatabases.length === 0 ? result : { ...result, otherDatabases };
}

/** How the cluster's key differs from the source's. Undefined if they are equal. */
export async function differenceOf(
  found: SourceKey,
  client: ClusterClient,
  errorMs: number,
): Promise<string | undefined> {
  if ('reason' in found) return found.reason;
  if (found.database >= DATABASES) return 'missing in kvd';
  if (hasSiblings(found))
    return (await differenceOf(withoutSiblings(found), client, errorMs)) ?? differenceOfSiblings(found, client);
  for (let marginMs = EXPIRES_SOON_MS; ; marginMs *= 4) {
    const horizonMs = Date.now() + marginMs;
    try {
      const expected = new Fingerprint(found, horizonMs).add(found.elements()).orGone();
      const difference = describe(expected, await storedPrint(client, found, horizonMs), errorMs);
      if (difference === undefined) return expected && found.rounding;
      // If the comparison took longer than the margin, something may have expired in between.
      if (Date.now() < horizonMs) return difference;
    } catch (error) {
      const isTooLarge =
        error instanceof StringTooLarge || (error instanceof CliError && / exceeds /.test(error.message));
      if (isTooLarge) return error.message;
      throw error;
    }
  }
}

/** Compares the values, which a restored key may have in another order. Those that expire soon may be missing. */
async function differenceOfSiblings(data: KeyData, client: ClusterClient): Promise<string | undefined> {
  const stored = await siblingValues(client, data);
  const horizonMs = Date.now() + EXPIRES_SOON_MS;
  const siblings = siblingsOf(data);
  const isEqual =
    siblings.every(
      ({ value, expiresAtMs = Infinity }) => expiresAtMs <= horizonMs || stored.some((each) => each.equals(value)),
    ) && stored.every((each) => siblings.some(({ value }) => each.equals(value)));
  return isEqual ? undefined : 'the siblings differ';
}

/** Compares a key in two databases of the cluster. Undefined if it is equal in both, or in neither. */
export async function differenceOfCopy(client: ClusterClient, name: KeyName, to: number): Promise<string | undefined> {
  for (let marginMs = EXPIRES_SOON_MS; ; marginMs *= 4) {
    const horizonMs = Date.now() + marginMs;
    const [source, copy] = await Promise.all(
      [name, { ...name, database: to }].map((each) => storedPrint(client, each, horizonMs)),
    );
    if (describe(source, copy, 0) === undefined) return undefined;
    if (Date.now() < horizonMs)
      return source && copy ? 'differs' : `is only in database ${source ? name.database : to}`;
  }
}

async function storedPrint(client: ClusterClient, name: KeyName, horizonMs: number) {
  const stored = await readKey(client, name);
  if (stored === undefined) return undefined;
  const print = new Fingerprint(stored, horizonMs);
  for await (const page of stored.pages()) print.add(page);
  return print.orGone();
}

function describe(source: Fingerprint | undefined, kvd: Fingerprint | undefined, errorMs: number): string | undefined {
  if (source === undefined) return kvd && 'expired in the source, but not in kvd';
  if (kvd === undefined) return 'missing in kvd';
  if (source.type !== kvd.type) return `a ${source.type} in the source, a ${kvd.type} in kvd`;
  if (source.count !== kvd.count) return `${source.count} elements in the source, ${kvd.count} in kvd`;
  if (source.sum !== kvd.sum) return 'the contents differ';
  const isSameTime =
    source.expiresAtMs === kvd.expiresAtMs || Math.abs(source.expiresAtMs - kvd.expiresAtMs) <= errorMs;
  const time = ({ expiresAtMs }: Fingerprint) => (expiresAtMs === Infinity ? 'never' : `at ${expiresAtMs}`);
  return isSameTime ? undefined : `expires ${time(source)} in the source, ${time(kvd)} in kvd`;
}
