/** Reads the key of encrypted backups. The same bytes are the same key, whether raw, in hex or in base64. */
import { isUtf8 } from 'node:buffer';
import { createReadStream } from 'node:fs';
import { buffer } from 'node:stream/consumers';
import { CliError } from '../../errors.ts';
import { decodeText, localPath } from '../../input-files.ts';

const KEY_BYTES = 32;
const FILE_BYTES_MAX = 8192;

/** Throws CliError CLI_BAD_CONFIG. */
export async function readKeyFile(path: string): Promise<Buffer> {
  const bytes = await buffer(createReadStream(localPath(path), { end: FILE_BYTES_MAX })).catch((cause: Error) => {
    throw new CliError('CLI_BAD_CONFIG', `cannot read the key file ${path}: ${cause.message}`, { cause });
  });
  const key = bytes.length > FILE_BYTES_MAX ? undefined : keyIn(bytes);
  if (key !== undefined && key.length >= KEY_BYTES) return key;
  throw new CliError(
    'CLI_BAD_CONFIG',
    `${path} is not a key file: it must hold at least ${KEY_BYTES} random bytes, raw, in hex or in base64, and nothing else. "openssl rand -hex 32" prints a key`,
  );
}

/** Undefined for other text, such as a passphrase, which could be guessed. */
function keyIn(bytes: Buffer): Buffer | undefined {
  const text = decodeText(bytes).trim().replace(/\r?\n/g, '');
  if (/^(?:[0-9a-f]{2})+$/i.test(text)) return Buffer.from(text, 'hex');
  if (/^[\w+/-]+={0,2}$/.test(text)) return Buffer.from(text, 'base64');
  if (isUtf8(bytes) && !/\p{Cc}/u.test(text)) return undefined;
  return /^\r?\n$/.test(bytes.toString('latin1', KEY_BYTES)) ? bytes.subarray(0, KEY_BYTES) : bytes;
}
