/**
 * Converts a value as it was written, in a flag, a variable or the config file, to the form that its setting has. A
 * value that is not understood is returned unchanged, and the schema then refuses it.
 */
import { withoutBrackets } from '../address.ts';
import { parseDuration } from '../duration.ts';
import type { Setting } from './settings.ts';
import { parseSize } from '../size.ts';

const YES = ['true', 'yes', 'on', '1'];
const NO = ['false', 'no', 'off', '0'];

export function normalizeValue({ form, isSecret }: Setting, value: unknown): unknown {
  // Every character of a secret counts, and a JSON number does not keep its spelling.
  if (isSecret) return value;
  if (form === 'list' && Array.isArray(value) && value.every((item) => typeof item === 'string')) {
    return normalizeList(value.join(','));
  }
  const isSwitch = form === 'boolean' || form === 'yes-no';
  if (typeof value !== 'string' && typeof value !== 'number' && !(isSwitch && typeof value === 'boolean')) return value;
  return fromText(form, String(value)) ?? value;
}

function fromText(form: Setting['form'], written: string): string | number | boolean | undefined {
  const text = written.trim();
  switch (form) {
    case 'number':
      return wholeNumberOf(text);
    case 'size':
      return parseSize(text);
    case 'milliseconds':
      // `1.5` could mean seconds or milliseconds, so only a whole number may lack its unit.
      return /[a-z]$/i.test(text) ? parseDuration(text, Number.MAX_SAFE_INTEGER) : wholeNumberOf(text);
    case 'boolean':
      return booleanOf(text);
    case 'yes-no': {
      const isOn = booleanOf(text);
      if (isOn === undefined) return undefined;
      return isOn ? 'yes' : 'no';
    }
    case 'choice':
      return text.toLowerCase();
    case 'host':
      return withoutBrackets(text);
    case 'list':
      return normalizeList(text);
    case 'path':
      return written;
    case 'text':
      return text;
  }
}

function wholeNumberOf(text: string): number | undefined {
  return /^(?:\d+|-1)$/.test(text) ? Number(text) : undefined;
}

export function booleanOf(text: string): boolean | undefined {
  const word = text.toLowerCase();
  return YES.includes(word) || NO.includes(word) ? YES.includes(word) : undefined;
}

/** Commas or white space separate the entries. Empty entries are dropped. */
function normalizeList(text: string): string {
  return (text.replace(/\s*=\s*/g, '=').match(/[^\s,]+/g) ?? []).join(',');
}
