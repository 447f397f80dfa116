/**
 * docs/manual/reference/configuration.md has every setting with its default, and `--help` every flag: read from the
 * schemas.
 */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { LIVE_SETTINGS, liveSettings } from '../../node/src/settings/live-settings.ts';
import { runProgram } from '../src/command-line.ts';
import { environmentName } from '../src/settings/config.ts';
import { createKvdProgram } from '../src/kvd/program.ts';
import { autoscaleSettings, devSettings, listSettings, nodeSettings, type Setting } from '../src/settings/settings.ts';
import { FakeTerminal } from './fake-terminal.ts';

const page = readFileSync(new URL('../../../docs/manual/reference/configuration.md', import.meta.url), 'utf8');

interface Row {
  readonly defaultText: string;
  readonly allowed: string;
}

/** The rows of a section's tables by the names in their first cell. */
function rowsOf(heading: string): ReadonlyMap<string, Row> {
  const section = page.split(`\n## ${heading}\n`)[1]?.split('\n## ')[0] ?? '';
  const rows = new Map<string, Row>();
  for (const line of section.split('\n').filter((text) => text.startsWith('| `'))) {
    const [, names = '', defaultText = '', allowed = ''] = line.split(/(?<!\\)\|/).map((cell) => cell.trim());
    for (const [, name = ''] of names.matchAll(/`([^`]+)`/g)) rows.set(name, { defaultText, allowed });
  }
  return rows;
}

/** `8388608 (8 MiB)` → `8388608`; what is computed from another setting, or given by the user, has no value of its own. */
function defaultOf({ defaultText }: Row): string | undefined {
  const text = defaultText.replaceAll('`', '');
  return /^(?:none|port \+)/.test(text) ? undefined : text.split(' ')[0];
}

const numbersOf = (text: string): readonly string[] => text.match(/-?\d+/g) ?? [];

function breaches(settings: readonly Setting[], rows: ReadonlyMap<string, Row>): readonly string[] {
  return settings.flatMap((setting) => {
    const { name, defaultValue, allowed, isNumber } = setting;
    const row = rows.get(name);
    if (row === undefined) return [`${name} is missing`];
    if (row.defaultText === 'as above') return [];
    const found: string[] = [];
    const expected = defaultValue === undefined ? undefined : String(defaultValue);
    if (defaultOf(row) !== expected)
      found.push(`${name} has the default ${expected}, and the page says ${row.defaultText}`);
    if (setting.isRequired && !row.defaultText.includes('must be given')) found.push(`${name} must be given`);
    const bounds = isNumber && row.allowed !== 'as above' ? numbersOf(allowed) : [];
    const told = numbersOf(row.allowed.replace(/\(.*?\)/g, ''));
    if (bounds.some((bound) => !told.includes(bound)))
      found.push(`${name} is ${allowed}, and the page says ${row.allowed}`);
    return found;
  });
}

test('a planted mistake is found', () => {
  const settings = listSettings(nodeSettings).filter(({ name }) => name === 'port' || name === 'id');
  const rows = new Map([['port', { defaultText: '`7380`', allowed: '1 to 99' }]]);
  expect(breaches(settings, rows)).toEqual([
    'id is missing',
    'port has the default 7379, and the page says `7380`',
    'port is a whole number from 1 to 65535, and the page says 1 to 99',
  ]);
});

test('the page has every setting of kvd start, kvd dev and kvd autoscale with its default and bounds, and no other', () => {
  for (const [heading, schema] of [
    ['kvd start', nodeSettings],
    ['kvd dev', devSettings],
    ['kvd autoscale', autoscaleSettings],
  ] as const) {
    const settings = listSettings(schema).filter(({ name }) => !LIVE_SETTINGS.has(name));
    const rows = rowsOf(heading);
    // The other commands list only the settings that differ from those of kvd start.
    expect(breaches(settings, new Map([...rowsOf('kvd start'), ...rows]))).toEqual([]);
    const others = ['--supervised', '--config', 'KVD_CONFIG'];
    const names = [...settings.map(({ name }) => name), ...others];
    expect([...rows.keys()].filter((name) => !names.includes(name))).toEqual([]);
  }
});

test('the page has every setting that CONFIG SET changes', () => {
  const rows = rowsOf('While a node runs');
  const defaults = liveSettings();
  for (const [name, { field }] of LIVE_SETTINGS) {
    expect([name, rows.get(name)?.defaultText]).toEqual([name, String(defaults[field])]);
  }
  expect(rows.has('requirepass')).toBe(true);
});

test('the help of each command has every flag with its default', async () => {
  for (const [command, schema] of [
    ['start', nodeSettings],
    ['dev', devSettings],
    ['autoscale', autoscaleSettings],
  ] as const) {
    const terminal = new FakeTerminal();
    expect(await runProgram(createKvdProgram(terminal, {}), [command, '--help'], terminal)).toBe(0);
    const help = terminal.output.join('\n').replace(/\s+/g, ' ');
    for (const { name, defaultValue, isBoolean } of listSettings(schema)) {
      expect(help).toContain(`--${name} `);
      if (defaultValue !== undefined && !isBoolean) expect(help).toContain(`(default: ${String(defaultValue)})`);
    }
  }
});

test('the rule from a setting to its variable is that of the page', () => {
  expect(page).toContain(`\`${environmentName('peer-port')}=17379\``);
});
