/** Finds and reads the keys of a running cluster that have siblings, including values behind a later delete. */
import { kvdModule, type Sibling as ListedSibling } from '@kvd/client';
import { shown } from '../../../byte-text.ts';
import { CliError } from '../../../errors.ts';
import type { ClusterClient } from '../cluster-client.ts';
import { DELETED_SIBLING, idOf, type KeyData, type KeyName, keyWithSiblings, type Sibling } from '../key-data.ts';
import type { UnfitSiblings } from '../unfit-siblings.ts';
import { isMarker } from '../writing/loading-marker.ts';
import { scanCluster } from './cluster-reader.ts';

const ATTEMPTS_MAX = 10;
const HAS_NO_SIBLINGS = /^WRONGTYPE|in a consistent database/;

/** Returns the keys by `idOf`. The nodes keep an index of them, so this reads no other key. Throws CliError. */
export async function findConflicts(
  client: ClusterClient,
  databases: readonly number[],
  pattern?: string,
): Promise<ReadonlyMap<string, KeyName>> {
  const found = new Map<string, KeyName>();
  for await (const page of scanCluster(client, databases, pattern, 'siblings'))
    for (const name of page) if (!isMarker(name.key)) found.set(idOf(name), name);
  return found;
}

/** What KVD.GET shows. It is empty for a collection, and in a consistent database. Throws CliError. */
export async function siblingValues(client: ClusterClient, { database, key }: KeyName): Promise<readonly Buffer[]> {
  try {
    return ((await client.command(database, ['KVD.GET', key])) as [Buffer, Buffer[]])[1];
  } catch (error) {
    if (error instanceof CliError && HAS_NO_SIBLINGS.test(error.message)) return [];
    throw error;
  }
}

/**
 * Reads a key that is listed as a conflict. Undefined if it has no siblings any more, or if they have several types. It
 * is then added to `mixed`. Throws CliError.
 */
export async function readSiblings(
  client: ClusterClient,
  name: KeyName,
  mixed: UnfitSiblings,
): Promise<KeyData | undefined> {
  const ask = (command: string): Promise<unknown> => client.command(name.database, [command, name.key]);
  const list = async () => kvdModule.siblings.transformReply(await ask('KVD.SIBLINGS'));
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const before = await list();
    const values = await siblingValues(client, name);
    if (values.length === 0) {
      if (before.siblings.filter(isLive).length > 1) mixed.add(name);
      return undefined;
    }
    const [winner, deadlineMs] = (await Promise.all([ask('GET'), ask('PEXPIRETIME')])) as [Buffer | null, number];
    const winnerAt = winner === null ? -1 : values.findIndex((value) => value.equals(winner));
    // The replies belong together only if no write and no expiry came between them.
    if ((await list()).context !== before.context || (winner !== null && winnerAt === -1)) continue;
    if (winner !== null && values.length === 1) return undefined;
    const writes = before.siblings.filter((sibling) => sibling.kind === 'value' && isLive(sibling));
    // Both commands list the values in one order. A counter's values are sums, and share the key's deadline.
    const deadlineOf = (i: number): number =>
      i === winnerAt || writes.length !== values.length ? deadlineMs : (writes[i]?.expiresMs ?? -1);
    const siblings = values.map(
      (value, i): Sibling => (deadlineOf(i) < 0 ? { value } : { value, expiresAtMs: deadlineOf(i) }),
    );
    const [latest = DELETED_SIBLING] = winnerAt === -1 ? [] : siblings.splice(winnerAt, 1);
    return keyWithSiblings(name, [...siblings, latest]);
  }
  const problem = `the key ${shown(name.key)} kept changing while its siblings were read`;
  throw new CliError('CLI_COMMAND_FAILED', `${problem}; stop its writers, and run the command again`);
}

function isLive({ kind, expiresMs }: ListedSibling): boolean {
  return kind !== 'tombstone' && (expiresMs ?? Infinity) > Date.now();
}
