/** Settings as people write them, read from real files. */
import { Buffer } from 'node:buffer';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { homedir, tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { createProgram, runProgram } from '../../src/command-line.ts';
import { InputFiles } from '../../src/input-files.ts';
import { createKvdProgram } from '../../src/kvd/program.ts';
import { secretWarnings } from '../../src/settings/secrets.ts';
import { addSettingFlags, settingsOf } from '../../src/settings/setting-flags.ts';
import { type NodeSettings, nodeSettings } from '../../src/settings/settings.ts';
import { FakeTerminal } from '../fake-terminal.ts';

const directory = mkdtempSync(join(tmpdir(), 'kvd-settings-'));
afterAll(() => rmSync(directory, { recursive: true }));

function fileWith(content: string | Buffer): string {
  const path = join(directory, 'file');
  writeFileSync(path, content);
  return path;
}

function settings(environment: NodeJS.ProcessEnv): NodeSettings {
  const program = createProgram({ name: 'kvd', description: '', version: '0' }, new FakeTerminal());
  return settingsOf(addSettingFlags(program, nodeSettings), nodeSettings, {
    KVD_ID: 'a',
    KVD_DATA: 'd',
    ...environment,
  });
}

const fromConfig = (content: string | Buffer): NodeSettings => settings({ KVD_CONFIG: fileWith(content) });
const fromPasswordFile = (content: string | Buffer): NodeSettings =>
  settings({ KVD_REQUIREPASS_FILE: fileWith(content) });

test.each([
  ['port', '7730', 7730],
  ['port', ' 7730\r', 7730],
  ['replicas', 2, '2'],
  ['replicas', 'eu=3, us=2', 'eu=3,us=2'],
  ['max-memory-bytes', '512mb', 512 * 2 ** 20],
  ['max-memory-bytes', '1g', 1e9],
  ['max-memory-bytes', '1Gi', 2 ** 30],
  ['max-memory-bytes', '1.5 GiB', 1.5 * 2 ** 30],
  ['delete-grace-ms', '10m', 600_000],
  ['keep-flushed', '1h', 3_600_000],
  ['gossip-interval-ms', '250', 250],
  ['log-level', 'WARN', 'warn'],
  ['flush', false, 'no'],
  ['flush', 'Yes', 'yes'],
  ['unsafe-no-auth', 'yes', true],
  ['host', '[::1]', '::1'],
  ['initial-members', ['a=h:1', 'b=[::1]:2'], 'a=h:1,b=[::1]:2'],
  ['initial-members', 'a=h:1, b=h:2,', 'a=h:1,b=h:2'],
])('%s may be written as %j', (name, written, meant) => {
  expect(fromConfig(JSON.stringify({ [name]: written }))).toHaveProperty([name], meant);
});

test.each([
  ['port', '1k', /whole number/],
  ['max-memory-bytes', '512 megs', /a size such as 512mb/],
  ['gossip-interval-ms', '1.5', /a unit such as ms/],
  ['flush', 'maybe', /yes or no/],
  ['requirepass', 1234, /in double quotes/],
])('%s as %j is refused with the allowed form', (name, written, message) => {
  expect(() => fromConfig(JSON.stringify({ [name]: written }))).toThrow(message);
});

test('a path may begin with the home directory', () => {
  expect(settings({ KVD_DATA: '~/kvd' }).data).toBe(join(homedir(), 'kvd'));
  expect(settings({ KVD_DATA: '~kvd' }).data).toBe('~kvd');
});

test('a config file may have comments, trailing commas and a byte order mark', () => {
  const text = '\uFEFF// The first node.\r\n{ "port": 7730, /* for clients */ "requirepass": "a//b", }\r\n';
  for (const encoding of ['utf8', 'utf16le'] as const) {
    expect(fromConfig(Buffer.from(text, encoding))).toMatchObject({ port: 7730, requirepass: 'a//b' });
  }
});

test.each([
  [`{\n  "requirepass": 'hunter2'}`, /is not valid JSON at line 2, column 18: .* double quotes/],
  ['{"requirepass": "hunter2}', /line 1, column 17: the string has no closing quote/],
  ['{"requirepass hunter2": 1}', /"requirepass…" in .* is not a setting/],
  ['{"host": {"requirepass": "hunter2"}}', /host is an object/],
  ['{"join": "redis://:hunter2@h:1"}', /join is 'redis:\/\/…@h:1'/],
  ['# Redis\n\nrequirepass "hunter2\n', /line 3 of .* balanced quotes/],
  ['requirepass hunter2 # old\n', /in double quotes/],
  ['port 1\nhunter2 and more\n', /line 2 of .* is not a setting/],
  ['requirepass: hunter2\n', /looks like YAML/],
  ['KVD_REQUIREPASS=hunter2\n', /a list of variables/],
  ['\n', /is empty/],
])('the error for the config file %j names the cause and not the password', (text, message) => {
  expect(() => fromConfig(text)).toThrow(message);
  expect(() => fromConfig(text)).not.toThrow(/hunter2/);
});

test.each([
  ['--requirepas=hunter2'],
  ['-ahunter2'],
  ['--requirepass', 'two', 'hunter2'],
  ['--requirepass hunter2'],
  ['--log-level', '--requirepass=hunter2'],
  ['--config', '{"requirepass":"hunter2"}'],
  ['--id', 'a', '--data', '/nowhere', '--initial-members', 'a=redis://:hunter2@h:1'],
  ['--id', 'a', '--data', '/nowhere', '--join', 'hunter2@h:1'],
])('a usage error does not repeat a password: %s', async (...args) => {
  const terminal = new FakeTerminal();
  expect(await runProgram(createKvdProgram(terminal, {}), ['start', ...args], terminal)).toBe(2);
  expect(terminal.errors.join()).not.toContain('hunter2');
});

test('a password file may have a byte order mark and a line end', () => {
  expect(fromPasswordFile('\uFEFFsésame\r\n').requirepass).toBe('sésame');
});

test('a password file with trailing white space or invalid bytes is refused with the cause', () => {
  expect(() => fromPasswordFile('sesame \n')).toThrow(/ends with white space/);
  expect(() => fromPasswordFile('sesame\n\n')).toThrow(/ends with white space/);
  expect(() => fromPasswordFile(Buffer.from('sésame', 'latin1'))).toThrow(/has bytes that are not UTF-8/);
});

test('a secret from a variable is used as it is, with a warning for trailing white space', () => {
  const given = settings({ KVD_REQUIREPASS: 'sesame\n' });
  expect(given.requirepass).toBe('sesame\n');
  expect(secretWarnings(given)).toEqual([expect.stringMatching(/^warning: requirepass ends with white space/)]);
  expect(secretWarnings(settings({ KVD_REQUIREPASS: 'two words' }))).toEqual([]);
});

test('what is not a regular file is read once, and handed to the process that is executed again', () => {
  const first = new InputFiles({});
  first.read(fileWith('regular'), 'secret file');
  expect(first.variables).toEqual({});
  first.read('/dev/null', 'secret file');
  const environment = { ...first.variables };
  expect(Object.keys(environment)).toHaveLength(1);
  expect(new InputFiles(environment).variables).toEqual(first.variables);
  expect(environment).toEqual({});
});

test('a redis.conf is read, with the names of Redis and of kvd', () => {
  const lines = [
    '# Redis',
    'bind * -::*',
    'port 1',
    'PORT 6379',
    'loglevel warning',
    'appendonly yes',
    'save ""',
    'timeout 0',
    'cores 2',
    String.raw`requirepass "a \"b\" \x41\\x41"`,
  ];
  expect(fromConfig(lines.join('\r\n'))).toMatchObject({
    host: '0.0.0.0',
    port: 6379,
    'log-level': 'warn',
    cores: 2,
    requirepass: String.raw`a "b" A\x41`,
  });
});

test('a name of Redis has the precedence of its source', () => {
  expect(settings({ KVD_DATA: undefined, KVD_DIR: 'variable', KVD_CONFIG: fileWith('data file') }).data).toBe(
    'variable',
  );
  expect(fromConfig('{ "dir": "file", "appendonly": true }').data).toBe('d');
  expect(() => settings({ KVD_DIR: 'other' })).toThrow('both set data');
});

test('all lines of a redis.conf that would change answers are explained at once', () => {
  expect(() => fromConfig('maxmemory 2gb\nport 1\nreplicaof primary 6379\nhz 10')).toThrow(
    /2 settings:\n.*line 1.*kvctl database set.*\n.*line 3.*initial-members.*$/,
  );
});

test.each([
  ['--maxmemory 2gb', /kvctl database set .* max-memory-bytes/],
  ['--replicaof primary 6379', /initial-members or join/],
  ['--port 6379 --tls-port 6380', /one client port/],
])('the flag %s is refused with its counterpart', async (flags, advice) => {
  const terminal = new FakeTerminal();
  expect(await runProgram(createKvdProgram(terminal, {}), ['start', ...flags.split(' ')], terminal)).toBe(2);
  expect(terminal.errors).toEqual([expect.stringMatching(advice)]);
});
