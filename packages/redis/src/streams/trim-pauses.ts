/**
 * A trim with ACKED has to pass all the pending entries at the head of a stream. So after a long search, the next XADDs with
 * `~` stop at the first pending entry. A pause only delays removals: each trim still searches from the head. So it needs no
 * replication, and does no harm if it is lost or outdated.
 */

/** On average, an XADD passes about this many pending entries. A pause lasts for one XADD per so many. */
const PASSED_PER_ADD = 50;
/** A shorter search is cheap enough for every XADD. */
const PASSED_MIN = 500;
const STREAMS_MAX = 256;

interface Pause {
  /** The counts of added and of removed entries after the search. */
  readonly added: bigint;
  readonly removed: bigint;
  readonly adds: bigint;
}

interface Counted {
  readonly totals: { readonly added: bigint };
  readonly length: number;
}

/** The pauses of a node or a shard, by an id of the stream. */
export class TrimPauses {
  readonly #pauses = new Map<string, Pause>();

  /** A pause does not hold if the command that has begun it was undone. */
  holds(id: string, { totals: { added }, length }: Counted): boolean {
    const pause = this.#pauses.get(id);
    if (pause === undefined) return false;
    return added > pause.added && added < pause.added + pause.adds && added - BigInt(length) >= pause.removed;
  }

  /** Call it after a search that has passed this many pending entries, and after its removals. */
  begin(id: string, { totals: { added }, length }: Counted, passed: number): void {
    this.#pauses.delete(id);
    if (passed < PASSED_MIN) return;
    if (this.#pauses.size === STREAMS_MAX) this.#pauses.delete(this.#pauses.keys().next().value as string);
    const adds = BigInt(Math.floor(passed / PASSED_PER_ADD));
    this.#pauses.set(id, { added, removed: added - BigInt(length), adds });
  }
}
