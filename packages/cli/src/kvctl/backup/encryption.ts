/**
 * Encrypts backups with AES-256-GCM. On disk: docs/internals/formats.md "Backups".
 *
 * Each file and each manifest has a key of its own, derived from its checksum or its id, so none can stand in for
 * another. A file is sealed in numbered chunks, so that a range can be read and chunks cannot change places. Its size
 * is in the manifest, which shows a truncation.
 *
 *   chunk   nonce 12 | ciphertext, 16 KiB but for the last | tag 16
 *
 * A chunk's nonce is random, and its associated data is its index from 0, in decimal. HKDF-SHA-256 derives 32 bytes
 * from the key for each use, with the salt `kvd backup`:
 *
 *   info                           use
 *   `file SHA-256`, `manifest ID`  the key of that file or manifest
 *   `name SHA-256`                 in hex, the file's name in place of its checksum
 *   `id`                           its first 8 bytes in hex are `keyId`
 */
import { createCipheriv, createDecipheriv, hkdfSync, randomBytes } from 'node:crypto';
import { type ByteRange, type Chunks, inPieces } from './storage/object-storage.ts';

const CIPHER = 'aes-256-gcm';
const CHUNK_BYTES = 16 * 1024;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
/** What sealing adds to a chunk or a manifest. */
export const SEAL_BYTES: number = NONCE_BYTES + TAG_BYTES;
const SEALED_CHUNK_BYTES = NONCE_BYTES + CHUNK_BYTES + TAG_BYTES;
const CHUNKS_PER_WRITE = 64;

export class Encryption {
  /** Tells a wrong key from corruption. It is not secret. */
  readonly keyId: string;
  readonly #key: Uint8Array;

  constructor(key: Uint8Array) {
    this.#key = key;
    this.keyId = this.#derive('id').toString('hex', 0, 8);
  }

  /** A plain checksum as a name would confirm a guess of the file's content. */
  nameOf(sha256: string): string {
    return this.#derive(`name ${sha256}`).toString('hex');
  }

  sealManifest(id: string, bytes: Buffer): Buffer {
    return Buffer.concat(seal(this.#derive(`manifest ${id}`), 0, bytes));
  }

  /** Undefined if it is not authentic. */
  openManifest(id: string, sealed: Buffer): Buffer | undefined {
    return unseal(this.#derive(`manifest ${id}`), 0, sealed);
  }

  async *sealFile(sha256: string, chunks: Chunks): AsyncGenerator<Buffer> {
    const key = this.#derive(`file ${sha256}`);
    let index = 0;
    for await (const piece of inPieces(chunks, CHUNKS_PER_WRITE * CHUNK_BYTES))
      yield Buffer.concat(split(piece, CHUNK_BYTES).flatMap((chunk) => seal(key, index++, chunk)));
  }

  /** `sealed` holds the bytes at `sealedRange(range)`. Undefined if they are not authentic. */
  openRange(sha256: string, { offset, length }: ByteRange, sealed: Buffer): Buffer | undefined {
    const key = this.#derive(`file ${sha256}`);
    const first = Math.floor(offset / CHUNK_BYTES);
    const chunks = split(sealed, SEALED_CHUNK_BYTES).map((chunk, i) => unseal(key, first + i, chunk));
    if (!chunks.every((chunk) => chunk !== undefined)) return undefined;
    const start = offset % CHUNK_BYTES;
    return Buffer.concat(chunks).subarray(start, start + length);
  }

  #derive(purpose: string): Buffer {
    return Buffer.from(hkdfSync('sha256', this.#key, 'kvd backup', purpose, 32));
  }
}

export function sealedSize(sizeBytes: number): number {
  return sizeBytes + Math.ceil(sizeBytes / CHUNK_BYTES) * SEAL_BYTES;
}

/** The whole chunks that hold the range. It may reach past the end of the file. */
export function sealedRange({ offset, length }: ByteRange): ByteRange {
  const [first, end] = [Math.floor(offset / CHUNK_BYTES), Math.ceil((offset + length) / CHUNK_BYTES)];
  return { offset: first * SEALED_CHUNK_BYTES, length: (end - first) * SEALED_CHUNK_BYTES };
}

function split(bytes: Buffer, sizeBytes: number): readonly Buffer[] {
  const length = Math.ceil(bytes.length / sizeBytes);
  return Array.from({ length }, (_, i) => bytes.subarray(i * sizeBytes, (i + 1) * sizeBytes));
}

function seal(key: Buffer, index: number, bytes: Buffer): readonly Buffer[] {
  const nonce = randomBytes(NONCE_BYTES);
  const cipher = createCipheriv(CIPHER, key, nonce).setAAD(Buffer.from(`${index}`));
  return [nonce, cipher.update(bytes), cipher.final(), cipher.getAuthTag()];
}

function unseal(key: Buffer, index: number, sealed: Buffer): Buffer | undefined {
  if (sealed.length < NONCE_BYTES + TAG_BYTES) return undefined;
  const decipher = createDecipheriv(CIPHER, key, sealed.subarray(0, NONCE_BYTES));
  decipher.setAAD(Buffer.from(`${index}`)).setAuthTag(sealed.subarray(-TAG_BYTES));
  const bytes = decipher.update(sealed.subarray(NONCE_BYTES, -TAG_BYTES));
  try {
    decipher.final();
    return bytes;
  } catch {
    return undefined;
  }
}
