/**
 * Changes of collections that two coordinators have run. The first one had the write, and fell silent before anybody had heard of it, so the next one
 * ran it (repeated-write.ts). Once the first one is back, its run comes to light: an element that was pushed once would be in the list twice, a member that
 * was removed meanwhile would be there again.
 *
 * Elements bear the time at which their write was first sent, whoever ran it. So the header of the collection tells which writes were run again, by whom, and
 * of which elements. What others have made of these elements by the same write is shown to nobody, and each node removes it
 * in its own time. Later headers repeat this until everybody has heard of it.
 */
import { Buffer } from 'node:buffer';
import { KEY_TYPES, STREAM_ENTRY } from '../records/address.ts';
import { bagOf } from '../crdt/counter-absorption.ts';
import { ACTOR_BYTES, type Actor } from '../clocks/dot.ts';
import type { DottedRecord, DottedValue } from '../records/record-types.ts';
import { asBuffer, ByteReader, ByteWriter, writeUint32 } from '../wire/encoding.ts';
import { type HybridTime, hybridTimeOf } from '../clocks/hybrid-clock.ts';
import { murmur3 } from '../wire/murmur3.ts';

/** In the bag of extensions of a value; on disk and on the wire: docs/internals/formats.md "Collections". */
const RERUNS_TAG = 3;
const REQUEST_BYTES = 4;
const ENTRY_BYTES_MIN = 4 + ACTOR_BYTES;
const PART_BYTES = 4;
/** The most elements listed for one write. If it has more, the entry means all elements. */
const PARTS_MAX = 256;
/** The most reruns kept for one collection. The oldest are dropped first. */
const RERUNS_MAX = 128;
/** How long a node may still hold elements that it must remove, after all nodes have heard of the rerun. */
const TAKEN_AWAY = hybridTimeOf(60_000);
/** The size of the tag at the end of an element's position. It identifies the write that pushed the element. */
const MARK_BYTES = 8;
const LIST = KEY_TYPES.indexOf('list');
const STREAM = KEY_TYPES.indexOf('stream');

export interface Rerun {
  /** When the write was first sent. */
  readonly sentAt: HybridTime;
  /** When the write was run. If there are several runs, the last one counts. */
  readonly ranAt: HybridTime;
  readonly actor: Actor;
  /** Stands in the header of each run: see `collectionHeaderBytes`. */
  readonly request: number;
  /** Hashes of the elements that it has written, see `hashOfElement`; none: all elements. */
  readonly parts: ReadonlySet<number>;
}

/** Reruns by the time at which they were first sent. */
export type Reruns = ReadonlyMap<HybridTime, Rerun>;

const NO_RERUNS: Reruns = new Map();

/** The value of a collection's mark. `type`: its place among KEY_TYPES. `request`: a hash of the write's id, u32. */
export function collectionHeaderBytes(type: number, request: number): Buffer {
  const bytes = Buffer.allocUnsafe(1 + REQUEST_BYTES);
  bytes[0] = type;
  writeUint32(bytes, 1, request);
  return bytes;
}

/** Hashes an element's subkey. A list position or a stream ID is left out, because two runs may have chosen different ones. */
export function hashOfElement(subkey: Uint8Array): number {
  const isMarked = subkey[0] === LIST || (subkey[0] === STREAM && subkey[1] === STREAM_ENTRY);
  const name = isMarked ? subkey.subarray(-MARK_BYTES) : subkey;
  return murmur3(name, name.length, 0)[0] >>> 0;
}

/** What a value that takes the place of `dropped` has to tell, as a bag of extensions; undefined: nothing. */
export function rerunsToReport(
  dropped: readonly DottedValue[],
  own: Rerun | undefined,
  stable: HybridTime,
): Uint8Array | undefined {
  const known = new Map(rerunsIn(dropped));
  if (own !== undefined) known.set(own.sentAt, own);
  const told = [...known.values()].filter(({ ranAt }) => ranAt + TAKEN_AWAY >= stable);
  return told.length === 0 ? undefined : encode(told.sort((a, b) => a.sentAt - b.sentAt).slice(-RERUNS_MAX));
}

