/**
 * Inline commands: a line of words, as a person types them. Quoting is that of Redis (sdssplitargs): in double quotes `\n \r \t
 * \b \a \xHH` and `\` before anything else, in single quotes only `\'`; a closing quote ends its word; a NUL ends the line.
 */
import { Buffer } from 'node:buffer';

const SPACES = /[ \t-\r]*/y;
/** A vertical tab and a form feed belong to a word that they stand in. */
const UNQUOTED = /[^ \t\n\r"']*/y;
/** Each byte fits only one alternative, so a match takes linear time. */
const QUOTED = /(?:"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\'|\\(?!'))*')(?=[ \t-\r]|$)/sy;
const ESCAPES: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', b: '\b', a: '\x07' };

/** The words; `undefined` when quotes are not balanced. */
export function splitInline(bytes: Buffer): Buffer[] | undefined {
  const line = bytes.toString('latin1').split('\0', 1)[0] as string;
  const words: Buffer[] = [];
  let at = 0;
  const take = (pattern: RegExp): string | undefined => {
    pattern.lastIndex = at;
    return pattern.test(line) ? line.slice(at, (at = pattern.lastIndex)) : undefined;
  };
  for (take(SPACES); at < line.length; take(SPACES)) {
    const start = take(UNQUOTED);
    const quoted = line[at] === '"' || line[at] === "'" ? take(QUOTED) : '';
    if (quoted === undefined) return undefined;
    words.push(Buffer.from(start + unquote(quoted), 'latin1'));
  }
  return words;
}

function unquote(quoted: string): string {
  const inner = quoted.slice(1, -1);
  if (quoted[0] !== '"') return inner.replaceAll("\\'", "'");
  return inner.replace(/\\(?:x([0-9a-fA-F]{2})|(.))/gs, (_, hex: string | undefined, other: string) =>
    hex === undefined ? (ESCAPES[other] ?? other) : String.fromCharCode(Number.parseInt(hex, 16)),
  );
}
