import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import net from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Duplex, PassThrough } from 'node:stream';
import tls from 'node:tls';
import { afterAll, afterEach, describe, expect, test } from 'vitest';
import { makeAuthority, makeCertificate } from '../../../../cli/src/kvd/certificates.ts';
import { NodeNetwork } from '../../../src/runtime/real/node-network.ts';
import { NodeTls, PENDING_MAX } from '../../../src/runtime/real/node-tls.ts';
import { PIECE_BYTES_LEAST } from '../../../src/runtime/real/node-tls-buffers.ts';

const inDays = (days) => new Date(Math.floor(Date.now() / 1000) * 1000 + days * 86_400_000);
const [authority, otherAuthority] = [await makeAuthority(inDays(100)), await makeAuthority(inDays(100))];
const issue = (by, days = 10, name = '127.0.0.1') => makeCertificate(by, { names: [name], expiresAt: inDays(days) });
const [good, expired, foreign, misnamed] = await Promise.all([
  issue(authority),
  issue(authority, -1),
  issue(otherAuthority),
  issue(authority, 10, 'elsewhere'),
]);
const directory = mkdtempSync(join(tmpdir(), 'kvd-tls-'));
const cleanUps = [];
let made = 0;

afterEach(() => {
  for (const cleanUp of cleanUps.splice(0)) cleanUp();
});
afterAll(() => rmSync(directory, { recursive: true }));

function filesOf(identity, ca = authority, base = join(directory, `${made++}`)) {
  const files = { tlsCertFile: `${base}.crt`, tlsKeyFile: `${base}.key`, tlsCaFile: `${base}.ca` };
  writeFileSync(files.tlsCertFile, identity.certificate);
  writeFileSync(files.tlsKeyFile, identity.key);
  writeFileSync(files.tlsCaFile, ca.certificate);
  return files;
}

function nodeOf(settings = {}) {
  const logged = [];
  const runtime = { clock: { monotonicMs: () => 0 }, log: (_, event, fields) => logged.push(`${event} ${fields.why}`) };
  const security = new NodeTls({ tlsClients: 'require', tlsPeers: 'require', ...filesOf(good), ...settings }, runtime);
  cleanUps.push(() => security.stop());
  return { security, logged, network: new NodeNetwork(undefined, security) };
}

/** A node that echoes what it gets. */
async function serve(settings, isForClients = false) {
  const node = nodeOf(settings);
  const accepted = [];
  const accept = (socket) => {
    accepted.push(socket);
    socket.handle({ data: (chunk) => socket.write(Buffer.from(chunk)), closed() {} });
  };
  const listener = await new Promise((resolve) =>
    node.network.listen({ host: '127.0.0.1', port: 0, isForClients }, accept, (_, made) => resolve(made)),
  );
  cleanUps.push(() => {
    for (const socket of accepted) socket.destroy();
    listener.close(() => {});
  });
  return { ...node, accepted, port: listener.port };
}

function secure(port, identity = undefined, more = {}) {
  const own = identity && { cert: identity.certificate, key: identity.key };
  return tls.connect({ host: '127.0.0.1', port, ca: authority.certificate, ...own, ...more });
}

/** The first bytes that come back, or 'closed'. */
function answerOf(socket, sent: string | Buffer = 'PING') {
  cleanUps.push(() => socket.destroy());
  socket.on('error', () => {}).write(sent);
  return new Promise((resolve) =>
    socket.once('data', (chunk) => resolve(`${chunk}`)).once('close', () => resolve('closed')),
  );
}

function dial({ network }, address) {
  return new Promise((resolve) => {
    const handlers = { data: (chunk) => resolve(`${chunk}`), closed: (error) => resolve(error?.code ?? 'closed') };
    const socket = network.connect({ host: '127.0.0.1', ...address }, handlers);
    cleanUps.push(() => socket.destroy());
    socket.write(Buffer.from('PING'));
  });
}

