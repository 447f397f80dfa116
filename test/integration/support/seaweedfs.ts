/** SeaweedFS as a real S3 server, on loopback and without telemetry. */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { S3 } from '@aws-sdk/client-s3';
import { expect, onTestFinished } from 'vitest';
import { useS3At } from '../../../packages/cli/test/kvctl/backup/s3-server.ts';
import { freeBasePort } from './free-ports.ts';
import { scratchDirectory } from './migration.ts';

export const hasSeaweedFs = spawnSync('weed', ['version']).status === 0;

/** It has the bucket `bucket`, and is killed at the end of the test. */
export async function startSeaweedFs() {
  const [directory, port] = [scratchDirectory(), await freeBasePort(4)];
  useS3At(port);
  const credentials = [{ accessKey: process.env.AWS_ACCESS_KEY_ID, secretKey: process.env.AWS_SECRET_ACCESS_KEY }];
  writeFileSync(
    join(directory, 's3.json'),
    JSON.stringify({ identities: [{ name: 'test', credentials, actions: ['Admin'] }] }),
  );
  const flags = [
    ...['-ip=127.0.0.1', '-ip.bind=127.0.0.1', '-master.telemetry=false', '-master.electionTimeout=1s'],
    ...[`-dir=${directory}`, '-master.volumeSizeLimitMB=256', '-volume.max=32', '-volume.minFreeSpace=0'],
    ...['-s3', '-s3.config=s3.json', '-s3.port.iceberg=0'],
    ...['s3', 'filer'].map((part) => `-${part}.localSocket=${join(directory, `${part}.sock`)}`),
    ...['s3', 'master', 'volume', 'filer'].map((part, i) => `-${part}.port=${port + i}`),
  ];
  const client = new S3({ region: 'us-east-1', maxAttempts: 1 });
  const Bucket = 'bucket';
  let child: ChildProcess;
  let ended: Promise<unknown>;
  const start = async () => {
    child = spawn('weed', ['server', ...flags], { cwd: directory, stdio: 'ignore' });
    ended = once(child, 'close');
    const probe = async () => {
      await client.createBucket({ Bucket }).catch(() => {});
      return client.putObject({ Bucket, Key: 'ready', Body: 'yes' });
    };
    await expect.poll(probe, { interval: 300 }).toHaveProperty('ETag');
  };
  const kill = () => {
    child.kill('SIGKILL');
    return ended;
  };
  onTestFinished(kill);
  await start();
  return { start, kill, list: async (Prefix) => (await client.listObjectsV2({ Bucket, Prefix })).Contents ?? [] };
}
