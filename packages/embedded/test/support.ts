/** The tests use the built package, because the worker thread runs only as a bundle. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { open } from '@kvd/embedded';
import { Redis } from 'ioredis';
import { expect, onTestFinished } from 'vitest';

/** The instance and its clients end with the test. */
export async function opened(options = {}) {
  const kvd = await open(options);
  onTestFinished(() => kvd.close());
  const connect = async (node = 0, more = {}) => {
    const client = new Redis(kvd.urls[node], { retryStrategy: () => 20, maxRetriesPerRequest: null, ...more });
    client.on('error', () => {});
    onTestFinished(() => client.disconnect());
    await client.ping();
    return client;
  };
  return { kvd, connect, redis: await connect() };
}

export function temporaryFolder() {
  const folder = mkdtempSync(join(tmpdir(), 'kvd-embedded-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

export const errorLike = (code, message) => ({ name: 'EmbeddedError', code, message: expect.stringMatching(message) });
