/**
 * A ring as bytes: docs/internals/formats.md "Ring". Canonical, and checked on the way in as on the way out. A ring
 * that nothing is changed in is of format 1, as it always was: the id of a cluster comes from the bytes of its first
 * ring.
 *
 * Integers are little-endian.
 *
 *   offset   size  field
 *   0        4     magic `KVDR`
 *   4        2     format: 1 or 2
 *   6        2     replicas, 1 to 16
 *   8        8     epoch, from 1
 *   16       2     number of members, 1 to 1000
 *   18       2     number of runs, 1 to 16384
 *   20             members, ordered by id (UTF-16 code units)
 *                  runs of slots, from slot 0; neighbours differ
 *                  format 2: the change
 *   end − 4  4     CRC of everything before
 *
 *   size         field of a member
 *   2            permanent number, from 1
 *   2 + 2        client port, peer port
 *   8            weight: a double above 0, at most 1000
 *   3 × (1 + n)  id, host, zone: length and UTF-8; only the zone may be empty
 *   8 + 1        format 2: voting directory number, or 0; 1 if lost, else 0
 *
 *   size    field of a run
 *   2       number of slots; all runs total 16384
 *   1 + 2r  replica set: r, then distinct indexes into the members, primary first
 *   1       format 2: phase: 0 stable, 1 filling, 2 leaving
 *   1 + 2q  format 2, phase 1 or 2: the next or the previous replica set
 *
 *   size   field of the change
 *   2      highest member number ever used
 *   1      state: 0 none (nothing follows), 1 staged, 2 moving, 3 paused
 *   2      target replicas
 *   2      throttle in MiB/s, or 0
 *   2 + n  count and members before the change
 *   2 + n  count and members after it
 *   2 + n  count and runs after it, indexing those members; none while staged
 *
 * Formats 3 and 4 combine the rings of data centres:
 *
 *   offset   size   field
 *   0        4      magic `KVDR`
 *   4        2      format: 3 or 4
 *   6        2      number of data centres
 *   8        8      epoch, shared by all rings
 *   16       1 + n  for each data centre, ordered by name: its name
 *            1      its state: 0 stable, 1 planned, 2 coming, 3 filling, 4 joining, 5 dropped, 6 leaving, 7 left
 *            4 + r  length and its ring, in format 1 or 2
 *            1 + n  format 4: the name of the home
 *            1 + n  format 4: the name of the former home; empty unless the home moves
 *   end − 4  4      CRC
 */
import { Buffer } from 'node:buffer';
import { crc32 } from 'node:zlib';
import { type Home, type Standing, type Standings, STANDINGS } from './datacenters.ts';
import { RingError } from './errors.ts';
import type { Member } from './member.ts';
import type { RingChange, RingParts, RingRun, RingView } from './ring-parts.ts';

/** "KVDR" */
const RING_MAGIC = 0x4b564452;
/** The format of a ring with no change under way. */
const RING_FORMAT_PLAIN = 1;
/**
 * The format of a ring that format 1 cannot express: it has a change, a move, a directory id, or numbers of members
 * that have left.
 */
const RING_FORMAT_CHANGING = 2;
/** The format of a ring that is made of the rings of several data centres. */
const RING_FORMAT_DATACENTERS = 3;
/** The format of such a ring that names its home. */
const RING_FORMAT_HOME = 4;
const HEADER_BYTES = 20;
/** The header size of formats 3 and 4. */
const SHORT_HEADER_BYTES = 16;
const CHECKSUM_BYTES = 4;

/** A state is encoded as its index in this list plus one. 0: there is no change. */
const CHANGE_STATES = ['staged', 'moving', 'paused'] as const;
const MOVE_PHASES = ['filling', 'leaving'] as const;

/** As `Ring` has them: nothing is left to a default. */
type AllParts = Required<Omit<RingParts, 'change'>> & { readonly change: RingChange | undefined };

