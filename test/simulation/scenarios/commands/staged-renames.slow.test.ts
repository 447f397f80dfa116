/** A key that is replaced in steps gets its whole new value, although the node that copies it dies. */
import { stagedKeyOf } from '@kvd/node/internal';
import { slotOf } from '@kvd/ring';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { localStrings } from '../../../../packages/node/src/always-writable/replica/records/local-strings.ts';
import {
  createInSteps,
  renameInSteps,
} from '../../../../packages/node/src/always-writable/commands/steps/staged-renames.ts';
import { detachedCall } from '../../../../packages/node/src/database/scripts/node-commands.ts';
import { StagedRename } from '../../../../packages/node/src/always-writable/commands/steps/staged-rename.ts';
import { ClientRegistry } from '../../../../packages/node/src/sessions/client-registry.ts';
import { textOf } from '../../workloads/kind.ts';
import { Scenario } from '../scenario.ts';

const FIELDS = 3500;
const LAST = `f0${FIELDS - 1}`;
const STAGED = String(stagedKeyOf(Buffer.from('uk'), () => 0));

let scenario: Scenario;
let [coordinator, survivor] = [];
const say = async (line) => textOf(await scenario.send(survivor, ...line.split(' ')));

beforeEach(async () => {
  scenario = new Scenario(1, { nodes: 3, n: 3, r: 2, w: 2, mode: 'sloppy', datacenters: undefined });
  await scenario.boot();
  await scenario.wait(3000);
  const owners = scenario
    .machine(0)
    .node.services.ring()
    .row(slotOf(Buffer.from('uk')));
  [coordinator, survivor] = owners.map((owner) => scenario.cluster.machines.find(({ id }) => id === owner));
  for (let from = 0; from < FIELDS; from += 500)
    await say(
      `HSET ${STAGED} ${Array.from({ length: 500 }, (_, i) => `f${`${from + i}`.padStart(5, '0')} v`).join(' ')}`,
    );
});
afterEach(() => scenario.end());

/** The progress names a next page once the first is copied. A client's read could take longer than all pages. */
const [AFTER_FIRST_PAGE, BEFORE_FIRST_PAGE] = [/^\S* \S/, / new$/];

async function crashDuring(copy: typeof renameInSteps, progress: RegExp): Promise<void> {
  // RENAME takes steps only for a key that is ten times as large.
  const call = detachedCall(coordinator.node.services, new ClientRegistry(), { args: [], reply: () => {} });
  const rename = new StagedRename({ staged: Buffer.from(STAGED), target: Buffer.from('uk') });
  coordinator.process.enter(() => copy(call, rename));
  const [engine, { services }] = [survivor.engine, survivor.node];
  await scenario.until(() => localStrings(engine, services, rename.progress).some(([, text]) => progress.test(text)));
  scenario.cluster.crash(coordinator, 'keep-all', false);
  await scenario.wait(3000);
  expect(Number(await say('HLEN uk'))).toBeLessThan(FIELDS);
}

test('another node copies the rest, and keeps what clients have written since', async () => {
  await say('SADD uk old');
  await crashDuring(renameInSteps, AFTER_FIRST_PAGE);
  await say(`HSET uk ${LAST} mine extra mine`);
  await say('HDEL uk f00000 f00001');
  const contents = async () => [await say('HLEN uk'), await say(`HGET uk ${LAST}`), await say('KEYS *')];
  await scenario.wait(40_000);
  expect(await contents()).toEqual([`${FIELDS - 1}`, 'mine', 'uk']);
  scenario.cluster.start(coordinator);
  await scenario.wait(40_000);
  expect(await contents()).toEqual([`${FIELDS - 1}`, 'mine', 'uk']);
});

test('a key that a client has replaced since stays as it is, and the staged key expires', async () => {
  await say('SADD uk old');
  await crashDuring(renameInSteps, AFTER_FIRST_PAGE);
  await say('DEL uk');
  await say('HSET uk only mine');
  await scenario.wait(40_000);
  expect([await say('HKEYS uk'), await say('KVD.STATS LOADING'), await say('DBSIZE')]).toEqual(['only', '[]', '2']);
  expect(Number(await say(`TTL ${STAGED}`))).toBeGreaterThan(3000);
});

test.each([BEFORE_FIRST_PAGE, AFTER_FIRST_PAGE])(
  'another node completes a new key from the progress %s',
  async (progress) => {
    await crashDuring(createInSteps, progress);
    await scenario.wait(40_000);
    expect([await say('HLEN uk'), await say('KEYS *')]).toEqual([`${FIELDS}`, 'uk']);
  },
);

test('a new key that a client has created before the first page stays as it is', async () => {
  await crashDuring(createInSteps, BEFORE_FIRST_PAGE);
  await say('HSET uk only mine');
  await scenario.wait(40_000);
  expect([await say('HKEYS uk'), await say('KVD.STATS LOADING')]).toEqual(['only', '[]']);
});
