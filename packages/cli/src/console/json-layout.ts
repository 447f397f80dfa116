/** Indents JSON. Only white space changes: parsing and printing would round large numbers and reorder or drop names. */
import { isUtf8 } from 'node:buffer';
import { shown } from '../byte-text.ts';

const TOKEN = /"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g;
/** Without a limit, the output would grow with the square of the depth. */
const DEPTH_MAX = 12;

/** Undefined unless the bytes are a JSON object or array. */
export function indentedJson(bytes: Buffer): string | undefined {
  const text = bytes.toString();
  if (!/^\s*[{[]/.test(text) || !isUtf8(bytes)) return undefined;
  try {
    JSON.parse(text);
  } catch {
    return undefined;
  }
  let depth = 0;
  const newLine = (level: number): string => `\n${'  '.repeat(Math.min(level, DEPTH_MAX))}`;
  const indented = text.replace(TOKEN, (token) => {
    if (token === '{' || token === '[') return token + newLine(++depth);
    if (token === '}' || token === ']') return newLine(--depth) + token;
    if (token === ',') return token + newLine(depth);
    return token === ':' ? ': ' : token.trim();
  });
  return shown(Buffer.from(indented), '\n');
}
