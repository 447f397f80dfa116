/**
 * The latest incarnation of each other member that this node has heard of, and its life. They are kept in the
 * node-local area, so that a member whose directory is an old copy is told so even after all nodes restart.
 * See docs/internals/formats.md "Node-local area".
 *
 * Written when a member boots, not with each heartbeat. Losing an entry in a crash only loses that warning.
 */
import { Buffer } from 'node:buffer';
import { type Engine, WriteBatch } from '@kvd/lsm';
import { FAMILY, localKey, prefixEnd } from '@kvd/replication';

const PREFIX = localKey(FAMILY.nodeState, Buffer.from('member/'));
const VALUE_BYTES = 12;
/** Version 0.1 did not note lives. */
const VALUE_BYTES_MIN = 8;

export interface KnownLife {
  readonly incarnation: number;
  /** As in MemberDigest; 0: not known. */
  readonly life: number;
}

export class KnownIncarnations {
  readonly #engine: Engine;
  readonly #known = new Map<string, KnownLife>();

  constructor(engine: Engine) {
    this.#engine = engine;
    using cursor = engine.cursor({ gte: PREFIX, lt: prefixEnd(PREFIX) });
    while (cursor.next()) {
      const { key, value } = cursor;
      if (value.length < VALUE_BYTES_MIN) continue;
      const life = value.length < VALUE_BYTES ? 0 : value.readUInt32BE(VALUE_BYTES_MIN);
      this.#known.set(key.toString('latin1', PREFIX.length), { incarnation: Number(value.readBigUInt64BE(0)), life });
    }
  }

  /** The member's incarnation; 0 if it is unknown. */
  of(member: string): number {
    return this.#known.get(member)?.incarnation ?? 0;
  }

  lifeOf(member: string): KnownLife | undefined {
    return this.#known.get(member);
  }

  note(member: string, { incarnation, life }: KnownLife): void {
    if (incarnation <= this.of(member)) return;
    this.#known.set(member, { incarnation, life });
    const value = Buffer.alloc(VALUE_BYTES);
    value.writeBigUInt64BE(BigInt(incarnation));
    value.writeUInt32BE(life, VALUE_BYTES_MIN);
    const key = Buffer.concat([PREFIX, Buffer.from(member, 'latin1')]);
    this.#engine.commit(new WriteBatch().put(key, value), 'os', () => {});
  }
}
