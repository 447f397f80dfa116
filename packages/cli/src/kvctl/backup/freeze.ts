/** Keeps all shards of a database from taking writes, so that no backup has only a part of a transaction. */
import { setTimeout as sleep } from 'node:timers/promises';
import { CliError } from '../../errors.ts';
import type { Connection } from '../connection.ts';

const ATTEMPTS = 3;
/** Long enough for a failover. */
const RETRY_MS = 3000;

/** Repeats the work if the freeze has ended early. Throws CliError. */
export async function whileFrozen<Result>(
  connection: Connection,
  database: number,
  work: () => Promise<Result>,
): Promise<Result> {
  for (let attempt = 1; ; attempt++) {
    try {
      const number = await connection.command('KVD.BACKUP', 'FREEZE', `${database}`);
      return await work().finally(() => connection.command('KVD.BACKUP', 'THAW', `${database}`, `${number}`));
    } catch (error) {
      if (!(error instanceof CliError) || attempt === ATTEMPTS) throw error;
      await sleep(RETRY_MS);
    }
  }
}
