/** From the command line to an open BackupStore. The store and the engine are loaded only when a command runs. */
import type { Command, Flags } from '../../command-line.ts';
import { localPath } from '../../input-files.ts';
import { readKeyFile } from './key-file.ts';
import { parseS3Location } from './storage/s3-location.ts';
import type { BackupStore, StoreOptions } from './store.ts';

export function addStoreFlags(command: Command): Command {
  return command
    .option('--id <backup>', 'which backup, as "kvctl backup list" names it (default: the latest)')
    .option('--key-file <file>', 'the key that the backups are encrypted with, as from "openssl rand -hex 32"');
}

/** Checks the location as the user gave it, and reads the key file. Throws CliError. */
export async function storeOptionsOf(location: string, flags: Flags): Promise<StoreOptions> {
  const keyFile = flags['keyFile'] as string | undefined;
  return {
    location: parseS3Location(location) === undefined ? localPath(location) : location,
    key: keyFile === undefined ? undefined : await readKeyFile(keyFile),
  };
}

/** Closes the store however the work ends. Errors of the storage and of the engine become CliError. */
export async function withStore<Result>(
  options: StoreOptions,
  work: (store: BackupStore) => Promise<Result>,
): Promise<Result> {
  const [{ BackupStore }, { atLocation }] = await Promise.all([import('./store.ts'), import('./work.ts')]);
  return atLocation(options.location, async () => {
    await using store = await BackupStore.open(options);
    return await work(store);
  });
}
