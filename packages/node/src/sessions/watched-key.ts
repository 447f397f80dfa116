import { Buffer } from 'node:buffer';
import { VersionVector } from '@kvd/replication';

/** The key's name among a connection's watched keys. */
export function watchName(database: number, key: Buffer): string {
  return `${database} ${key.toString('latin1')}`;
}

/**
 * A key as it was when WATCH looked at it. Until then only its name is known. Clients may watch very many keys for long,
 * so the key and its context are kept as strings, which take a fraction of the heap.
 */
export class WatchedKey {
  readonly name: string;
  /** WATCH has started to read it. Earlier writes of the connection are done by then. */
  hasBegun = false;
  /** WATCH has looked at it. Where that has failed, the key counts as changed. */
  isSeen = false;
  generation = 0;
  /** When WATCH started to read it, in milliseconds since 1970. */
  sinceMs = 0;
  /** When it expires; 0: it was absent. */
  untilMs = 0;
  /** In a consistent database: what the leader has answered to WATCH. */
  version = '';
  #context: string | undefined;

  /** `name` is from `watchName`. */
  constructor(name: string) {
    this.name = name;
  }

  get database(): number {
    return Number.parseInt(this.name, 10);
  }

  get key(): Buffer {
    return Buffer.from(this.name.slice(this.name.indexOf(' ') + 1), 'latin1');
  }

  /** The writes that every read of the key has seen, from WATCH on, encoded. Undefined until the first read ends. */
  get context(): Buffer | undefined {
    return this.#context === undefined ? undefined : Buffer.from(this.#context, 'latin1');
  }

  /**
   * Notes what a read has shown of the key. A later read may ask other replicas and show an older value than WATCH saw.
   * The client then builds on that value, so EXEC must count the newer one as a change.
   */
  noteRead(read: VersionVector): void {
    const before = this.context;
    const common = before === undefined ? read : VersionVector.decode(before).meet(read);
    this.#context = common.encode().toString('latin1');
  }
}