describe('the peer port', () => {
  test.each([
    ['plain text', (port) => net.connect(port, '127.0.0.1'), 'it does not use TLS'],
    ['no certificate', (port) => secure(port), 'it has sent no certificate'],
    ['an expired certificate', (port) => secure(port, expired), 'CERT_HAS_EXPIRED'],
    ["another authority's certificate", (port) => secure(port, foreign), 'UNABLE_TO_VERIFY_LEAF_SIGNATURE'],
    [
      'TLS 1.1',
      (port) => secure(port, good, { minVersion: 'TLSv1', maxVersion: 'TLSv1.1', ciphers: 'DEFAULT@SECLEVEL=0' }),
      'the handshake failed',
    ],
  ])('refuses %s, and logs why', async (_, connect, why) => {
    const { port, accepted, logged, security } = await serve();
    expect(await answerOf(connect(port))).toBe('closed');
    await expect.poll(() => logged).toEqual([expect.stringMatching(`^peer-tls-refused .*${why}`)]);
    expect([accepted.length, security.refusals]).toEqual([0, 1]);
  });

  test('a plain frame whose checksum looks like a TLS record is a plain frame', async () => {
    const { port } = await serve({ tlsPeers: 'allow' });
    const frame = Buffer.from('\x16\x03\x01\x00kv', 'latin1');
    expect(await answerOf(net.connect(port, '127.0.0.1'), frame)).toBe(`${frame}`);
  });

  test('a node dials only a certificate of its authority that has the right name', async () => {
    const [right, wrong, named] = [
      await serve(),
      await serve(filesOf(foreign, otherAuthority)),
      await serve(filesOf(misnamed)),
    ];
    const node = nodeOf();
    expect(await dial(node, right)).toBe('PING');
    expect(await dial(node, wrong)).toMatch(/SELF_SIGNED|UNABLE_TO_VERIFY/);
    expect(await dial(node, named)).toBe('ERR_TLS_CERT_ALTNAME_INVALID');
    expect(node.logged).toEqual([
      expect.stringMatching(/^tls-handshake-failed /),
      expect.stringContaining('127.0.0.1 is not in'),
    ]);
    expect(await dial(node, { port: named.port, certifiedAs: 'elsewhere' })).toBe('PING');
  });

  test('nodes that are one step apart reach each other, and two steps are too many', async () => {
    const steps = ['allow', 'prefer', 'require'];
    const nodes = await Promise.all(steps.map((tlsPeers) => serve({ tlsPeers })));
    const reached = [];
    for (const from of [{ network: new NodeNetwork() }, ...nodes]) {
      reached.push(await Promise.all(nodes.map(async ({ port }) => (await dial(from, { port })) === 'PING')));
    }
    expect(reached).toEqual([
      [true, true, false],
      [true, true, false],
      [true, true, true],
      [true, true, true],
    ]);
  });
});

describe('the client port', () => {
  test('tells a client without TLS what to do, unless plain text is allowed', async () => {
    const [strict, open] = [await serve({}, true), await serve({ tlsClients: 'allow' }, true)];
    expect(await answerOf(net.connect(strict.port, '127.0.0.1'))).toMatch(/^-ERR kvd: this port requires TLS/);
    expect(strict.accepted).toEqual([]);
    expect(await answerOf(secure(strict.port))).toBe('PING');
    expect(await answerOf(net.connect(open.port, '127.0.0.1'))).toBe('PING');
    expect(await answerOf(secure(open.port))).toBe('PING');
  });

  test('with mutual, a resumed session does not pass for a certificate', async () => {
    const { port, accepted } = await serve({ tlsClients: 'mutual' }, true);
    const first = secure(port);
    const ticket = once(first, 'session');
    expect(await answerOf(first)).toContain('it has sent no certificate');
    const [session] = await ticket;
    expect(await answerOf(secure(port, undefined, { session }))).toContain('it has sent no certificate');
    expect(await answerOf(secure(port, expired))).toContain('CERT_HAS_EXPIRED');
    expect(accepted).toEqual([]);
    expect(await answerOf(secure(port, good))).toBe('PING');
  });

  test('idle connections beyond the limit are closed, oldest first, and a client still gets in', async () => {
    const { port } = await serve({}, true);
    const idle = [];
    cleanUps.push(() => idle.map((socket) => socket.destroy()));
    for (let i = 0; i < PENDING_MAX + 5; i++) {
      idle.push(net.connect(port, '127.0.0.1').resume());
      await once(idle[i], 'connect');
    }
    expect(await answerOf(secure(port))).toBe('PING');
    await expect.poll(() => idle.flatMap(({ destroyed }, i) => (destroyed ? [i] : []))).toEqual([0, 1, 2, 3, 4, 5]);
  });
});

