/** The README is true: each recipe prints what it says it does, and the table of options has every one. */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { describe, expect, it, vi } from 'vitest';
import { DEFAULTS } from '../src/options.ts';

const readme = readFileSync(new URL('../README.md', import.meta.url), 'utf8');
const index = new URL('../src/index.ts', import.meta.url).href;

/** Of `<!-- recipe: NAME -->` or `<!-- file: NAME -->`: name and code of each. */
function blocks(kind: 'recipe' | 'file'): (readonly [name: string, code: string])[] {
  const found = readme.matchAll(new RegExp(`<!-- ${kind}: (\\S+) -->\\n\`\`\`\\w+\\n([\\s\\S]*?)\`\`\``, 'g'));
  return [...found].map((match) => [match[1] as string, match[2] as string]);
}

describe('a recipe of the README', () => {
  it.each(blocks('recipe'))('%s prints what it says', async (name, code) => {
    const directory = mkdtempSync(join(tmpdir(), 'kvd-recipe-'));
    const printed: string[] = [];
    const log = vi
      .spyOn(console, 'log')
      .mockImplementation((...parts) => void printed.push(parts.map(String).join(' ')));
    try {
      for (const [file, text] of blocks('file')) writeFileSync(join(directory, file), text);
      mkdirSync(join(directory, 'data'));
      const path = join(directory, `recipe-${name}.mjs`);
      const inDirectory = (_: string, folder: string) => JSON.stringify(join(directory, 'data', folder));
      // Data goes to a folder of its own; modules beside the recipe stay.
      const runnable = code
        .replace("'@kvd/lsm'", JSON.stringify(index))
        .replace(/'\.\/((?!\w+\.mjs')[^']+)'/g, inDirectory);
      writeFileSync(path, runnable);
      await import(/* @vite-ignore */ pathToFileURL(path).href);
    } finally {
      log.mockRestore();
      rmSync(directory, { recursive: true, force: true });
    }
    expect(printed).toEqual([...code.matchAll(/^ *\/\/ → (.*)$/gm)].map((match) => match[1]));
  });

  it('is there for each thing that was promised', () => {
    expect(blocks('recipe').map(([name]) => name)).toEqual([
      ...['ranges', 'snapshot', 'backup', 'ttl', 'merge', 'drop', 'ingest', 'damage'],
    ]);
  });
});

function rowsOf(heading: string): string[][] {
  const section = readme.split(`\n## ${heading}\n`)[1]?.split('\n## ')[0] ?? '';
  const rows = section.split('\n').filter((line) => line.startsWith('| `'));
  return rows.map((row) => row.split('|').map((cell) => cell.trim().replaceAll('`', '')));
}

it('the table of options has every option with its default', () => {
  const documented = Object.fromEntries(rowsOf('Options').map(([, name, value]) => [name, value]));
  const shown = (value: unknown) =>
    typeof value === 'string' ? `'${value}'` : Array.isArray(value) ? '[]' : String(value);
  expect(documented).toEqual(Object.fromEntries(Object.entries(DEFAULTS).map(([name, value]) => [name, shown(value)])));
});