function encode(reruns: readonly Rerun[]): Buffer {
  const list = new ByteWriter(64);
  list.varint(reruns.length);
  for (const { sentAt, ranAt, actor, request, parts } of reruns) {
    list.varint(sentAt);
    list.varint(ranAt);
    list.latin1(actor);
    list.varint(request);
    const hashes = Buffer.allocUnsafe(parts.size > PARTS_MAX ? 0 : parts.size * PART_BYTES);
    let at = 0;
    if (hashes.length > 0) for (const hash of [...parts].sort((a, b) => a - b)) at = hashes.writeUInt32BE(hash, at);
    list.sized(hashes);
  }
  const bag = new ByteWriter(72);
  bag.varint(RERUNS_TAG);
  bag.sized(list.finish());
  return bag.finish();
}

/** Throws REPLICATION_BAD_RECORD. */
export function rerunsIn(values: readonly DottedValue[]): Reruns {
  if (!values.some(({ extensions }) => extensions !== undefined)) return NO_RERUNS;
  const reruns = new Map<HybridTime, Rerun>();
  for (const { extensions } of values) {
    for (const [tag, bytes] of extensions === undefined ? [] : bagOf(extensions)) {
      if (tag === RERUNS_TAG) readInto(reruns, new ByteReader(bytes, 'REPLICATION_BAD_RECORD'));
    }
  }
  return reruns;
}

function readInto(reruns: Map<HybridTime, Rerun>, reader: ByteReader): void {
  for (let left = reader.count(ENTRY_BYTES_MIN); left > 0; left--) {
    const [sentAt, ranAt] = [reader.varint(), reader.varint()];
    const [actor, request] = [reader.latin1(ACTOR_BYTES) as Actor, reader.varint()];
    const hashes = Buffer.from(reader.sized());
    if (hashes.length % PART_BYTES !== 0) reader.fail(`hashes of ${hashes.length} bytes`);
    const parts = new Set<number>();
    for (let at = 0; at < hashes.length; at += PART_BYTES) parts.add(hashes.readUInt32BE(at));
    const known = reruns.get(sentAt);
    const isLast = known === undefined || (known.ranAt === ranAt ? known.actor < actor : known.ranAt < ranAt);
    if (isLast) reruns.set(sentAt, { sentAt, ranAt, actor, request, parts });
  }
  reader.end();
}

/** The element without what other runs have made of it; undefined: nothing is left. */
export function withoutFirstRuns(part: DottedRecord, reruns: Reruns, subkey: Uint8Array): DottedRecord | undefined {
  if (reruns.size === 0) return part;
  const values = part.values.filter(({ dot, hybridTime, delta }) => {
    // Additions to counters have ids of their own, and count once.
    const rerun = delta ? undefined : reruns.get(hybridTime);
    if (rerun === undefined || rerun.actor === dot.actor) return true;
    return rerun.parts.size > 0 && !rerun.parts.has(hashOfElement(subkey));
  });
  if (values.length === part.values.length) return part;
  return values.length === 0 ? undefined : { ...part, values };
}

/** The values of a key without the headers that other runs have made; `values` itself where there are none. */
export function withoutFirstHeaders(values: readonly DottedValue[]): readonly DottedValue[] {
  if (values.length < 2 || !values.some(({ collection }) => collection === 'mark')) return values;
  const reruns = rerunsIn(values);
  if (reruns.size === 0) return values;
  const left = values.filter(({ collection, bytes, dot }) => {
    if (collection !== 'mark' || bytes === undefined || bytes.length <= REQUEST_BYTES) return true;
    const request = asBuffer(bytes).readUInt32BE(1);
    for (const rerun of reruns.values()) if (rerun.request === request && rerun.actor !== dot.actor) return false;
    return true;
  });
  return left.length === values.length ? values : left;
}
