/**
 * The bytes of a hello and of a refusal: docs/internals/protocol.md "Handshake". All integers are big-endian.
 *
 * This layout must never change, because two versions use it to find out that they differ. New fields go into the
 * extensions. A receiver skips extensions that it does not know.
 *
 *   offset  size   field
 *   0       4      magic `kvdp`
 *   4       2      lowest protocol version
 *   6       2      highest protocol version; the lower of the two maxima is used
 *   8       16     cluster id
 *   24      4      cluster generation
 *   28      8      sender's incarnation, at most 2^53 − 1
 *   36      4      capabilities offered: 16 asks for the generation in a refusal.
 *   40      4      capabilities required
 *   44      16     random nonce
 *   60      1      auth: 0 none, 1 shared secret
 *   61      1 + n  sender's id, 1 to 32 characters of `[A-Za-z0-9._-]`
 *           1 + m  intended receiver's id
 *           2 + p  proof: 32 bytes in an answer with auth 1, otherwise empty
 *           2 + e  extensions: type u8, length u16, bytes. Unknown ones are skipped.
 *
 * A refusal is a u8 code and a UTF-8 reason of up to 1024 bytes. Both ends log it once, and the refused node keeps
 * dialling.
 *
 *   code  reason
 *   1     no readable hello
 *   2     no common protocol version
 *   3     another cluster
 *   4     another cluster generation
 *   5     not the intended node
 *   6     the sender has the receiver's id
 *   7     a later incarnation of the sender is connected
 *   8     a required capability is missing
 *   9     authentication mismatch or wrong proof
 *   10    too busy (reserved)
 *   11    the hello was a probe, and the sender belongs to this cluster
 *
 * A node with a consistent database offers capability 16. If the intended receiver refuses it with code 4, it appends a
 * zero byte, its own generation as a u32, and a proof if it has a secret.
 */
import { Buffer } from 'node:buffer';
import { NodeError } from '../../errors.ts';

/** The first four bytes of every hello: 'kvdp' in ASCII. */
const HELLO_MAGIC = 0x6b766470;
const FIXED_BYTES = 61;
/** The maximum size of a hello, a refusal, or any other frame before the handshake is done. */
export const HELLO_BYTES_MAX = 4096;
const NAME_BYTES_MAX = 32;
const REASON_BYTES_MAX = 1024;
const GENERATION_BYTES = 4;
/** The encoding of an empty proof: only the two-byte length field, which is 0. */
const NO_PROOF = Buffer.alloc(2);
export const NONCE_BYTES = 16;

/** The authentication methods: 0 is none, and 1 is a shared secret (peer-proof.ts). */
export const AUTH_NONE = 0;
export const AUTH_SECRET = 1;

export interface Hello {
  readonly versionMin: number;
  readonly versionMax: number;
  readonly clusterId: Uint8Array;
  readonly generation: number;
  readonly incarnation: number;
  /** The capability bits that the sender offers. */
  readonly offered: number;
  /** The capability bits that the receiver must support. */
  readonly required: number;
  /** Random bytes that are new for each connection. The proof of the peer secret covers them. */
  readonly nonce: Uint8Array;
  readonly auth: number;
  readonly from: string;
  /** The id of the intended receiver. */
  readonly to: string;
}

/** The codes for why a peer was refused. They are sent on the wire: docs/internals/protocol.md "Handshake". */
export const REFUSAL = {
  hello: 1,
  version: 2,
  cluster: 3,
  generation: 4,
  wrongNode: 5,
  self: 6,
  stale: 7,
  capability: 8,
  auth: 9,
  busy: 10,
  onlyAsked: 11,
} as const;

export interface HandshakeRefusal {
  readonly code: number;
  readonly reason: string;
  /**
   * The cluster generation of the refusing node, sent only if the peer has asked for it. Without a secret, the proof is
   * empty.
   */
  readonly evidence?: { readonly generation: number; readonly proof: Uint8Array };
}

export function encodeHello(hello: Hello): Buffer {
  const from = Buffer.from(hello.from, 'latin1');
  const to = Buffer.from(hello.to, 'latin1');
  const bytes = Buffer.alloc(FIXED_BYTES + 2 + from.length + to.length + 4);
  bytes.writeUInt32BE(HELLO_MAGIC, 0);
  bytes.writeUInt16BE(hello.versionMin, 4);
  bytes.writeUInt16BE(hello.versionMax, 6);
  bytes.set(hello.clusterId, 8);
  bytes.writeUInt32BE(hello.generation, 24);
  bytes.writeBigUInt64BE(BigInt(hello.incarnation), 28);
  bytes.writeUInt32BE(hello.offered, 36);
  bytes.writeUInt32BE(hello.required, 40);
  bytes.set(hello.nonce, 44);
  bytes[60] = hello.auth;
  writeName(bytes, writeName(bytes, FIXED_BYTES, from), to);
  // The hello ends with an empty proof and no extensions. `alloc` has already zeroed both lengths.
  return bytes;
}

function writeName(target: Buffer, at: number, name: Buffer): number {
  target[at] = name.length;
  target.set(name, at + 1);
  return at + 1 + name.length;
}