export function encodeRing(ring: AllParts): Buffer {
  const isPlain = isPlainRing(ring);
  const header = Buffer.alloc(HEADER_BYTES);
  header.writeUInt32BE(RING_MAGIC, 0);
  header.writeUInt16LE(isPlain ? RING_FORMAT_PLAIN : RING_FORMAT_CHANGING, 4);
  header.writeUInt16LE(ring.replicas, 6);
  header.writeBigUInt64LE(BigInt(ring.epoch), 8);
  header.writeUInt16LE(ring.members.length, 16);
  header.writeUInt16LE(ring.runs.length, 18);
  const parts = [header, ...encodeMembers(ring.members, isPlain), ...encodeRuns(ring.runs, ring.members, isPlain)];
  if (!isPlain) parts.push(short(ring.lastNumber), ...encodeChange(ring.change));
  return sealed(parts);
}

/** The rings of data centres, in order of their names. */
export function encodeRings(
  epoch: number,
  all: readonly (readonly [string, RingView])[],
  { standings, namedHome: home }: { readonly standings: Standings; readonly namedHome: Home | undefined },
): Buffer {
  const rings = [...all].sort(([a], [b]) => (a < b ? -1 : 1));
  const header = Buffer.alloc(SHORT_HEADER_BYTES);
  header.writeUInt32BE(RING_MAGIC, 0);
  header.writeUInt16LE(home === undefined ? RING_FORMAT_DATACENTERS : RING_FORMAT_HOME, 4);
  header.writeUInt16LE(rings.length, 6);
  header.writeBigUInt64LE(BigInt(epoch), 8);
  const parts = rings.flatMap(([name, ring]) => {
    const standing = standings.get(name);
    const bytes = ring.encode();
    const length = Buffer.alloc(4);
    length.writeUInt32LE(bytes.length);
    return [encodeText(name), Buffer.of(standing === undefined ? 0 : 1 + STANDINGS.indexOf(standing)), length, bytes];
  });
  const homes = home === undefined ? [] : [home.name, home.former ?? ''].map(encodeText);
  return sealed([header, ...parts, ...homes]);
}

function sealed(parts: readonly Buffer[]): Buffer {
  const bytes = Buffer.concat([...parts, Buffer.alloc(CHECKSUM_BYTES)]);
  const end = bytes.length - CHECKSUM_BYTES;
  bytes.writeUInt32LE(crc32(bytes.subarray(0, end)), end);
  return bytes;
}

function isPlainRing({ members, runs, lastNumber, change }: AllParts): boolean {
  if (change !== undefined || lastNumber !== Math.max(...members.map(({ number }) => number))) return false;
  const isPlainMember = ({ directory, isLost }: Member): boolean => directory === undefined && isLost === undefined;
  return members.every(isPlainMember) && runs.every(({ move }) => move === undefined);
}

function encodeChange(change: RingChange | undefined): Buffer[] {
  if (change === undefined) return [Buffer.of(0)];
  const { state, replicas, mibPerSecond = 0, before, members, runs } = change;
  return [
    Buffer.of(1 + CHANGE_STATES.indexOf(state)),
    short(replicas),
    short(mibPerSecond),
    ...[before, members].flatMap((list) => [short(list.length), ...encodeMembers(list, false)]),
    short(runs.length),
    ...encodeRuns(runs, members, false),
  ];
}

function encodeMembers(members: readonly Member[], isPlain: boolean): Buffer[] {
  return members.map(({ number, port, peerPort, weight, id, host, zone, directory, isLost }) => {
    const fixed = Buffer.alloc(14);
    fixed.writeUInt16LE(number, 0);
    fixed.writeUInt16LE(port, 2);
    fixed.writeUInt16LE(peerPort, 4);
    fixed.writeDoubleLE(weight, 6);
    const parts = [fixed, ...[id, host, zone ?? ''].map(encodeText)];
    return Buffer.concat(isPlain ? parts : [...parts, long(directory ?? 0), Buffer.of(isLost ? 1 : 0)]);
  });
}

function encodeText(text: string): Buffer {
  const bytes = Buffer.from(text);
  return Buffer.concat([Buffer.of(bytes.length), bytes]);
}

