/**
 * The folder of one consistent database in a node's data directory.
 *
 *   consistent/N/GROUP     which group this node knows, and which of the two engines is its replica
 *   consistent/N/a, b      one holds the replica, and the other receives a snapshot
 *   consistent/N/set-aside-ID   a former replica with writes that the group has lost; only an operator removes it
 *
 * With several shards, `a` is the engine of all (shared-storage.ts).
 */
import { Buffer } from 'node:buffer';
import { crc32 } from 'node:zlib';
import type { FileSystem } from '@kvd/lsm';
import { isEngineFile, withFile } from '@kvd/lsm/internal';
import { engineFilesIn, namesIn, replaceFile } from '../../runtime/files.ts';

export const FOLDERS = ['a', 'b'] as const;
export type Folder = (typeof FOLDERS)[number];

export interface ReplicaIdentity {
  readonly folder: Folder;
  /** The group that the replica belongs to. */
  readonly epoch: number;
  /** The second half of its member id. */
  readonly disk: string;
  /** The number of the data directory in which it may vote. 0 once it is known to have lost data. */
  readonly directoryNumber: number;
  /** Set if it has committed entries that the group has lost. */
  readonly hasLostWrites?: boolean;
}

export interface GroupFile {
  readonly clusterId: string;
  readonly generation: number;
  /** The highest epoch that this node has heard of. */
  readonly epoch: number;
  readonly replica?: ReplicaIdentity | undefined;
  /** Replaces those two if the database has several shards. */
  readonly shards?: readonly ShardEntry[];
}

/** Null if it was lost with a corrupted file. */
export type ShardEntry = Pick<GroupFile, 'epoch' | 'replica'> | null;

const GROUP_FILE = 'GROUP';
const SET_ASIDE = 'set-aside-';

export class DatabaseDirectory {
  readonly path: string;
  readonly #fileSystem: FileSystem;

  constructor(fileSystem: FileSystem, dataDirectory: string, database: number) {
    this.#fileSystem = fileSystem;
    this.path = `${dataDirectory}/consistent/${database}`;
  }

  /** Undefined if the node has never known a group. */
  read(): GroupFile | 'corrupted' | undefined {
    const path = `${this.path}/${GROUP_FILE}`;
    const sizeBytes = this.#fileSystem.size(path);
    if (sizeBytes === undefined)
      return this.#filesIn('a').length + this.#filesIn('b').length > 0 ? 'corrupted' : undefined;
    const bytes = Buffer.alloc(sizeBytes);
    withFile(this.#fileSystem.open(path, 'read'), (file) => file.read(bytes, 0));
    for (const line of [bytes.subarray(0, sizeBytes >> 1), bytes.subarray(sizeBytes >> 1)]) {
      const [sum, json] = line.toString().trim().split(' ');
      if (json !== undefined && sum === String(crc32(json))) return JSON.parse(json) as GroupFile;
    }
    return 'corrupted';
  }

  /** Whether it has replicas of another cluster, or of a later generation. */
  isForeign(file: GroupFile, own: Pick<GroupFile, 'clusterId' | 'generation'>): boolean {
    const hasReplica = [file, ...(file.shards ?? [])].some((entry) => entry?.replica !== undefined);
    return hasReplica && (file.clusterId !== own.clusterId || file.generation > own.generation);
  }

  /** The line is stored twice, so that one flipped bit does not cost the whole replica. */
  write(content: GroupFile): void {
    const json = JSON.stringify(content);
    this.#fileSystem.mkdir(this.path);
    replaceFile(this.#fileSystem, { directory: this.path, name: GROUP_FILE }, `${crc32(json)} ${json}\n`.repeat(2));
  }

  get sizeBytes(): number {
    const files = [...this.#filesIn('a'), ...this.#filesIn('b')];
    return files.reduce((sum, path) => sum + (this.#fileSystem.size(path) ?? 0), 0);
  }

  setAside(prefix = ''): readonly string[] {
    const names = namesIn(this.#fileSystem, this.path).filter((name) => name.startsWith(SET_ASIDE + prefix));
    return names.filter((name) => this.#filesIn(name).length > 0).map((name) => `${this.path}/${name}`);
  }

  /** Returns the path of an empty folder for a replica that is set aside. */
  clearAside(name: string): string {
    const target = `${this.path}/${SET_ASIDE}${name}`;
    this.#fileSystem.mkdir(target);
    for (const path of this.#filesIn(SET_ASIDE + name)) this.#fileSystem.unlink(path);
    return target;
  }

  /** Keeps the files of the replica, which must be closed, under a second name. It may be repeated after a crash. */
  putAside({ folder, disk }: ReplicaIdentity): string {
    const target = this.clearAside(disk);
    for (const path of this.#filesIn(folder)) this.#fileSystem.link(path, target + path.slice(path.lastIndexOf('/')));
    this.#fileSystem.syncDirectory(target);
    return target;
  }

  /** Removes everything, and needs no free space. If it is interrupted, the rest reads as corrupted. */
  async wipe(): Promise<void> {
    const path = `${this.path}/${GROUP_FILE}`;
    if (this.#fileSystem.size(path) !== undefined) this.#fileSystem.unlink(path);
    this.#fileSystem.syncDirectory(this.path);
    for (const folder of FOLDERS) await this.empty(folder);
  }

  /** Removes the engine in the folder, which must be closed. */
  async empty(folder: Folder): Promise<void> {
    const files = engineFilesIn(this.#fileSystem, `${this.path}/${folder}`);
    for (const path of files)
      await new Promise<void>((resolve, reject) =>
        this.#fileSystem.unlinkAsync(path, (error) => (error === undefined ? resolve() : reject(error))),
      );
    if (files.length > 0) this.#fileSystem.syncDirectory(`${this.path}/${folder}`);
  }

  #filesIn(folder: string): readonly string[] {
    const directory = `${this.path}/${folder}`;
    return namesIn(this.#fileSystem, directory)
      .filter(isEngineFile)
      .map((name) => `${directory}/${name}`);
  }
}
