import { expect, test } from 'vitest';
import { resolveSettings } from '../../src/settings/config.ts';
import { jsonLine, planCores, refuseBadDirectPort, refuseIdleWeight, refuseOtherCores } from '../../src/kvd/cores.ts';
import { type NodeSettings, nodeSettings } from '../../src/settings/settings.ts';

const settings = (flags: Readonly<Record<string, string>>): NodeSettings =>
  resolveSettings(nodeSettings, { flags: { id: 'a', data: '/d', ...flags }, environment: {} });

test('each core has a name, a directory and ports of its own, and the port for clients of its node', () => {
  const [first, second] = planCores(settings({ cores: '2', port: '7000' })).map(({ flags }) => flags.join(' '));
  const list = '--initial-members a=127.0.0.1:7000@17000x2';
  for (const flag of ['--id a ', '--peer-port 17000', '--admin-port 27000', '--data /d ', list])
    expect(first).toContain(flag);
  for (const flag of ['--id a.2 ', '--peer-port 17001', '--admin-port 27001', '--data /d/core-2 ', list])
    expect(second).toContain(flag);
  expect([first, second].every((flags) => flags?.includes('--port 7000 '))).toBe(true);
});

test('the cores have consecutive direct ports, and none unless asked', () => {
  const [first, second] = planCores(settings({ cores: '2', directPort: '7400' }));
  expect([first?.directPort, second?.directPort]).toEqual([7400, 7401]);
  expect(second?.flags.join(' ')).toContain('--direct-port 7401 ');
  expect(planCores(settings({ cores: '2' })).flatMap(({ flags }) => flags)).not.toContain('--direct-port');
});

test.each([
  ['1', '7400', 'needs --cores 2 or more'],
  ['4', '65533', 'ports 65533 to 65536, but the highest port is 65535'],
  ['4', '7376', 'include --port'],
  ['4', '17382', 'overlap their peer ports'],
  ['4', '27376', 'overlap their admin ports'],
])('--cores %s --direct-port %s is refused: %s', (cores, directPort, why) => {
  expect(() => refuseBadDirectPort(settings({ cores, directPort }))).toThrow(why);
});

test.each(['7375', '7380', '17383', '27375', '65532'])('four cores may have direct ports from %s', (directPort) => {
  expect(() => refuseBadDirectPort(settings({ cores: '4', directPort }))).not.toThrow();
});

test('what the node is given holds for each core, the address that it advertises with the port for peers of that core', () => {
  const given = { cores: '2', join: 'h:1', zone: 'z', maxMemoryBytes: '402653184', requirepass: 'secret' };
  const flagsOf = (advertise: string) =>
    planCores(settings({ ...given, advertise })).map(({ flags }) => flags.join(' '));
  for (const flags of flagsOf('away:9000')) {
    expect(flags).toMatch(/--join h:1 .*--zone z .*--max-memory-bytes 402653184 .*--handed 2$/);
    expect(flags).not.toMatch(/secret|initial-members|--cores/);
  }
  expect(flagsOf('away:9000')[0]).toContain('--advertise away:9000 ');
  expect(flagsOf('away:9000')[1]).toContain('--advertise away:9000@19001 ');
  expect(flagsOf('away:9000@9100')[1]).toContain('--advertise away:9000@9101 ');
});

test('what a node may send to other data centres in a second is shared by its cores (each sent as much)', () => {
  const shareOf = (linkBytesPerSecond: string): readonly (string | undefined)[] =>
    planCores(settings({ cores: '4', linkBytesPerSecond })).map(
      ({ flags }) => flags[flags.indexOf('--link-bytes-per-second') + 1],
    );
  expect(shareOf('1000002')).toEqual(['250000', '250000', '250000', '250000']);
  expect(shareOf('100000')[0]).toBe('65536');
  expect(shareOf('0')[0]).toBe('0');
  // The processes refuse it, as one alone does.
  expect(shareOf('1000')[0]).toBe('1000');
});

test('another number of cores than the list of members has is refused before anything is started', () => {
  const list = 'b=h:1x4,a=h:2@3x2';
  expect(() => refuseOtherCores(settings({ cores: '2', initialMembers: list }))).not.toThrow();
  expect(() => refuseOtherCores(settings({ initialMembers: list }))).toThrow("gives 'a' 2 cores, and --cores is 1");
  expect(() => refuseOtherCores(settings({ cores: '2', id: 'b', initialMembers: list }))).toThrow(
    'leave b.3 b.4 first',
  );
  expect(() => refuseOtherCores(settings({ cores: '2', initialMembers: 'a=h:1' }))).toThrow('write a=host:portx2');
});

test('a weight that would count for nothing is refused, with what to do in its place', () => {
  const refuse = (flags: Readonly<Record<string, string>>) => () => refuseIdleWeight(settings(flags));
  const advice = 'write a=h:2@3x2/5 in the list of every node; for an existing member: kvctl cluster weight a 5';
  expect(refuse({ weight: '5', initialMembers: 'b=h:1,a=h:2@3x2/4+z' })).toThrow(advice);
  expect(refuse({ weight: '4', initialMembers: 'b=h:1,a=h:2@3x2/4+z' })).not.toThrow();
  expect(refuse({ weight: '5', join: 'h:1' })).not.toThrow();
  expect(refuse({ initialMembers: 'a=h:2/4' })).not.toThrow();
});

test('with a JSON log, what is told of the cores is JSON as well', () => {
  const event = '{"level":"info","event":"node-ready","node":"a.2"}';
  expect(jsonLine('a', event)).toBe(event);
  const told = JSON.parse(jsonLine('a', 'a.2 | out of "memory"')) as unknown;
  expect(told).toMatchObject({ level: 'info', event: 'cores', text: 'a.2 | out of "memory"', node: 'a' });
});
