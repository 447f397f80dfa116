/** The AWS settings that the library does not read by itself. Names below `localhost` stand for remote hosts. */
import dns from 'node:dns';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { connect } from 'node:net';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { scratchDirectory } from '../../../../../test/integration/support/migration.ts';
import { S3Storage } from '../../../src/kvctl/backup/storage/s3-storage.ts';
import { makeAuthority, makeCertificate } from '../../../src/kvd/certificates.ts';
import { errorXml, S3Server, useS3At } from './s3-server.ts';

const expiresAt = new Date(Date.now() + 86_400_000);
const authority = await makeAuthority(expiresAt);
const names = ['127.0.0.1', 's3.localhost', 'bucket.s3.localhost'];
const { certificate: cert, key } = await makeCertificate(authority, { names, expiresAt });
/** So large a body is sent with `Expect: 100-continue`. */
const BODY = Buffer.alloc(3 * 2 ** 20);
let [port, proxyPort, seen] = [0, 0, []];

function fileWith(text: string): string {
  const path = join(scratchDirectory(), 'file');
  writeFileSync(path, text);
  return path;
}

async function listen(server): Promise<number> {
  server.on('request', async (request, response) => {
    if ((await buffer(request)).equals(BODY)) seen.push(request.url.split('?')[0]);
    response.writeHead(200, { ETag: 'tag' }).end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return server.address().port;
}

async function upload(settings = {}, times = 1) {
  for (const [name, value] of Object.entries(settings)) vi.stubEnv(name, value);
  using storage = await S3Storage.open({ bucket: 'bucket', prefix: '' });
  for (let i = 0; i < times; i++) await storage.write('a', [BODY], BODY.length);
  return seen.splice(0);
}

beforeEach(async () => {
  seen = [];
  const { lookup } = dns;
  const resolver = vi.spyOn(dns, 'lookup').mockImplementation((_, ...rest) => lookup('127.0.0.1', ...rest));
  onTestFinished(() => resolver.mockRestore());
  port = await listen(createTlsServer({ cert, key }));
  const proxy = createServer().on('connect', ({ url, headers }, client) => {
    seen.push(`tunnel to ${url.split(':')[0]}`);
    if (headers['proxy-authorization']) return client.end('HTTP/1.1 407 Proxy Authentication Required\r\n\r\n');
    client.on('error', () => {}).write('HTTP/1.1 200 OK\r\n\r\n');
    client.pipe(connect(port, '127.0.0.1').on('error', () => {})).pipe(client);
  });
  proxyPort = await listen(proxy);
  useS3At(port);
  vi.stubEnv('AWS_MAX_ATTEMPTS', '1');
  vi.stubEnv('AWS_ENDPOINT_URL', `https://s3.localhost:${port}`);
  vi.stubEnv('AWS_CA_BUNDLE', fileWith(authority.certificate));
  vi.stubEnv('HTTPS_PROXY', `http://127.0.0.1:${proxyPort}`);
});

test('requests go through the proxy, unless NO_PROXY names the server', async () => {
  expect(await upload({}, 2)).toEqual(['tunnel to s3.localhost', '/bucket/a', '/bucket/a']);
  expect(await upload({ HTTPS_PROXY: `127.0.0.1:${proxyPort}` })).toContain('tunnel to s3.localhost');
  const plain = { AWS_ENDPOINT_URL: `http://s3.localhost:${port}`, http_proxy: `http://127.0.0.1:${proxyPort}` };
  expect(await upload(plain, 2)).toEqual(Array(2).fill(`http://s3.localhost:${port}/bucket/a`));
  expect(await upload({ AWS_ENDPOINT_URL: `https://s3.localhost:${port}`, NO_PROXY: 'other,.localhost' })).toEqual([
    '/bucket/a',
  ]);
});

test('ALL_PROXY applies where no other variable does, and never to loopback', async () => {
  const settings = { HTTPS_PROXY: undefined, ALL_PROXY: `127.0.0.1:${proxyPort}` };
  expect(await upload(settings)).toEqual(['tunnel to s3.localhost', '/bucket/a']);
  expect(await upload({ AWS_ENDPOINT_URL: `https://127.0.0.1:${port}` })).toEqual(['/bucket/a']);
});

test('an unusable proxy and a refused login fail at once, without showing the password', async () => {
  vi.stubEnv('AWS_MAX_ATTEMPTS', '3');
  const failure = (scheme: string) =>
    upload({ HTTPS_PROXY: `${scheme}://me:hidden@127.0.0.1:${proxyPort}` }).catch(String);
  const messages = [await failure('socks5'), await failure('http')];
  expect(messages).toEqual([expect.stringContaining('not an http://'), expect.stringContaining('refused the login')]);
  expect(messages.join()).not.toContain('hidden');
  expect(seen).toEqual(['tunnel to s3.localhost']);
});

test('AWS_CA_BUNDLE or the profile names the authorities', async () => {
  expect(await upload({ AWS_ENDPOINT_URL: `https://127.0.0.1:${port}` })).toEqual(['/bucket/a']);
  await expect(upload({ AWS_CA_BUNDLE: undefined })).rejects.toThrow(/certificate.*AWS_CA_BUNDLE/);
  await upload({ AWS_CONFIG_FILE: fileWith(`[default]\nca_bundle = ${fileWith(authority.certificate)}`) });
  await expect(upload({ AWS_CA_BUNDLE: fileWith('') })).rejects.toThrow('has no certificate');
});

test('another server can have the bucket in its host name', async () => {
  const AWS_CONFIG_FILE = fileWith('[default]\ns3 =\n  addressing_style = virtual');
  expect(await upload({ AWS_CONFIG_FILE })).toEqual(['tunnel to bucket.s3.localhost', '/a']);
  expect(await upload({ AWS_S3_ADDRESSING_STYLE: 'Path' })).toContain('/bucket/a');
  await expect(upload({ AWS_S3_ADDRESSING_STYLE: 'host' })).rejects.toThrow('auto, path or virtual');
});

test('after ExpiredToken the request is repeated with renewed credentials', async () => {
  const s3 = await S3Server.start();
  const profile = (id) => `[default]\naws_access_key_id = ${id}\naws_secret_access_key = secret`;
  const file = fileWith(profile('expired'));
  s3.next(/PUT/, () => {
    writeFileSync(file, profile('renewed'));
    return [400, errorXml('ExpiredToken')];
  });
  s3.next(/PUT/, (apply, { req }) => seen.push(req.headers.authorization) && apply());
  expect(String(await upload({ AWS_ACCESS_KEY_ID: undefined, AWS_SHARED_CREDENTIALS_FILE: file }))).toContain(
    'renewed',
  );
});
