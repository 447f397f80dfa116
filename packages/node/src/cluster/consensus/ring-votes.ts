/**
 * What this node has voted for, kept in the node-local area (docs/internals/formats.md "Node-local area"), and whether
 * it may vote.
 *
 * A node that has lost its disk could vote a second time, for something else. So its directory has a number, and a ring
 * names the directories with which its members vote. A joining node brings its number. The first rings name no
 * directories: then the directory must be the node's first one.
 *
 * A founding member may vote once it has heard from all others that it had no earlier directory. If it still cannot
 * reach all of them 8 s after a majority could, it waits until a ring names its directory.
 */
import { Buffer } from 'node:buffer';
import { type Engine, WriteBatch } from '@kvd/lsm';
import { FAMILY, localKey } from '@kvd/replication';
import type { Ring } from '@kvd/ring';
import type { Random } from '../../runtime/runtime.ts';
import { badState } from '../../errors.ts';

const VOTES_KEY = localKey(FAMILY.nodeState, Buffer.from('votes'));
export const DIRECTORY_KEY = localKey(FAMILY.nodeState, Buffer.from('directory'));
const DIRECTORY_BYTES = 9;

/** The data directory's identity for votes on rings. */
export interface Directory {
  /** 1 to 2^53 - 1. */
  readonly number: number;
  /** Whether it is the node's first one: `first` once all other members have been heard, and none knew of an earlier one. */
  readonly standing: 'open' | 'first' | 'later';
}

const STANDINGS = ['open', 'first', 'later'] as const;
/** The next start gives it a number. */
export const FORGOTTEN: Directory = { number: 0, standing: 'later' };

export function saveDirectory({ number, standing }: Directory, batch: WriteBatch): void {
  const bytes = Buffer.alloc(DIRECTORY_BYTES);
  bytes.writeBigUInt64BE(BigInt(number));
  bytes[8] = STANDINGS.indexOf(standing);
  batch.put(DIRECTORY_KEY, bytes);
}

/**
 * Version 0.1 directories have no number yet. `named` is the number that the ring gave before the directory existed.
 */
export function loadDirectory(engine: Engine, random: Random, named?: number): Directory {
  const stored = engine.getSync(DIRECTORY_KEY);
  if (stored === undefined && named !== undefined) return { number: named, standing: 'later' };
  const bytes = stored ?? Buffer.alloc(DIRECTORY_BYTES);
  const standing = bytes.length === DIRECTORY_BYTES ? STANDINGS[bytes[8] as number] : undefined;
  if (standing === undefined) throw badState('the number of the directory cannot be read');
  return { number: Number(bytes.readBigUInt64BE(0)) || newDirectoryNumber(random), standing };
}

export function newDirectoryNumber(random: Random): number {
  return 1 + (random.uint32() % 0x10_0000) * 0x1_0000_0000 + random.uint32();
}

export class RingVotes {
  readonly #engine: Engine;
  readonly #self: string;
  #directory: Directory;
  #votes: Uint8Array | undefined;

  /** Reads the votes now, while a corrupt directory can still be set aside. Throws what the engine throws. */
  constructor(engine: Engine, self: string, directory: Directory) {
    this.#engine = engine;
    this.#self = self;
    this.#directory = directory;
    this.#votes = engine.getSync(VOTES_KEY);
  }

  /** The number of the data directory. */
  get directory(): number {
    return this.#directory.number;
  }

  mayVote(ring: Ring): boolean {
    const named = ring.member(this.#self)?.directory;
    // In a single-node ring, no other node could have been told of a different vote.
    if (ring.members.length === 1) return ring.members[0]?.id === this.#self;
    return named === undefined ? this.#directory.standing === 'first' : named === this.#directory.number;
  }

  /**
   * Whether votes made with an earlier directory are lost. This node then does not vote until a ring names the current
   * directory.
   */
  hasForgotten(ring: Ring): boolean {
    const named = ring.member(this.#self)?.directory;
    if (ring.members.length === 1) return false;
    return named === undefined ? this.#directory.standing === 'later' : named !== this.#directory.number;
  }

  /** Whether this node is alone in its ring, but may be the first member of a larger cluster, back with a new disk. */
  mayHaveForgottenOthers(ring: Ring): boolean {
    return ring.members.length === 1 && this.#directory.standing === 'open';
  }

  /** All other members have been heard, and none knows of an earlier directory of this node. */
  vouched(): void {
    if (this.#directory.standing !== 'open') return;
    const directory: Directory = { ...this.#directory, standing: 'first' };
    const batch = new WriteBatch().useReserve();
    saveDirectory(directory, batch);
    this.#engine.commit(batch, 'sync', (error) => {
      if (error === undefined) this.#directory = directory;
    });
  }

  /**
   * Writes the directory's identity and the votes again, because the stored ones may be lost. It commits at once, so
   * that it cannot overwrite a later vote.
   */
  saveAgain(done: (error?: Error) => void): void {
    const batch = new WriteBatch().useReserve();
    saveDirectory(this.#directory, batch);
    if (this.#votes !== undefined) batch.put(VOTES_KEY, this.#votes);
    this.#engine.commit(batch, 'sync', done);
  }

  load(): Uint8Array | undefined {
    return this.#votes;
  }

  save(votes: Uint8Array, done: (error?: Error) => void): void {
    this.#votes = votes;
    this.#engine.commit(new WriteBatch().useReserve().put(VOTES_KEY, votes), 'sync', done);
  }
}
