import { expect, test } from 'vitest';
import {
  PROTOCOL_VERSION_MAX as NEW,
  PROTOCOL_VERSION_MIN as OLD,
} from '../../src/peers/handshake/protocol-version.ts';
import { MemberVersions } from '../../src/peers/member-versions.ts';
import { Session } from '../../src/sessions/session.ts';
import { LocalNode } from '../always-writable/replica/local-node.ts';
import { execute } from '../execute.ts';
import { versionsOf } from '../fakes/member-versions.ts';
import { MemoryServices } from '../fakes/memory-services.ts';

const FEATURE = { name: 'time travel', version: NEW };

async function member(peers) {
  const { engine } = await LocalNode.start();
  return () => new MemberVersions(engine, () => peers);
}

test('a feature is refused until the last member is upgraded, and again after a downgrade', async () => {
  const versions = (await member(['b', 'c']))();
  versions.note('b', OLD);
  expect(versions.refusalOf(FEATURE)).toMatch(/time travel, but b runs an older release, and c has not reported/);
  versions.note('b', NEW);
  expect(versions.refusalOf(FEATURE)).toMatch(/but c has not reported/);
  versions.note('c', NEW);
  expect(versions.refusalOf(FEATURE)).toBeUndefined();
  versions.note('b', OLD);
  expect(versions.refusalOf(FEATURE)).toMatch(/but b runs an older release;/);
});

test.each([OLD, NEW])('a restart while a member of version %i is down changes nothing', async (version) => {
  const start = await member(['b']);
  start().note('b', version);
  expect(start().lowest).toBe(version);
});

test('a feature is available once the old member has left', async () => {
  const peers = ['b'];
  const versions = (await member(peers))();
  versions.note('b', OLD);
  peers.pop();
  versions.refresh();
  expect(versions.refusalOf(FEATURE)).toBeUndefined();
});

function replyBeside(version, command) {
  const services = Object.assign(new MemoryServices(), { versions: versionsOf({ b: version }) });
  return new Promise((resolve) =>
    execute(
      services,
      new Session(),
      command.split(' ').map((word) => Buffer.from(word)),
      resolve,
    ),
  );
}

test('a node that is older than all members may not join', async () => {
  const address = { id: 'late', host: 'h', port: 1, peerPort: 2, weight: 1, directory: 1 };
  const apply = `KVD.CLUSTER APPLY ${JSON.stringify({ ...address, versionMin: OLD, versionMax: OLD })}`;
  expect((await replyBeside(NEW, apply)).text).toContain('late runs an older release than all members');
  expect(JSON.parse(await replyBeside(OLD, apply))).toHaveProperty('members');
});