function encodeRuns(runs: readonly RingRun[], members: readonly Member[], isPlain: boolean): Buffer[] {
  const places = new Map(members.map((member, index) => [member.id, index]));
  const encodeRow = (row: readonly string[]): Buffer[] => [
    Buffer.of(row.length),
    ...row.map((id) => short(places.get(id) as number)),
  ];
  return runs.map(({ from, to, row, move }) => {
    const parts = [short(to - from + 1), ...encodeRow(row)];
    if (!isPlain) parts.push(Buffer.of(move === undefined ? 0 : 1 + MOVE_PHASES.indexOf(move.phase)));
    return Buffer.concat(move === undefined ? parts : [...parts, ...encodeRow(move.row)]);
  });
}

function long(value: number): Buffer {
  const bytes = Buffer.alloc(8);
  bytes.writeBigUInt64LE(BigInt(value));
  return bytes;
}

function short(value: number): Buffer {
  const bytes = Buffer.alloc(2);
  bytes.writeUInt16LE(value);
  return bytes;
}

/** Throws `RING_CORRUPTION` or `RING_INCOMPATIBLE_FORMAT`. That the parts make a ring is for `Ring` to check. */
export function decodeRing(bytes: Uint8Array): RingParts {
  const { format, body } = unsealed(bytes, HEADER_BYTES);
  if (format !== RING_FORMAT_PLAIN && format !== RING_FORMAT_CHANGING) {
    const known = `${RING_FORMAT_PLAIN} to ${RING_FORMAT_HOME}`;
    throw new RingError('RING_INCOMPATIBLE_FORMAT', `ring of format ${format}: this version reads ${known}`);
  }
  const reader = new RingReader(body, format === RING_FORMAT_PLAIN);
  const parts = reader.ring();
  reader.expectEnd();
  return parts;
}

interface NamedRing {
  readonly name: string;
  readonly standing: Standing | undefined;
  readonly ring: RingParts;
}

/** The rings of data centres; undefined: it is the ring of a cluster without any. Throws as `decodeRing` does. */
export function decodeRings(
  bytes: Uint8Array,
): { readonly rings: readonly NamedRing[]; readonly home: Home | undefined } | undefined {
  const { format, body } = unsealed(bytes, SHORT_HEADER_BYTES);
  if (format !== RING_FORMAT_DATACENTERS && format !== RING_FORMAT_HOME) return undefined;
  const reader = new RingReader(body, false, SHORT_HEADER_BYTES);
  const rings = Array.from({ length: body.readUInt16LE(6) }, () => reader.named());
  const home = format === RING_FORMAT_HOME ? reader.home() : undefined;
  reader.expectEnd();
  if (rings.length === 0) throw corrupt('it has no data centres');
  return { rings, home };
}

/** What is between the first byte and the checksum. */
function unsealed(bytes: Uint8Array, headerBytes: number): { readonly format: number; readonly body: Buffer } {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  const end = buffer.length - CHECKSUM_BYTES;
  if (end < headerBytes || buffer.readUInt32BE(0) !== RING_MAGIC) throw corrupt('its header is invalid');
  const expected = buffer.readUInt32LE(end);
  const found = crc32(buffer.subarray(0, end));
  if (found !== expected) throw corrupt(`checksum ${found.toString(16)}, expected ${expected.toString(16)}`);
  return { format: buffer.readUInt16LE(4), body: buffer.subarray(0, end) };
}

/** The bytes of a ring do not name its data centre again. */
function inDatacenter(datacenter: string, ring: RingParts): RingParts {
  const there = (members: readonly Member[]): Member[] => members.map((member) => ({ ...member, datacenter }));
  const { change } = ring;
  const moved = change && { ...change, before: there(change.before), members: there(change.members) };
  return { ...ring, members: there(ring.members), ...(moved === undefined ? {} : { change: moved }) };
}

class RingReader {
  readonly #bytes: Buffer;
  readonly #isPlain: boolean;
  #at: number;

  constructor(bytes: Buffer, isPlain: boolean, at = HEADER_BYTES) {
    this.#bytes = bytes;
    this.#isPlain = isPlain;
    this.#at = at;
  }

