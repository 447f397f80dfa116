import { randomBytes } from 'node:crypto';
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { parseS3Location } from '../../../src/kvctl/backup/storage/s3-location.ts';
import { S3Storage } from '../../../src/kvctl/backup/storage/s3-storage.ts';
import { runAlone } from '../run-kvctl.ts';
import { errorXml, S3Server } from './s3-server.ts';

const [SMALL, LARGE] = [Buffer.from('small'), randomBytes(9 * 2 ** 20)];
let s3: S3Server;
let storage: S3Storage;

beforeEach(async () => {
  s3 = await S3Server.start();
  storage = await S3Storage.open(parseS3Location('s3://bucket//a b+ü/'));
});

function loseReply(apply, response) {
  apply();
  response.destroy();
}

test('a list has all pages, also when one comes as an error with status 200', async () => {
  for (const name of 'abcde') await storage.create(`files/${name}`, SMALL);
  s3.next(/continuation-token/, () => [200, `${errorXml('InternalError')}\n`]);
  expect((await storage.list('files')).map(({ name }) => name)).toEqual([...'abcde']);
  expect(s3.keys()[0]).toBe('a b+ü/files/a');
});

test.each([
  ['a throttled part', /partNumber=2/, () => [503, errorXml('SlowDown')]],
  ['an error with status 200', /POST.*uploadId/, () => [200, errorXml('InternalError')]],
  ['such an error before a newline', /POST.*uploadId/, () => [200, `${errorXml('InternalError')}\n`]],
  ['the loss of the last reply', /POST.*uploadId/, loseReply],
])('an upload in parts survives %s', async (_, pattern, fault) => {
  const answer = vi.fn(fault);
  s3.next(pattern, answer);
  await storage.write('files/a', [LARGE], LARGE.length);
  expect([answer.mock.calls.length, (await storage.read('files/a')).equals(LARGE)]).toEqual([1, true]);
});

test('an upload whose source fails at its end leaves nothing behind', async () => {
  function* chunks() {
    yield LARGE;
    throw new Error('wrong checksum');
  }
  await expect(storage.write('files/a', chunks(), LARGE.length)).rejects.toThrow('wrong checksum');
  expect([s3.objects.size, s3.uploads.size]).toEqual([0, 0]);
});

test('a download that breaks off is repeated', async () => {
  await storage.create('files/a', SMALL);
  s3.next(
    /GET/,
    (_, response) => void response.writeHead(206, { 'Content-Length': 3 }).write('m', () => response.destroy()),
  );
  expect(String(await storage.read('files/a', { offset: 1, length: 3 }))).toBe('mal');
});

test('aborted downloads are repeated even if each outlasts the period of retries', async () => {
  await storage.create('files/a', SMALL);
  const now = vi.spyOn(performance, 'now');
  onTestFinished(() => now.mockRestore());
  for (const minutes of [1, 2])
    s3.next(/GET/, (_, response) => {
      now.mockReturnValue(minutes * 60_000);
      response.destroy();
    });
  expect(await storage.read('files/a')).toEqual(SMALL);
});

test('a download without a length that ends early does not pass for a short file', async () => {
  await storage.create('files/a', SMALL);
  s3.next(/GET/, (_, { socket }) => void socket.end('HTTP/1.0 206 OK\r\nContent-Range: bytes 1-3/5\r\n\r\nm'));
  expect(String(await storage.read('files/a', { offset: 1, length: 3 }))).toBe('mal');
});

test.each([
  ['InvalidObjectState', 'is archived'],
  ['KMS.DisabledException', 'kms:Decrypt'],
])('%s comes with the way out', async (code, advice) => {
  s3.next(/GET/, () => [403, errorXml(code)]);
  await expect(storage.read('files/a')).rejects.toThrow(advice);
});

test('create recognizes its own object after a lost reply, and replaces no other', async () => {
  s3.next(/PUT/, () => [409, errorXml('ConditionalRequestConflict')]);
  s3.next(/PUT/, loseReply);
  expect([await storage.create('backups/a', SMALL), await storage.create('backups/a', Buffer.of(1))]).toEqual([
    true,
    false,
  ]);
});

test('the uploads of a run are aborted once it has stopped its heartbeat', async () => {
  await using killed = await storage.guard();
  for (const digit of '123') s3.uploads.set(`a b+ü/files/${digit.repeat(64)}${killed.suffix}`, []);
  s3.uploads.set('a b+ü/changes/1.9f3c2a1b.1-0.2-0.1.2.9000000', []);
  for (const folder of ['files', 'changes']) s3.uploads.set(`a b+ü/${folder}/of-another-program`, []);
  await using _soon = await storage.guard();
  expect(s3.uploads.size).toBe(6);
  s3.nowMs += 180_000;
  await using _later = await storage.guard();
  expect(s3.uploads.size).toBe(2);
});

test.each([
  ['s3://other/kvd', 1, /NoSuchBucket.*create the bucket/],
  ['s3://bucket/typo', 2, /is not a backup directory/],
  ['s3://bucket/a/../b', 2, /s3:\/\/BUCKET\/PREFIX/],
])('a prune of %s says what is wrong', async (location, code, words) => {
  const { exitCode, errors } = await runAlone({}, 'backup', 'prune', location, '--keep', '1');
  expect([exitCode, errors.join(), s3.keys()]).toEqual([code, expect.stringMatching(words), []]);
});
