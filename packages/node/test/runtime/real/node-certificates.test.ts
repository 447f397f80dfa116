/** Files that are well formed, but with which no peer could connect. */
import 'reflect-metadata';
import { KeyObject, webcrypto } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseInitialMembers, Ring } from '@kvd/ring';
import * as x509 from '@peculiar/x509';
import { afterAll, expect, test } from 'vitest';
import { dialledHost } from '../../../src/cluster/member-addresses.ts';
import { CertificateWatch } from '../../../src/runtime/real/node-certificates.ts';

const directory = mkdtempSync(join(tmpdir(), 'kvd-certificates-'));
const files = Object.fromEntries(
  ['tlsCertFile', 'tlsKeyFile', 'tlsCaFile'].map((name) => [name, join(directory, name)]),
);
const nowMs = Math.floor(Date.now() / 1000) * 1000;
const inDays = (days) => new Date(nowMs + days * 86_400_000);
afterAll(() => rmSync(directory, { recursive: true }));

async function issue(subject, by, days, ...extensions) {
  const signingAlgorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };
  const { publicKey, privateKey } = await webcrypto.subtle.generateKey(signingAlgorithm, true, ['sign', 'verify']);
  const certificate = await x509.X509CertificateGenerator.create({
    ...{ subject, publicKey, extensions, signingAlgorithm, notBefore: inDays(-1), notAfter: inDays(days) },
    ...{ issuer: by?.subject ?? subject, signingKey: by?.privateKey ?? privateKey },
  });
  return { subject, privateKey, pem: `${certificate.toString('pem')}\n` };
}

const isAuthority = new x509.BasicConstraintsExtension(true, undefined, true);
const root = await issue('CN=root', undefined, 5, isAuthority);
const middle = await issue('CN=middle', root, 50, isAuthority);

async function install({ usages = ['serverAuth', 'clientAuth'], name = 'node', trusted = [root] } = {}) {
  const usage = new x509.ExtendedKeyUsageExtension(usages.map((each) => x509.ExtendedKeyUsage[each]));
  const own = await issue(
    'CN=own',
    middle,
    20,
    usage,
    new x509.SubjectAlternativeNameExtension([{ type: 'dns', value: name }]),
  );
  writeFileSync(files.tlsCertFile, own.pem + middle.pem);
  writeFileSync(files.tlsKeyFile, KeyObject.from(own.privateKey).export({ type: 'pkcs8', format: 'pem' }));
  writeFileSync(files.tlsCaFile, trusted.map(({ pem }) => pem).join(''));
}

async function start(use = { peerName: 'node' }) {
  const ignore = () => {};
  const watch = new CertificateWatch(files, ignore, ignore);
  watch.stop();
  await watch.verify(() => use);
  return watch;
}

test.each([
  ['a certificate for servers only', { usages: ['serverAuth'] }, 'both serverAuth and clientAuth'],
  ['a certificate for clients only', { usages: ['clientAuth'] }, 'both serverAuth and clientAuth'],
  ['an authority file without its root', { trusted: [middle] }, 'add the root authority'],
  ['the wrong name', { name: 'other' }, 'the name that peers dial'],
])('%s is not adopted, is reported until it is replaced, and stops a start', async (_, fault, advice) => {
  await install();
  const watch = await start();
  const { current } = watch;
  await install(fault);
  await watch.reload();
  expect([watch.current === current, watch.report.problem]).toEqual([true, expect.stringContaining(advice)]);
  await expect(start()).rejects.toThrow(advice);
  await install();
  await watch.reload();
  expect([watch.current === current, watch.report.problem]).toEqual([false, undefined]);
});

test('a node needs only a server certificate, until it has a peer or verifies its clients', async () => {
  await install({ usages: ['serverAuth'], name: 'other', trusted: [middle] });
  const use = {};
  const watch = await start(use);
  use.peerName = 'node';
  await watch.reload();
  expect(watch.report.problem).toContain('handshake');
  await expect(start({ verifiesClients: true })).rejects.toThrow('add the root authority');
});

test('the expiry includes a root above an intermediate in the authority file', async () => {
  await install();
  const before = (await start()).report.root;
  await install({ trusted: [middle, root] });
  const { current, report } = await start();
  expect([current.expiresAtMs, report.root]).toEqual([inDays(5).getTime(), before]);
});

test.each([
  ['a=one:7379', '', undefined],
  ['a=one:7379x2', '', undefined],
  ['a=one:7379,b=two:7379x2', '', 'one'],
  ['a=one:7379,b=two:7379', 'moved:7379', 'moved'],
])("among %s and with --advertise '%s', the name that the certificate of a needs is %s", (members, advertise, name) => {
  expect(dialledHost(Ring.initial(parseInitialMembers(members)), { id: 'a', advertise })).toBe(name);
});
