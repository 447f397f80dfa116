/** For `kvctl status`: the keys that an import or restore has begun to write, and has not finished. */
import { shown } from '../byte-text.ts';
import { CliError } from '../errors.ts';
import { printable } from '../output.ts';
import type { Connection } from './connection.ts';
import type { Problem } from './problems.ts';
import { parseJson } from './replies.ts';

interface Marker {
  readonly database: number;
  readonly marker: string;
}

const NAMED_MAX = 5;

/** It may select another database on the connection. */
export async function incompleteKeyProblems(connection: Connection): Promise<readonly Problem[]> {
  // An older node does not know the option, and a cluster without a quorum has other problems to report.
  const markers = ((await connection.command('KVD.STATS', 'LOADING').then(parseJson, unlessRefused)) ?? []) as Marker[];
  const problems: Problem[] = [];
  for (const { database, marker } of markers.slice(0, NAMED_MAX)) {
    const key = await connection
      .command('SELECT', `${database}`)
      .then(() => connection.command('GET', marker))
      .catch(unlessRefused);
    if (key === null) continue;
    const which = `${key === undefined ? 'a key' : `key ${shown(key as Buffer)}`} of database ${database}`;
    problems.push({
      problem: printable(`${which} is incomplete: an import or restore has not finished writing it`),
      advice: printable(`wait for that run or repeat it; to accept the key as it is, delete the key ${marker}`),
    });
  }
  const more = markers.length - NAMED_MAX;
  if (more > 0) problems.push({ problem: `${more} more keys are incomplete`, advice: 'KVD.STATS LOADING lists them' });
  return problems;
}

function unlessRefused(error: unknown): undefined {
  if (!(error instanceof CliError)) throw error;
}