/** Decodes a hello, and keeps no reference to `bytes`. Throws NODE_BAD_HELLO if the bytes are not a valid hello. */
export function decodeHello(bytes: Buffer): Hello {
  if (bytes.length < FIXED_BYTES || bytes.readUInt32BE(0) !== HELLO_MAGIC) bad('it is not one');
  const incarnation = Number(bytes.readBigUInt64BE(28));
  if (!Number.isSafeInteger(incarnation)) bad(`incarnation ${incarnation} is out of range`);
  const from = readName(bytes, FIXED_BYTES);
  const to = readName(bytes, from.end);
  if (from.name === '') bad('the sender has no name');
  const auth = readBlock(bytes, to.end);
  const extensions = readBlock(bytes, auth);
  if (extensions !== bytes.length) bad(`${bytes.length - extensions} bytes too many`);
  return {
    versionMin: bytes.readUInt16BE(4),
    versionMax: bytes.readUInt16BE(6),
    clusterId: Buffer.from(bytes.subarray(8, 24)),
    generation: bytes.readUInt32BE(24),
    incarnation,
    offered: bytes.readUInt32BE(36),
    required: bytes.readUInt32BE(40),
    nonce: Buffer.from(bytes.subarray(44, 60)),
    auth: bytes[60] as number,
    from: from.name,
    to: to.name,
  };
}

/** Splits a valid encoded hello into its proof and the bytes that it would have without a proof. */
export function splitProof(bytes: Buffer): { readonly proof: Buffer; readonly unproven: Buffer } {
  const at = proofAt(bytes);
  const end = readBlock(bytes, at);
  const unproven = Buffer.concat([bytes.subarray(0, at), NO_PROOF, bytes.subarray(end)]);
  return { proof: Buffer.from(bytes.subarray(at + NO_PROOF.length, end)), unproven };
}

/** Returns the hello with the proof inserted. `hello` must not have a proof yet. */
export function withProof(hello: Buffer, proof: Uint8Array): Buffer {
  const at = proofAt(hello);
  const length = Buffer.alloc(NO_PROOF.length);
  length.writeUInt16BE(proof.length);
  return Buffer.concat([hello.subarray(0, at), length, proof, hello.subarray(at + NO_PROOF.length)]);
}

/** Returns the offset of the proof's length field. */
function proofAt(bytes: Buffer): number {
  return readName(bytes, readName(bytes, FIXED_BYTES).end).end;
}

function readName(bytes: Buffer, at: number): { name: string; end: number } {
  const length = bytes[at];
  if (length === undefined || length > NAME_BYTES_MAX || at + 1 + length > bytes.length)
    bad('a name is cut off or too long');
  const end = at + 1 + length;
  const name = bytes.toString('latin1', at + 1, end);
  if (!/^[A-Za-z0-9._-]*$/.test(name)) bad('a name has invalid characters');
  return { name, end };
}

/** Skips a length-prefixed block, and returns the offset after it. */
function readBlock(bytes: Buffer, at: number): number {
  if (at + 2 > bytes.length) bad('it is cut off');
  const end = at + 2 + bytes.readUInt16BE(at);
  if (end > bytes.length) bad('it is cut off');
  return end;
}

export function encodeRefusal(refusal: HandshakeRefusal): Buffer {
  const reason = Buffer.from(refusal.reason, 'utf8').subarray(0, REASON_BYTES_MAX);
  const bytes = Buffer.concat([Buffer.of(refusal.code), reason]);
  if (refusal.evidence === undefined) return bytes;
  const { generation, proof } = refusal.evidence;
  return Buffer.concat([bytes, Buffer.of(0), encodeGeneration(generation), proof]);
}

export function encodeGeneration(generation: number): Buffer {
  const bytes = Buffer.alloc(GENERATION_BYTES);
  bytes.writeUInt32BE(generation);
  return bytes;
}

/**
 * Decodes a refusal. Never throws, because an unreadable refusal is still a refusal. Control characters in the reason
 * are replaced with spaces to protect the log.
 */
export function decodeRefusal(bytes: Buffer): HandshakeRefusal {
  const reasonEnd = bytes[0] === REFUSAL.generation ? bytes.indexOf(0) : -1;
  const rest = bytes.subarray(reasonEnd + 1);
  if (reasonEnd > 0 && rest.length >= GENERATION_BYTES) {
    const evidence = { generation: rest.readUInt32BE(), proof: Buffer.from(rest.subarray(GENERATION_BYTES)) };
    return { ...decodeRefusal(bytes.subarray(0, reasonEnd)), evidence };
  }
  const text = bytes.toString('utf8', 1, 1 + REASON_BYTES_MAX);
  // biome-ignore lint/suspicious/noControlCharactersInRegex: they are what must not pass.
  return { code: bytes[0] ?? 0, reason: text.replace(/[\u0000-\u001f\u007f]/g, ' ') };
}

function bad(what: string): never {
  throw new NodeError('NODE_BAD_HELLO', `a hello cannot be read: ${what}`);
}