describe('certificate files', () => {
  test.each([
    ['an expired certificate', () => filesOf(expired), /expired on .*; renew it/],
    ['the key of another certificate', () => filesOf({ ...good, key: foreign.key }), /is not the key of/],
    ['another authority', () => filesOf(foreign), /no authority in --tls-ca-file .* has signed/],
    [
      'a key in place of the certificate',
      () => filesOf({ ...good, certificate: good.key }),
      /holds no PEM certificate/,
    ],
    ['a missing file', () => ({ tlsKeyFile: join(directory, 'none') }), /--tls-key-file .* cannot be read/],
  ])('%s stops the start', (_, files, message) => {
    expect(() => nodeOf(files())).toThrow(message);
  });

  test('the expiry is that of the authority if it comes first', async () => {
    const expiresAt = inDays(2);
    const short = await makeAuthority(expiresAt);
    expect(nodeOf(filesOf(await issue(short), short)).security.expiresAtMs).toBe(expiresAt.getTime());
  });

  test('new files are used without a restart; unusable ones are not', async () => {
    const base = join(directory, 'renewed');
    const { port, security, logged } = await serve(filesOf(good, authority, base), true);
    const [before, open] = [security.expiresAtMs, secure(port)];
    expect(await answerOf(open)).toBe('PING');
    filesOf({ ...good, key: foreign.key }, authority, base);
    await expect.poll(() => logged).toEqual([expect.stringMatching(/^certificate-not-reloaded .* is not the key/)]);
    expect(await answerOf(secure(port))).toBe('PING');
    filesOf(await issue(authority, 50), authority, base);
    await expect.poll(() => security.expiresAtMs).toBeGreaterThan(before);
    const renewed = secure(port);
    expect(await answerOf(renewed)).toBe('PING');
    expect(Date.parse(renewed.getPeerCertificate().valid_to)).toBe(security.expiresAtMs);
    expect(await answerOf(open)).toBe('PING');
  });
});

/** The bytes of plain text in each record of TLS 1.3. */
function* recordSizes(wire) {
  const [headerBytes, addedBytes] = [5, 17];
  for (let at = 0; at < wire.length; at += headerBytes + wire.readUInt16BE(at + 3))
    yield wire.readUInt16BE(at + 3) - addedBytes;
}

test('clients whose buffers may not grow get long output whole, in small records, until another has left', async () => {
  const sent = randomBytes(30 * PIECE_BYTES_LEAST);
  const { port, accepted } = await serve(
    { clientMemory: { shareBytes: sent.length + 3000, connectionBytes: 100, spareBelowBytes: 0 } },
    true,
  );
  const connect = async () => {
    // A TLS socket joins the records that it reads, so they are measured on the wire.
    const [raw, wire] = [net.connect(port, '127.0.0.1').on('error', () => {}), []];
    const readable = raw.pipe(new PassThrough()).on('data', (chunk) => wire.push(chunk));
    const socket = secure(port, undefined, { socket: Duplex.from({ readable, writable: raw }) });
    await answerOf(socket);
    return [socket, accepted.at(-1), wire];
  };
  const largestRecord = async ([client, server, wire]) => {
    const received = [];
    wire.length = 0;
    client.on('data', (chunk) => received.push(chunk));
    // The second and third write wait in the stream, which joins them.
    for (const part of [sent.subarray(0, 10), sent.subarray(10, 20), sent.subarray(20)]) server.write(part);
    await expect.poll(() => Buffer.concat(received).equals(sent)).toBe(true);
    client.removeAllListeners('data');
    return Math.max(...recordSizes(Buffer.concat(wire)));
  };
  const [first, second] = [await connect(), await connect()];
  expect(await largestRecord(first)).toBeGreaterThan(PIECE_BYTES_LEAST);
  expect(await largestRecord(second)).toBe(PIECE_BYTES_LEAST);
  await new Promise((closed) => first[1].handle({ data() {}, closed }) ?? first[1].destroy());
  expect(await largestRecord(second)).toBeGreaterThan(PIECE_BYTES_LEAST);
});
