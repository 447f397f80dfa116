/** A location with the backups of a lost cluster, and of its successor at the same address. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { decodeManifest, encodeManifest } from '../../../packages/cli/src/kvctl/backup/manifest.ts';
import { errorXml, S3Server } from '../../../packages/cli/test/kvctl/backup/s3-server.ts';
import { runAlone } from '../../../packages/cli/test/kvctl/run-kvctl.ts';
import { scratchDirectory } from '../support/migration.ts';
import { Site } from './site.ts';

test.each([false, true])('a backup of 0.4.0 is pushed out only by its own cluster (lost: %s)', async (isLost) => {
  const [site, directory] = [await Site.start(1), scratchDirectory()];
  const backUp = async () =>
    JSON.parse(
      (await runAlone({}, '-p', `${site.port}`, 'backup', directory, '--keep', '1', '--json')).output.join(''),
    );
  const { id } = await backUp();
  const path = join(directory, 'backups', `${id}.json`);
  const manifest = decodeManifest(readFileSync(path), id, undefined);
  for (const checkpoint of manifest.checkpoints) delete checkpoint.origins;
  writeFileSync(path, encodeManifest(manifest, undefined));
  if (isLost) await site.setUpAgain();
  expect((await backUp()).removed).toEqual(isLost ? [] : [id]);
});

test('a restore that may only read the location works, but does not guess between clusters', async () => {
  const [site, s3] = [await Site.start(1), await S3Server.start()];
  await site.channels[0].send(['SET', 'key', 'value']);
  const { id } = JSON.parse((await site.kvctl(['backup', 's3://bucket', '--json'])).output);
  await site.setUpAgain();
  await site.kvctl(['backup', 's3://bucket']);
  const restore = (...flags) => {
    s3.next(/PUT/, () => [403, errorXml('AccessDenied')]);
    return site.kvctl(['restore', 's3://bucket', ...flags]);
  };
  expect(await restore()).toMatchObject({ code: 2, output: expect.stringContaining(`${id} of another cluster`) });
  expect(await restore('--id', id)).toMatchObject({
    code: 0,
    output: expect.stringMatching(/cannot be protected.*1 keys restored/s),
  });
});
