/**
 * `kvctl database copy FROM TO`: copies every key into an empty database, whatever the layouts of the two. A scan is
 * no snapshot, so it compares both databases at the end, and fails if a client has written to either meanwhile.
 */
import { commandsToAdd } from '@kvd/node/internal';
import { shown } from '../../../byte-text.ts';
import { CliError } from '../../../errors.ts';
import { EXIT_CODES } from '../../../exit-codes.ts';
import { type CommandContext, print } from '../../context.ts';
import { ClusterClient } from '../cluster-client.ts';
import { readKey, scanCluster } from '../reading/cluster-reader.ts';
import { findConflicts, readSiblings } from '../reading/sibling-reader.ts';
import { liveDatabases } from '../layouts.ts';
import { IN_CONSISTENT_DATABASE, SEVERAL_TYPES, UnfitSiblings } from '../unfit-siblings.ts';
import { differenceOfCopy } from '../import/verify.ts';
import { Job } from '../job.ts';
import { batchesOf, type Element, idOf, type KeyData, type KeyName } from '../key-data.ts';
import { setInParts, trySet } from '../writing/large-strings.ts';
import { incompleteKeyLine, isMarker } from '../writing/loading-marker.ts';
import type { Visit } from '../source.ts';
import { loadUnsorted } from '../writing/unsorted-load.ts';

const KEYS_AT_ONCE = 64;
const MAY_BE_DOUBLED = 'a node failed while the list was written, so it may have items twice';

export interface CopyOptions extends Readonly<Record<'from' | 'to', number>> {
  /** Copies only the value that GET returns of a key with siblings. */
  readonly dropsSiblings: boolean;
}

export async function runCopy(context: CommandContext, { from, to, dropsSiblings }: CopyOptions): Promise<number> {
  const client = await ClusterClient.open(context.target);
  const consequence = `database ${to} has only some of the keys; empty it with FLUSHDB, and copy again`;
  const job = new Job(context.terminal, consequence);
  let [copied, incomplete] = [0, 0];
  const markers: (readonly [marker: Buffer, key: Buffer | null])[] = [];
  const copy = async (name: KeyName, visit: Visit): Promise<void> => {
    const data = isMarker(name.key) ? undefined : await readSmallKey(client, name);
    if (data !== undefined) return visit({ ...data, database: to });
    job.advance(1);
    if (isMarker(name.key)) markers.push([name.key, (await client.command(from, ['GET', name.key])) as Buffer | null]);
    else if (await copyKey(client, name, to, job)) copied++;
  };
  try {
    const present = await client.keyCount([to]);
    if (present > 0) {
      const advice = 'choose another database, or empty this one with FLUSHDB';
      throw new CliError('CLI_NOT_AVAILABLE', `database ${to} has ${present} keys; ${advice}. Nothing was copied`);
    }
    const conflicts = dropsSiblings ? new Map<string, KeyName>() : await findConflicts(client, [from]);
    const unfit = new UnfitSiblings();
    for (const name of conflicts.values()) unfit.add(name);
    if (unfit.count > 0 && (await liveDatabases(client))?.[to]?.['layout'] === 'consistent')
      unfit.check(IN_CONSISTENT_DATABASE, 'Nothing was copied');
    const mixed = new UnfitSiblings(SEVERAL_TYPES);
    const copyConflict = async (name: KeyName, visit: Visit): Promise<void> => {
      const data = await readSiblings(client, name, mixed);
      return data === undefined ? copy(name, visit) : visit({ ...data, database: to });
    };
    const load = { client, job, existing: 'keep', keyCount: await client.keyCount([from]) } as const;
    const { written, kept, failures, uncertain } = await loadUnsorted(load, async (visit) => {
      for (const names of batchesOf([...conflicts.values()], KEYS_AT_ONCE))
        await Promise.all(names.map((name) => copyConflict(name, visit)));
      for await (const page of scanCluster(client, [from]))
        for (const names of batchesOf(page, KEYS_AT_ONCE))
          await Promise.all(names.map((name) => conflicts.has(idOf(name)) || copy(name, visit)));
    });
    // A key that was copied stays marked in the target.
    for (const [marker, key] of markers) {
      if (key === null || (await client.command(to, ['EXISTS', key])) === 0) continue;
      await client.command(to, ['SET', marker, key]);
      incomplete++;
      if (!context.json) context.terminal.err(incompleteKeyLine({ database: from, key }));
    }
    const [problem] = [...failures, ...uncertain.map((name) => ({ ...name, reason: MAY_BE_DOUBLED }))];
    if (problem !== undefined)
      throw new CliError('CLI_COMMAND_FAILED', `key ${shown(problem.key)}: ${problem.reason}; ${consequence}`);
    mixed.check('a copy', `They were copied to database ${to} with only their latest type`);
    // After a lost reply, the retry finds its own write and keeps it.
    copied += written + kept;
    const difference = await firstDifference(client, { from, to }, job);
    if (difference !== undefined)
      throw new CliError(
        'CLI_COMMAND_FAILED',
        `the copy is not equal: ${difference}. Stop the clients that write to databases ${from} and ${to}, empty database ${to} with FLUSHDB, and copy again`,
      );
  } finally {
    job.end();
    client.close();
  }
  print(context, { from, to, copied, ...(incomplete > 0 && { incomplete }) }, [
    `copied ${copied} keys from database ${from} to database ${to}`,
  ]);
  return incomplete === 0 ? EXIT_CODES.ok : EXIT_CODES.failed;
}