  /** A data centre. */
  named(): NamedRing {
    const name = this.#text();
    const which = this.#byte();
    const standing = which === 0 ? undefined : STANDINGS[which - 1];
    if (which > 0 && standing === undefined) throw corrupt(`data centre ${name} has the unknown state ${which}`);
    const length = this.#bytes.readUInt32LE(this.#take(4));
    const at = this.#take(length);
    return { name, standing, ring: inDatacenter(name, decodeRing(this.#bytes.subarray(at, at + length))) };
  }

  home(): Home {
    const [name, former] = [this.#text(), this.#text()];
    return former === '' ? { name } : { name, former };
  }

  ring(): RingParts {
    const header = this.#bytes;
    const members = this.#members(header.readUInt16LE(16));
    const runs = this.#runs(header.readUInt16LE(18), members);
    const plain = { epoch: Number(header.readBigUInt64LE(8)), replicas: header.readUInt16LE(6), members, runs };
    if (this.#isPlain) return plain;
    const lastNumber = this.#short();
    const change = this.#change();
    return { ...plain, lastNumber, ...(change === undefined ? {} : { change }) };
  }

  expectEnd(): void {
    if (this.#at !== this.#bytes.length) throw corrupt(`${this.#bytes.length - this.#at} bytes too many`);
  }

  #change(): RingChange | undefined {
    const which = this.#byte();
    if (which === 0) return undefined;
    const state = CHANGE_STATES[which - 1];
    if (state === undefined) throw corrupt(`a change is in state ${which}`);
    const replicas = this.#short();
    const mibPerSecond = this.#short();
    const before = this.#members(this.#short());
    const members = this.#members(this.#short());
    const runs = this.#runs(this.#short(), members);
    return { state, replicas, ...(mibPerSecond === 0 ? {} : { mibPerSecond }), before, members, runs };
  }

  #members(count: number): Member[] {
    return Array.from({ length: count }, () => this.#member());
  }

  #member(): Member {
    const at = this.#take(14);
    const number = this.#bytes.readUInt16LE(at);
    const port = this.#bytes.readUInt16LE(at + 2);
    const peerPort = this.#bytes.readUInt16LE(at + 4);
    const weight = this.#bytes.readDoubleLE(at + 6);
    const [id, host, zone] = [this.#text(), this.#text(), this.#text()];
    const member = { id, number, host, port, peerPort, weight, ...(zone === '' ? {} : { zone }) };
    if (this.#isPlain) return member;
    const directory = Number(this.#bytes.readBigUInt64LE(this.#take(8)));
    const isLost = this.#byte() === 1;
    return { ...member, ...(directory === 0 ? {} : { directory }), ...(isLost ? { isLost } : {}) };
  }

  #runs(count: number, members: readonly Member[]): RingRun[] {
    let next = 0;
    return Array.from({ length: count }, () => {
      const run = this.#run(next, members);
      next = run.to + 1;
      return run;
    });
  }

  #run(from: number, members: readonly Member[]): RingRun {
    const to = from + this.#short() - 1;
    const row = this.#row(members);
    const which = this.#isPlain ? 0 : this.#byte();
    if (which === 0) return { from, to, row };
    const phase = MOVE_PHASES[which - 1];
    if (phase === undefined) throw corrupt(`a move is in phase ${which}`);
    return { from, to, row, move: { phase, row: this.#row(members) } };
  }

  #row(members: readonly Member[]): string[] {
    return Array.from({ length: this.#byte() }, () => {
      const member = members[this.#short()];
      if (member === undefined) throw corrupt('a replica set names an unknown member');
      return member.id;
    });
  }

  #text(): string {
    const length = this.#byte();
    const at = this.#take(length);
    return this.#bytes.toString('utf8', at, at + length);
  }

  #byte(): number {
    return this.#bytes.readUInt8(this.#take(1));
  }

  #short(): number {
    return this.#bytes.readUInt16LE(this.#take(2));
  }

  #take(count: number): number {
    const at = this.#at;
    this.#at += count;
    if (this.#at > this.#bytes.length) throw corrupt('it ends too early');
    return at;
  }
}

function corrupt(what: string): RingError {
  return new RingError('RING_CORRUPTION', `not a ring: ${what}`);
}
