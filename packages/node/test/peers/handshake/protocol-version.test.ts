/**
 * Each protocol version has a file with the bytes of its messages, which never changes. The test encodes the samples
 * again and compares.
 */
import { createHash } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import {
  applyWrite,
  decodeMessage,
  encodeBundle,
  encodeMessage,
  encodeRecord,
  KeyspaceTable,
  type Message,
  makeActor,
  messageType,
} from '@kvd/replication';
import { parseInitialMembers, Ring } from '@kvd/ring';
import { expect, test } from 'vitest';
import { controlFrame, TYPE_PING } from '../../../src/peers/frames/frame.ts';
import {
  PROTOCOL_VERSION_MAX,
  PROTOCOL_VERSION_MIN,
  speakerOf,
  versionMismatch,
} from '../../../src/peers/handshake/protocol-version.ts';
import { MESSAGE_SAMPLES } from '../message-samples.ts';

const FILE = new URL(`protocol-${PROTOCOL_VERSION_MAX}.golden.txt`, import.meta.url);
const ADVICE = `The encoding differs from protocol ${PROTOCOL_VERSION_MAX}. Raise the highest version in src/peers/handshake/protocol-version.ts and keep a codec for the one before, then run this test with KVD_RECORD=1`;
/** More than any enumeration in a message has values. */
const CHOICES = 20;

/**
 * A digest of what the decoder makes of other values in each byte. It changes when an enumeration gains, loses or
 * reorders values that no sample uses. Property names and error texts do not count.
 */
function choicesOf(type: number, payload: Buffer): string {
  const digest = createHash('sha256');
  const leaves = (value: unknown): string =>
    typeof value === 'object' && value !== null ? `(${Object.values(value).map(leaves)})` : String(value);
  for (let at = 0; at < payload.length; at++) {
    for (let value = 0; value < CHOICES; value++) {
      try {
        digest.update(leaves(decodeMessage(type, Buffer.from(payload).fill(value, at, at + 1))));
      } catch {
        digest.update('refused');
      }
    }
  }
  return digest.digest('hex').slice(0, 8);
}

function lineOf([name, message]: readonly [string, Message]): string {
  const [type, payload] = [messageType(message), encodeMessage(message, 1)];
  return `${name} type ${type} choices ${choicesOf(type, payload)} ${payload.toString('hex')}`;
}

/** The frame, and the structures that messages carry as byte strings. */
function embeddedLines(): string[] {
  const actor = makeActor({ memberNumber: 1, tenureHigh: 2, tenureLow: 3 });
  const [prefix, value] = [Buffer.from('p'), Buffer.from('v')];
  const write = { dot: { actor, counter: 4 }, hybridTime: 5, value, supersedes: 'held', deadlineMs: 6 } as const;
  const record = encodeRecord(applyWrite(undefined, write));
  const settings = { r: 1, w: 2, rule: 'lww' } as const;
  const structures = {
    frame: controlFrame(TYPE_PING, value),
    record,
    bundle: encodeBundle([{ address: prefix, record }], [{ address: prefix, context: value }]),
    'keyspace-table': KeyspaceTable.EMPTY.withSettings({ prefix, settings, hybridTime: 1, actor: 'a' }).encode(),
    'encoded-ring': Ring.initial(parseInitialMembers('a=h:1+eu:z'), { replicas: 1 }).encode(),
  };
  return Object.entries(structures).map(([name, bytes]) => `${name} ${Buffer.from(bytes).toString('hex')}`);
}

test('no encoding changes without a new protocol version', () => {
  const lines = [...MESSAGE_SAMPLES.map(lineOf), ...embeddedLines()];
  if (process.env['KVD_RECORD'] === '1' && !existsSync(FILE)) writeFileSync(FILE, `${lines.join('\n')}\n`);
  expect(existsSync(FILE), 'Record the new version: run this test with KVD_RECORD=1').toBe(true);
  expect(lines, ADVICE).toEqual(readFileSync(FILE, 'utf8').trimEnd().split('\n'));
});

const SPOKEN = Array.from(
  { length: PROTOCOL_VERSION_MAX - PROTOCOL_VERSION_MIN + 1 },
  (_, i) => PROTOCOL_VERSION_MIN + i,
);

test('a release also speaks the version of the release before, so that a cluster can be upgraded node by node', () => {
  expect(PROTOCOL_VERSION_MIN).toBeLessThanOrEqual(PROTOCOL_VERSION_MAX - 1);
});

test.each(SPOKEN)('the recorded messages of version %i are read, and written again byte for byte', (version) => {
  const recorded = readFileSync(new URL(`protocol-${version}.golden.txt`, import.meta.url), 'utf8');
  const messages = [...recorded.matchAll(/^(.+) type (\d+) choices \w+ (\w+)$/gm)];
  expect(messages.length).toBeGreaterThan(0);
  for (const [, name, type, hex = ''] of messages) {
    const { message, hybridTime } = decodeMessage(Number(type), Buffer.from(hex, 'hex'));
    const written = [messageType(message), encodeMessage(message, hybridTime).toString('hex')];
    expect(written, name).toEqual([Number(type), hex]);
  }
});

test('a node that names no version when it joins speaks version 1', () => {
  expect(versionMismatch('a', speakerOf('b', {}))).toMatch(/^b speaks peer protocol 1 and a /);
  expect(versionMismatch('a', speakerOf('b', { versionMin: 1, versionMax: PROTOCOL_VERSION_MAX }))).toBeUndefined();
});
