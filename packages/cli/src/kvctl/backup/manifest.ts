/**
 * A manifest says which files make up the checkpoints of one backup. On disk: docs/internals/formats.md "Backups".
 *
 * A manifest is written after all its files are synced. It is JSON with `format`, `backup`, and `sha256`, the checksum
 * of `backup` as compact JSON. A member may have two checkpoints.
 *
 * `format` is 3. Format 2 lacks `shards`, and format 1 also lacks these fields:
 *
 *   field                         meaning
 *   `object`, of a file           Its name in `files/`, if that is not `sha256`.
 *   `mergedMembers`, in `backup`  The backup is compact. One checkpoint has the keyspace table and the merged records
 *                                 and hints of these members, all as records.
 *   `keyId`                       The backup is encrypted. `backup` is its JSON as one chunk, in base64, and `sha256`
 *                                 covers `keyId` followed by `backup` as JSON.
 */
import { hash as hashOf } from 'node:crypto';
import { DATA_FORMAT, type StoredShard } from '@kvd/node/backup';
import { CliError } from '../../errors.ts';
import type { Encryption } from './encryption.ts';
import { OBJECT_NAME } from './storage/object-storage.ts';

const MANIFEST_FORMAT = 3;
const SHA_256 = /^[0-9a-f]{64}$/;
const FILE_NAME = /^\w[\w.-]*$/;

export interface StoredFile {
  readonly name: string;
  readonly sizeBytes: number;
  readonly sha256: string;
  /** The name under which the file is stored in `files/`. Absent if that name is the file's `sha256` value. */
  readonly object?: string;
}

export interface StoredCheckpoint {
  readonly member: string;
  readonly version: string;
  /** The format of the member's data directory. */
  readonly format: number;
  /** The database number, if this checkpoint holds the member's replica of a consistent database. */
  readonly database?: number | undefined;
  /** The shards to read from this checkpoint. Set only if the database has several shards. */
  readonly shards?: readonly StoredShard[] | undefined;
  /**
   * The numbers of the data directories that the checkpoint was made from. Absent for a consistent database, and in
   * backups from before 0.5.0.
   */
  readonly origins?: readonly number[] | undefined;
  readonly files: readonly StoredFile[];
}

/** The place of a backup in the change log of a database. */
export interface StoredCut {
  readonly database: number;
  readonly position: string;
  /** The earliest time to which this backup can restore the database. */
  readonly timeMs: number;
}

export interface Manifest {
  readonly id: string;
  /** The cluster's time when the backup began, in milliseconds since 1970. */
  readonly timeMs: number;
  readonly clusterId: string;
  /** The estimated number of keys. */
  readonly keys: number;
  /** False if so many members are absent that acknowledged writes may be missing. */
  readonly isComplete: boolean;
  /** Keys that an import or restore had not finished writing. Absent if there are none. */
  readonly incompleteKeys?: readonly { readonly database: number; readonly key: string }[];
  /**
   * The databases that the backup omits, because `kvctl standby` or `kvctl restore` was loading them. Absent if there
   * are none.
   */
  readonly loadingDatabases?: readonly number[];
  /** The backup's position in the change log of each database that has one. Absent if no database has a change log. */
  readonly cuts?: readonly StoredCut[];
  readonly absent: readonly { readonly member: string; readonly why: string }[];
  /** Set in a compact backup: the members whose checkpoints were merged into one. */
  readonly mergedMembers?: readonly string[];
  readonly checkpoints: readonly StoredCheckpoint[];
}

/** Returns whether the backup has every acknowledged write, and no key that an import or restore left unfinished. */
export function holdsAll({ isComplete, incompleteKeys }: Manifest): boolean {
  return isComplete && incompleteKeys === undefined;
}

export function loadingDatabaseLines({ id, loadingDatabases = [] }: Manifest): readonly string[] {
  return loadingDatabases.map(
    (each) => `backup ${id} is without database ${each}, which was being filled by "kvctl standby" or "kvctl restore"`,
  );
}

export function objectOf({ object, sha256 }: StoredFile): string {
  return object ?? sha256;
}

/** Returns the files of all checkpoints, without duplicates. */
export function filesOf({ checkpoints }: Pick<Manifest, 'checkpoints'>): readonly StoredFile[] {
  return [
    ...new Map(checkpoints.flatMap(({ files }) => files.map((file) => [objectOf(file), file] as const))).values(),
  ];
}

export function bytesOf(files: readonly { readonly sizeBytes: number }[]): number {
  return files.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
}

/** Checks the names of a file. They come from a node or a manifest, and are used in paths. */
export function isValidFile(file: StoredFile): boolean {
  return FILE_NAME.test(file.name) && SHA_256.test(file.sha256) && OBJECT_NAME.test(objectOf(file));
}

function sumOf(backup: unknown, keyId = ''): string {
  return hashOf('sha256', keyId + JSON.stringify(backup));
}

/** The outer JSON object of a manifest file. If `keyId` is set, `backup` is the encrypted manifest in base64. */
interface Envelope {
  readonly format?: number;
  readonly keyId?: string;
  readonly sha256?: string;
  readonly backup?: Manifest | string;
}

export function encodeManifest(manifest: Manifest, encryption: Encryption | undefined): Buffer {
  const backup =
    encryption?.sealManifest(manifest.id, Buffer.from(JSON.stringify(manifest))).toString('base64') ?? manifest;
  const keyId = encryption?.keyId;
  return Buffer.from(
    JSON.stringify({ format: MANIFEST_FORMAT, keyId, sha256: sumOf(backup, keyId), backup }, undefined, 1),
  );
}

/**
 * Decodes a manifest file, and decrypts it if necessary. Throws CliError: CLI_BAD_CONFIG if the encryption key does not
 * match, CLI_BACKUP_DAMAGED if the manifest is corrupt, or CLI_NOT_AVAILABLE if it is from a newer release.
 */
export function decodeManifest(bytes: Buffer, id: string, encryption: Encryption | undefined): Manifest {
  const damaged = (): never => {
    throw new CliError(
      'CLI_BACKUP_DAMAGED',
      `the manifest of backup ${id} is corrupt; choose another backup with --id`,
    );
  };
  const tooNew = (): never => {
    throw new CliError(
      'CLI_NOT_AVAILABLE',
      `backup ${id} is from a newer release of kvd; use the kvctl of that release`,
    );
  };
  const parse = (json: Buffer | undefined): unknown => {
    try {
      return Object(JSON.parse(json?.toString() ?? ''));
    } catch {
      return damaged();
    }
  };
  const { format = 0, keyId, sha256, backup } = parse(bytes) as Envelope;
  if (format > MANIFEST_FORMAT) tooNew();
  if (backup === undefined || sha256 !== sumOf(backup, keyId)) damaged();
  if (keyId !== encryption?.keyId)
    throw new CliError('CLI_BAD_CONFIG', `backup ${id} ${keyProblem(keyId, encryption)}`);
  const manifest = (
    encryption === undefined ? backup : parse(encryption.openManifest(id, Buffer.from(String(backup), 'base64')))
  ) as Manifest;
  if (manifest.checkpoints.some((each) => each.format > DATA_FORMAT)) tooNew();
  return filesOf(manifest).every(isValidFile) ? { ...manifest, id } : damaged();
}

function keyProblem(keyId: string | undefined, given: Encryption | undefined): string {
  if (given === undefined) return 'is encrypted; name its key with --key-file';
  if (keyId === undefined) return 'is not encrypted; leave out --key-file, or use a new location for encrypted backups';
  return 'is encrypted with another key; name that key with --key-file, or use a new location for a new key';
}
