/** Gets the checkpoints of all shards of a database as of one moment, so that none has only a part of a transaction. */
import { setTimeout as sleep } from 'node:timers/promises';
import { CliError } from '../../errors.ts';
import type { Connection } from '../connection.ts';

const ATTEMPTS = 3;
/** Long enough for a failover. */
const RETRY_MS = 3000;

/** Throws CliError. */
export async function withRetries<Result>(work: () => Promise<Result>): Promise<Result> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await work();
    } catch (error) {
      if (!(error instanceof CliError) || attempt === ATTEMPTS) throw error;
      await sleep(RETRY_MS);
    }
  }
}

/** For members without cuts. Writes wait for the work. Throws CliError if the freeze has ended early. */
export async function whileFrozen<Result>(
  connection: Connection,
  database: number,
  work: () => Promise<Result>,
): Promise<Result> {
  const number = await connection.command('KVD.BACKUP', 'FREEZE', `${database}`);
  return await work().finally(() => connection.command('KVD.BACKUP', 'THAW', `${database}`, `${number}`));
}
