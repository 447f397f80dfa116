/** Reads of one connection may ask different replicas, so a GET can show an older value than the WATCH before it saw. */

import { applyWrite, encodeRecord, makeActor, VersionVector } from '@kvd/replication';
import { expect, it } from 'vitest';
import { AlwaysWritableDatabase } from '../../../src/always-writable/commands/always-writable-database.ts';
import { resolveFor } from '../../../src/clients/command-intake.ts';
import { run } from '../../../src/database/run-command.ts';
import { MemoryAccount } from '../../../src/resources/memory-account.ts';
import { Session } from '../../../src/sessions/session.ts';
import { COMMAND_TABLE } from '../../../../../test/simulation/world/command-table.ts';
import { ALL_CURRENT } from '../../fakes/member-versions.ts';

const actor = makeActor({ memberNumber: 1, tenureHigh: 1, tenureLow: 1 });
const versionOf = (counter: number) =>
  applyWrite(undefined, { dot: { actor, counter }, hybridTime: counter, value: Buffer.from('v'), supersedes: 'held' });

/** The version that EXEC expects, after WATCH and the read were answered with these versions in this order. */
function expectedBy(read: string, answers: readonly (readonly [request: number, version: number])[]): number {
  const waiting = [];
  let watched = [];
  const services = {
    config: { maxValueBytes: 100, maxMemoryBytes: 2 ** 29 },
    memory: new MemoryAccount(2 ** 26, { defer: setImmediate }),
    versions: ALL_CURRENT,
    scheduler: { isSpent: false },
    database: 0,
    caches: [],
    commandTable: COMMAND_TABLE,
    generation: () => 0,
    nowMs: () => 1,
    collectedUntilMs: () => 0,
    ring: () => ({ epoch: 1 }),
    keyspaceOf: () => undefined,
    consistency: () => ({ mode: 'sloppy' }),
    read: (_key, _consistency, done) =>
      waiting.push((version) => done({ status: 'ok', record: encodeRecord(versionOf(version)) })),
    write: (_key, operation, _consistency, done) => {
      watched = operation.watched;
      const result = { applied: false, value: Buffer.from([0]) };
      waiting.push((version) => done({ status: 'ok', context: versionOf(version).context.encode(), result }));
    },
  };
  const entry = { ...services, query: services.write };
  services.kinds = { alwaysWritable: new AlwaysWritableDatabase(services, entry) };
  const session = new Session();
  const say = (line: string): void => {
    const args = line.split(' ').map((word) => Buffer.from(word));
    const call = { services, session, args, protocol: 2, overrides: undefined, local: false, reply: () => {} };
    run(resolveFor(services, session, args, 0), call);
  };
  for (const line of ['WATCH k', read]) say(line);
  for (const [request, version] of answers) waiting[request](version);
  for (const line of ['MULTI', 'SET k w', 'EXEC']) say(line);
  return VersionVector.decode(watched[0].context).get(actor);
}

it.each(['GET k', 'HGET k f'])('EXEC expects the oldest version that WATCH or %s has shown', (read) => {
  const [WATCH, READ] = [0, 1];
  expect(
    expectedBy(read, [
      [WATCH, 2],
      [READ, 1],
    ]),
  ).toBe(1);
  expect(
    expectedBy(read, [
      [READ, 1],
      [WATCH, 2],
    ]),
  ).toBe(1);
  expect(
    expectedBy(read, [
      [WATCH, 2],
      [READ, 3],
    ]),
  ).toBe(2);
});
