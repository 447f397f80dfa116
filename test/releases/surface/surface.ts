/** The public surface of a checkout as a sorted list, and the checked-in lists that it is compared with. */
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { commandLineEntries } from './command-line-entries.ts';
import { nodeEntries } from './node-entries.ts';
import { typeEntries } from './type-entries.ts';

export const THIS_CHECKOUT = fileURLToPath(new URL('../../../', import.meta.url));
/** Everything that a release has offered. */
export const SURFACE_FILE = new URL('../surface.txt', import.meta.url);
/** Entries of the first release that the second one replaced with something incompatible. */
export const SUPERSEDED_FILE = new URL('../surface-superseded.txt', import.meta.url);

export async function surfaceOf(checkout: string): Promise<string[]> {
  const entries = [...typeEntries(checkout), ...(await commandLineEntries(checkout)), ...(await nodeEntries(checkout))];
  return [...new Set(entries)].sort();
}

export function readEntries(file: URL): string[] {
  return readFileSync(file, 'utf8')
    .split('\n')
    .filter((line) => line !== '' && !line.startsWith('#'));
}

/** The entries of `promised` that `offered` lacks. An object may come to require fewer properties than it did. */
export function missingEntries(promised: readonly string[], offered: readonly string[]): string[] {
  const exact = new Set(offered);
  const requirements = new Map(offered.map(requirementOf).filter((each) => each !== undefined));
  return promised.filter((entry) => {
    if (exact.has(entry)) return false;
    const [path = '', names = []] = requirementOf(entry) ?? [];
    return requirements.get(path)?.every((name) => names.includes(name)) !== true;
  });
}

function requirementOf(entry: string): readonly [path: string, names: readonly string[]] | undefined {
  const [, path, names = ''] = /^(.*) requires \{(.*)\}$/.exec(entry) ?? [];
  return path === undefined ? undefined : [path, names.split(' ').filter((name) => name !== '')];
}
