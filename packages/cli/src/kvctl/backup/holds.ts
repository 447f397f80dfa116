/**
 * A hold keeps a backup from being pruned. It is a copy of the manifest, and lies beside it:
 *
 *   backups/ID.pin               made by `kvctl backup pin`
 *   backups/ID.restore-REQUEST   made by a restore, which removes it once it has written all keys
 *
 * Holds need no lock. Their writer checks afterwards that the manifest is still there, and a prune lists them again after
 * it has removed manifests. So either the writer fails, or the prune keeps the files and the copy stands in for the
 * manifest. The names sort after `ID.json`, so a list that no longer has the manifest has its holds.
 */
import { BACKUP_ID, type StoredObject } from './storage/object-storage.ts';

export const PIN = 'pin';

export interface Hold extends StoredObject {
  readonly id: string;
  /** The part of its name after the id. */
  readonly reason: string;
}

export function holdsAmong(objects: readonly StoredObject[]): readonly Hold[] {
  return objects.flatMap((object) => {
    const [, id = '', reason] = /^(\w+)\.(pin|restore-[\w-]+)$/.exec(object.name) ?? [];
    return !BACKUP_ID.test(id) || reason === undefined ? [] : { ...object, id, reason };
  });
}

/** What holds the backup, in words. */
export function holdersOf(holds: readonly Hold[], id: string): readonly string[] {
  const own = holds.filter((hold) => hold.id === id);
  return [...new Set(own.map(({ reason }) => (reason === PIN ? 'pinned' : 'being restored')))];
}
