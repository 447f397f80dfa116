/** For `kvctl backup --compact`: merges checkpoints where they are, on the members, and stores only the result. */
import { hash } from 'node:crypto';
import { dirname } from 'node:path';
import { DATA_FORMAT } from '@kvd/node/backup';
import { LsmError } from '@kvd/node/engine';
import { compactCheckpoint } from '@kvd/node/internal/compact-checkpoint';
import { directoryNumbersOf } from '@kvd/node/internal/directory-numbers';
import { CliError } from '../../errors.ts';
import type { StoredCheckpoint, StoredFile } from './manifest.ts';
import { type Cluster, type MemberCheckpoint, mountMemberCheckpoints } from './mount/member-checkpoints.ts';
import { StorageError } from './storage/object-storage.ts';
import type { StoreWriter } from './store-writer.ts';
import type { Advance } from './verification.ts';

type Source = MemberCheckpoint & Pick<StoredCheckpoint, 'version' | 'format' | 'shards'>;

export interface MemberFailure {
  readonly member: string;
  readonly why: string;
}

/** Throws CliError unless this kvctl can read all the checkpoints in place. */
export function checkMergeable(sources: readonly Source[]): void {
  const other = sources.find(({ name, format }) => name === undefined || format > DATA_FORMAT);
  if (other === undefined) return;
  throw new CliError(
    'CLI_NOT_AVAILABLE',
    `${other.member} runs kvd ${other.version}, from which this kvctl cannot take a compact backup; finish the upgrade, or leave out --compact`,
  );
}

/** `sources` are checkpoints of members, or one of a consistent database. Resolves to a failure if one is unreadable. */
export async function storeCompact(
  sources: readonly Source[],
  { cluster, writer, advance }: { readonly cluster: Cluster; readonly writer: StoreWriter; readonly advance: Advance },
): Promise<StoredCheckpoint | MemberFailure> {
  const { member, version, database, shards } = sources[0] as Source;
  await using mounted = await mountMemberCheckpoints(cluster, sources);
  const files: StoredFile[] = [];
  try {
    const kind = database === undefined ? 'members' : 'consistent';
    const prefixes = shards?.map(({ prefix }) => prefix);
    for await (const { name, bytes } of compactCheckpoint(kind, mounted.directories, mounted, prefixes)) {
      files.push(await writer.add({ name, sizeBytes: bytes.length, sha256: hash('sha256', bytes) }, [bytes]));
      advance(bytes.length);
    }
    const origins = kind === 'members' ? await directoryNumbersOf(mounted.directories, mounted) : undefined;
    return { member, version, format: DATA_FORMAT, database, shards, origins, files };
  } catch (error) {
    if (!(error instanceof LsmError)) throw error;
    const why = (StorageError.within(error) ?? error).message;
    const failed = sources[mounted.directories.indexOf(dirname(error.file ?? ''))];
    if (failed !== undefined) return { member: failed.member, why };
    throw new CliError('CLI_BACKUP_FAILED', `${why}. Run it again when "kvctl status" succeeds`, { cause: error });
  }
}
