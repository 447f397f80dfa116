/** A redis.conf means what it means to Redis, or the start names the difference. kvd's own settings keep their meaning. */
import { createHash } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { Flags } from '../../src/command-line.ts';
import { resolveSettings } from '../../src/settings/config.ts';
import { parseConfig } from '../../src/settings/config-syntax.ts';
import { type NodeSettings, nodeSettings } from '../../src/settings/settings.ts';

/** Semicolons separate the lines. */
function read(lines: string, flags: Flags = {}): NodeSettings & { readonly said: string } {
  const warnings: string[] = [];
  const file = parseConfig(lines.replaceAll('; ', '\n'), 'redis.conf');
  return { ...resolveSettings(nodeSettings, { flags, environment: {}, file, warnings }), said: warnings.join('\n') };
}

const PAIR = 'tls-cert-file c; tls-key-file k';
const TLS = `${PAIR}; tls-ca-cert-file a`;
const HASH = `#${createHash('sha256').update('hunter2').digest('hex')}`;

test.each([
  [TLS, 'mutual'],
  [`${TLS}; peer-secret 0123456789abcdef; id a; data d`, 'mutual'],
  [`${PAIR}; tls-ca-file a; port 0; tls-port 6380`, 'mutual'],
  [`${PAIR}; tls-ca-file a; tls-auth-clients yes`, 'mutual'],
  [`${TLS}; tls-auth-clients no`, 'require'],
  [`${TLS}; tls-auth-clients optional`, 'require'],
  [`${TLS}; tls-auth-clients no; tls-clients mutual`, 'mutual'],
  [`${TLS}; tls-clients allow`, 'allow'],
  ['tls-auth-clients yes', 'require'],
  [`${PAIR}; tls-ca-file a; data d`, 'require'],
  ['{ "id": "a", "dir": "d", "tls-cert-file": "c", "tls-key-file": "k", "tls-ca-cert-file": "a" }', 'require'],
])('with %s, tls-clients is %s', (lines, wanted) => {
  expect(read(lines)['tls-clients']).toBe(wanted);
});

test('flags keep their meaning beside a redis.conf', () => {
  expect(read('hz 10', { tlsCertFile: 'c', tlsKeyFile: 'k', tlsCaCertFile: ['a'] })['tls-clients']).toBe('require');
  expect(read(TLS, { tlsAuthClients: ['no'] })['tls-clients']).toBe('require');
  expect(read('bind 127.0.0.1 ::1', { host: '127.0.0.2' }).said).not.toContain('bind:');
});

test.each<[string, object]>([
  ['hz 10', { data: './' }],
  ['port 6379', { data: './' }],
  ['maxmemory 0mb; replicaof NO ONE; log-format legacy', { 'log-format': 'text' }],
  [`${TLS}; port 0; tls-port 6380; tls-replication yes; tls-protocols "TLSv1.2 TLSv1.3"`, { port: 6380 }],
  ['bind 127.0.0.1 ::1', { host: '127.0.0.1' }],
  ['bind 127.0.0.1 10.0.0.5', { host: '10.0.0.5' }],
  ['bind 127.0.0.1 -10.0.0.5', { host: '127.0.0.1' }],
  ['bind 0.0.0.0; requirepass hunter2', { 'peer-secret': expect.stringMatching(/^\w{48}$/) }],
  ['slowlog-max-len 100000', { 'slowlog-max-len': 10_000 }],
  ['user default on nopass sanitize-payload ~* &* alldbs +@all', {}],
  [`requirepass hunter2; user default on ${HASH} ~* &* +@all`, { requirepass: 'hunter2' }],
  ['loadmodule /lib/rejson.so', {}],
])('the redis.conf %s is accepted', (lines, settings) => {
  expect(read(lines)).toMatchObject(settings);
});

test('an empty requirepass in a redis.conf means no password', () => {
  expect(read('requirepass ""').requirepass).toBeUndefined();
  expect(() => read('hz 10', { requirepass: '' })).toThrow(/requirepass/);
});

test.each([
  ['user alice on >hunter2 ~* +@all; user default on nopass ~* &* +@all', /line 1 .* ACL SETUSER/],
  ['user default off nopass ~* &* +@all', /ACL SETUSER/],
  ['user default on nopass ~* &* +@all -flushall', /ACL SETUSER/],
  ['user default on nopass ~* resetchannels +@all', /ACL SETUSER/],
  ['user default on nopass &* +@all', /ACL SETUSER/],
  ['user default on ~* &* +@all', /set requirepass/],
  [`user default on ${HASH} ~* &* +@all`, /set requirepass/],
  ['requirepass other; user default on >hunter2 ~* &* +@all', /set requirepass/],
  ['loadmodule /lib/redisbloom.so; loadmodule /lib/rejson.so', /line 1 .* no modules/],
  ['port 0; tls-port 6380', /tls-port needs tls-cert-file/],
  [`${TLS}; port 6379; tls-port 6380`, /"port 0"/],
  [`${TLS}; tls-auth-clients yes; tls-clients allow`, /remove one/],
  ['maxmemory 1mb', /max-memory-bytes/],
  ['cores 2', /data is missing/],
])('the file %s is refused with the way out', (lines, advice) => {
  expect(() => read(lines)).toThrow(advice);
  expect(() => read(lines)).not.toThrow(/hunter2/);
});

test.each([
  ['hz 10', 'port 6379'],
  ['hz 10', 'bind 0.0.0.0'],
  ['cluster-enabled no', 'consistent-databases 0'],
  ['hz 10', 'max-value-bytes 64mb'],
  ['bind 127.0.0.1 ::1', 'bind ::'],
  [`${TLS}; tls-port 0`, 'tls-clients allow'],
  [`${TLS}; tls-port 6380`, 'port 0'],
  [`${PAIR}; tls-ca-file a; dir d`, 'tls-auth-clients yes'],
])('the start with %s names the line "%s", until it is added', (lines, line) => {
  expect(read(lines).said).toContain(`"${line}"`);
  expect(read(`${lines}; ${line}`).said).not.toContain(`"${line}"`);
});

test("a file with only kvd's names gets no warning", () => {
  expect(read('data d; port 7000').said).toBe('');
});

test('the start names the data files of Redis that it does not load', () => {
  const directory = mkdtempSync(join(tmpdir(), 'kvd-settings-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  expect(read(`dir ${directory}`).said).not.toContain('kvctl import');
  for (const name of ['dump.rdb', 'appendonly.aof']) writeFileSync(join(directory, name), '');
  expect(read(`dir ${directory}`).said).toMatch(/kvctl import .*dump\.rdb.*\n.*appendonly\.aof/);
});
