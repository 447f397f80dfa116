/** `kvctl del --match`: counts the keys, asks, and deletes those that it has counted. A key that appears meanwhile stays. */
import { CliError } from '../../errors.ts';
import { EXIT_CODES } from '../../exit-codes.ts';
import { printable } from '../../output.ts';
import { type CommandContext, print } from '../context.ts';
import { ClusterClient } from './cluster-client.ts';
import { Job } from './job.ts';
import { batchesOf } from './key-data.ts';
import { scanCluster } from './reading/cluster-reader.ts';

const KEYS_PER_REQUEST = 500;

/** Resolves to the exit code. */
export async function deleteMatching(context: CommandContext, pattern: string, isConfirmed: boolean): Promise<number> {
  const { terminal, target } = context;
  const { database = 0 } = target;
  const client = await ClusterClient.open(target);
  let job: Job | undefined;
  try {
    const keys = await matchingKeys(client, database, pattern);
    if (keys.length === 0) {
      if (context.json) print(context, { pattern, deleted: 0 }, []);
      else terminal.err(printable(`kvctl: no key matches '${pattern}'; a prefix needs * at its end`));
      return EXIT_CODES.notFound;
    }
    const counted = `${keys.length} ${keys.length === 1 ? 'key' : 'keys'}`;
    const what = printable(`${counted} of database ${database} matching '${pattern}'`);
    const answer = isConfirmed ? 'yes' : await terminal.ask?.(`delete ${what}? [y/N] `);
    if (answer === undefined) throw new CliError('CLI_BAD_USAGE', `this would delete ${what}; add --yes to confirm it`);
    if (!/^y(?:es)?$/i.test(answer.trim())) throw new CliError('CLI_COMMAND_FAILED', 'nothing was deleted');
    job = new Job(terminal, 'some of the keys are deleted');
    job.begin(keys.length, 'keys deleted');
    for (const batch of batchesOf(keys, KEYS_PER_REQUEST)) {
      await client
        .command(database, ['DEL', ...batch.map((key) => Buffer.from(key, 'latin1'))])
        .catch((cause: unknown) => {
          if (!(cause instanceof CliError)) throw cause;
          throw new CliError(cause.code, `${cause.message}; some of the keys may be deleted`, { cause });
        });
      job.advance(batch.length);
    }
    job.hideProgress();
    print(context, { pattern, deleted: keys.length }, [`deleted ${counted}`]);
    return EXIT_CODES.ok;
  } finally {
    job?.end();
    client.close();
  }
}

/** The keys as Latin-1 text, which takes less memory than a Buffer for each. */
async function matchingKeys(client: ClusterClient, database: number, pattern: string): Promise<readonly string[]> {
  const found = new Set<string>();
  // A plain scan leaves out a value behind a later delete, which KVD.GET would still return.
  for (const type of [undefined, 'siblings'] as const)
    for await (const page of scanCluster(client, [database], pattern, type))
      for (const { key } of page) found.add(key.toString('latin1'));
  return [...found];
}
