/**
 * Any bytes as visible text, and back. UTF-8 stays as it is. Invalid bytes and invisible characters become `\xNN`, and
 * so does a backslash that would otherwise be read as such an escape.
 */
import { Buffer, isUtf8 } from 'node:buffer';

export const PREVIEW_BYTES = 4096;

/** In Latin-1 text: what may be one UTF-8 character, or else one byte outside ASCII. */
const NOT_ASCII = /[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}|[\x80-\xff]/g;
const INVISIBLE = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu;

/** `kept`: the control characters that are left as they are. */
export function shown(bytes: Buffer, kept = ''): string {
  return bytes
    .toString('latin1')
    .replace(/\\(?=x[\da-fA-F]{2})/g, '\\x5c')
    .replace(NOT_ASCII, (latin1) => {
      const sequence = Buffer.from(latin1, 'latin1');
      return isUtf8(sequence) ? sequence.toString() : escaped(sequence);
    })
    .replace(INVISIBLE, (character) => (kept.includes(character) ? character : escaped(Buffer.from(character))));
}

export function bytesOf(text: string): Buffer {
  return Buffer.concat(text.split(/\\x([\da-fA-F]{2})/).map((part, i) => Buffer.from(part, i % 2 ? 'hex' : 'utf8')));
}

/** The start of a value, with its full length if there is more. */
export function preview(bytes: Buffer): string {
  const start = shown(bytes.subarray(0, PREVIEW_BYTES), '\n\t');
  return bytes.length > PREVIEW_BYTES ? `${start}… (${bytes.length} bytes in all)` : start;
}

function escaped(bytes: Buffer): string {
  return bytes.toString('hex').replace(/../g, '\\x$&');
}
