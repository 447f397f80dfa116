/** Mounts checkpoints that are on the members, without copying them. They are read with KVD.BACKUP READ. */
import { CliError } from '../../../errors.ts';
import type { ConnectionTarget } from '../../connection.ts';
import { MemberConnections } from '../../member-connections.ts';
import type { MemberStatus } from '../../replies.ts';
import { CheckpointFiles, type MountedCheckpoint } from './checkpoint-files.ts';
import { RangeCache } from './range-cache.ts';
import { type RangeSource, RangeThread } from './range-thread.ts';

export interface MemberCheckpoint extends Pick<MountedCheckpoint, 'database' | 'shards'> {
  readonly member: string;
  /** The name by which any connection can read it. */
  readonly name: string;
  readonly files: readonly { readonly name: string; readonly sizeBytes: number }[];
}

export interface Cluster {
  readonly target: ConnectionTarget;
  /** As the node at `target` has reported them. */
  readonly members: readonly MemberStatus[];
}

type Address = readonly [member: string, checkpoint: string, file: string];

/** Close the engines that read the files before disposing of them. A read that fails is caused by a StorageError. */
export async function mountMemberCheckpoints(
  { target, members }: Cluster,
  checkpoints: readonly MemberCheckpoint[],
): Promise<CheckpointFiles & AsyncDisposable> {
  const thread = await RangeThread.start<Address>(import.meta.url, { target, members });
  const cache = new RangeCache(thread);
  const mounted = checkpoints.map(({ member, name: checkpoint, database, shards, files }) => ({
    database,
    shards,
    files: files.map(({ name, sizeBytes }) => {
      const file = cache.file([member, checkpoint, name], sizeBytes);
      return { name, sizeBytes, open: () => file };
    }),
  }));
  return Object.assign(new CheckpointFiles(mounted), { [Symbol.asyncDispose]: () => thread[Symbol.asyncDispose]() });
}

/**
 * Runs in the worker of the RangeThread. The connections end with it.
 * @public range-worker.ts loads it by its name.
 */
export async function openRangeSource({ target, members }: Cluster): Promise<RangeSource<Address>> {
  const connections = await MemberConnections.open(target, members);
  return async ([member, checkpoint, file], offset, length) => {
    const chunks: Buffer[] = [];
    for (let done = 0; done < length;) {
      const chunk = await connections.ask(member, (connection) =>
        connection.command('KVD.BACKUP', 'READ', checkpoint, file, `${offset + done}`, `${length - done}`),
      );
      if (chunk instanceof CliError) throw new Error(`cannot read the checkpoint of ${member}: ${chunk.message}`);
      if (!Buffer.isBuffer(chunk) || chunk.length === 0) throw new Error(`${file} of ${member} is truncated`);
      chunks.push(chunk);
      done += chunk.length;
    }
    return Buffer.concat(chunks, length);
  };
}