async function firstDifference(
  client: ClusterClient,
  { from, to }: Record<'from' | 'to', number>,
  job: Job,
): Promise<string | undefined> {
  const differenceOf = async ({ database, key }: KeyName): Promise<string | undefined> => {
    // The scan of the source has compared the keys that both databases have.
    if (isMarker(key) || (database === to && (await client.command(from, ['EXISTS', key])))) return undefined;
    const difference = await differenceOfCopy(client, { database: from, key }, to);
    return difference && `key ${shown(key)} ${difference}`;
  };
  job.begin(await client.keyCount([from, to]), 'keys compared');
  for await (const page of scanCluster(client, [from, to])) {
    for (const names of batchesOf(page, KEYS_AT_ONCE)) {
      const difference = (await Promise.all(names.map(differenceOf))).find((each) => each !== undefined);
      if (difference !== undefined) return difference;
      job.advance(names.length);
    }
  }
  return undefined;
}

/** Undefined if the key is gone, is a stream, or has more than one page. */
async function readSmallKey(client: ClusterClient, name: KeyName): Promise<KeyData | undefined> {
  const stored = await readKey(client, name);
  if (stored === undefined || stored.type === 'stream') return undefined;
  const pages: (readonly Element[])[] = [];
  for await (const page of stored.pages()) if (pages.push(page) > 1) return undefined;
  const [elements] = pages;
  return elements && { ...stored, elements: () => elements };
}

/** Returns false if the key is gone, or the target has it. Each attempt replaces the key, so a retry appends nothing twice. */
async function copyKey(client: ClusterClient, name: KeyName, to: number, job: Job): Promise<boolean> {
  if (await client.command(to, ['EXISTS', name.key])) return false;
  return client.read(to, async (channel) => {
    const stored = await readKey(client, name);
    if (stored?.type !== 'string') await channel.send(['DEL', name.key]);
    if (stored === undefined) return false;
    const { key, type, expiresAtMs } = stored;
    for await (const page of stored.pages()) {
      const { value } = page[0] as Element;
      if (type !== 'string') await channel.sendAll(commandsToAdd(key, type, page));
      else if (!(await trySet(channel, key, value))) await setInParts(channel, key, value);
      job.advance(0);
    }
    if (expiresAtMs !== undefined) await channel.send(['PEXPIREAT', key, String(expiresAtMs)]);
    return true;
  });
}
