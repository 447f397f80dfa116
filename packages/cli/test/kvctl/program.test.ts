import { execFileSync } from 'node:child_process';
import { type AddressInfo, createServer } from 'node:net';
import { afterEach, expect, test } from 'vitest';
import { runProgram } from '../../src/command-line.ts';
import { progressLine, shardsLine } from '../../src/kvctl/commands/cluster/cluster.ts';
import { createKvctlProgram } from '../../src/kvctl/program.ts';
import { FakeTerminal } from '../fake-terminal.ts';
import { bulk, resp3, startRespServer } from './resp-server.ts';

const stops: (() => Promise<void>)[] = [];
afterEach(() => Promise.all(stops.splice(0).map((stop) => stop())));

async function run(answers: Readonly<Record<string, string>>, ...args: readonly string[]) {
  const server = await startRespServer(answers);
  stops.push(server.stop);
  const terminal = new FakeTerminal();
  const program = createKvctlProgram(terminal);
  const exitCode = await runProgram(program, ['-p', String(server.port), ...args], terminal);
  return { exitCode, output: terminal.output, errors: terminal.errors, asked: server.asked };
}

const member = { host: '127.0.0.1', port: 7379, state: 'alive', health: 'OK', suspectedBy: [], reachable: true };
/** `status` asks each reachable member. It finds this one at the scripted server, not at the address above. */
const alive = { ...member, id: 'node-1', self: true };
const dead = {
  ...member,
  id: 'node-2',
  port: 7380,
  state: 'dead',
  suspectedBy: ['node-1', 'node-3'],
  reachable: false,
};
const statusAnswers = (members: readonly object[]) => ({
  INFO: bulk('# Server\r\nredis_version:7.2.0\r\n'),
  'KVD.STATS': bulk('{"hintsPending":{"node-2":2}}'),
  'CLUSTER INFO': bulk('cluster_state:ok\r\ncluster_current_epoch:1\r\n'),
  'KVD.MEMBERS': bulk(JSON.stringify(members)),
  'KVD.CLUSTER STATUS': bulk('{}'),
  'KVD.STATS CONFLICTS': bulk('{}'),
});

test('get prints the value, and --local asks the node alone', async () => {
  expect(await run({ 'GET k': bulk('v') }, 'get', 'k')).toMatchObject({ exitCode: 0, output: ['v'] });
  const local = await run({ 'KVD.LOCAL GET k': bulk('v') }, 'get', 'k', '--local', '--json');
  expect(local).toMatchObject({ exitCode: 0, output: ['{"key":"k","found":true,"value":"v"}'] });
});

test('a missing key leaves stdout empty and exits with 3', async () => {
  const { exitCode, output, errors } = await run({ 'GET k': '$-1\r\n' }, 'get', 'k');
  expect([exitCode, output, errors]).toEqual([3, [], ["kvctl: there is no key 'k'"]]);
  expect(await run({ 'GET k': '$-1\r\n' }, 'get', 'k', '--json')).toMatchObject({
    exitCode: 3,
    output: ['{"key":"k","found":false}'],
  });
});

test('put and del say what the node said', async () => {
  expect(await run({ 'SET k v': '+OK\r\n' }, 'put', 'k', 'v')).toMatchObject({ exitCode: 0, output: ['OK'] });
  expect(await run({ 'DEL k': ':1\r\n' }, 'del', 'k')).toMatchObject({ exitCode: 0, output: ['deleted'] });
  expect((await run({ 'DEL k': ':0\r\n' }, 'del', 'k')).exitCode).toBe(3);
});

test('an error of the cluster is told in its own words with exit code 1', async () => {
  const { exitCode, errors } = await run({ 'SET k v': '-NOQUORUM 1 of 2 answered\r\n' }, 'put', 'k', 'v');
  expect([exitCode, errors]).toEqual([1, ['kvctl: NOQUORUM 1 of 2 answered']]);
});

test('members is a table for people and the node’s own JSON for programs', async () => {
  const answers = { 'KVD.MEMBERS': bulk(JSON.stringify([alive])) };
  expect((await run(answers, 'members')).output).toEqual([
    'MEMBER  ADDRESS         STATE  REACHABLE  HEALTH',
    'node-1  127.0.0.1:7379  alive  yes        OK',
  ]);
  expect((await run(answers, 'members', '--json')).output).toEqual([JSON.stringify([alive])]);
});

test('members and locate tell zones where there are any', async () => {
  const members = [
    { ...alive, zone: 'a' },
    { ...dead, zone: null },
  ];
  expect((await run({ 'KVD.MEMBERS': bulk(JSON.stringify(members)) }, 'members')).output).toEqual([
    'MEMBER  ADDRESS         ZONE  STATE  REACHABLE  HEALTH',
    'node-1  127.0.0.1:7379  a     alive  yes        OK',
    'node-2  127.0.0.1:7380  -     dead   no         -',
  ]);
  const zones = { 'node-1': 'a', 'node-2': 'b' };
  const location = { slot: 7629, row: ['node-2', 'node-1'], fallbacks: ['node-3'], primary: 'node-2', zones };
  const { output } = await run({ 'KVD.LOCATE k': bulk(JSON.stringify(location)) }, 'locate', 'k');
  expect(output.slice(2)).toEqual(['owners     node-2 (b), node-1 (a)', 'fallbacks  node-3']);
});

test('locate tells slot, owners and fallbacks', async () => {
  const location = { slot: 7629, row: ['node-2', 'node-1'], fallbacks: ['node-3'], primary: 'node-2' };
  const { output } = await run({ 'KVD.LOCATE k': bulk(JSON.stringify(location)) }, 'locate', 'k');
  expect(output).toEqual(['slot       7629', 'primary    node-2', 'owners     node-2, node-1', 'fallbacks  node-3']);
});

test('status says what is wrong and exits with 1', async () => {
  const stopped = await startRespServer({});
  await stopped.stop();
  const { exitCode, output } = await run(statusAnswers([alive, { ...dead, port: stopped.port }]), 'status');
  expect(exitCode).toBe(1);
  expect(output[0]).toBe('1 of 2 members alive and reachable, ring epoch 1');
  expect(output.filter((line) => line.startsWith('wrong'))).toEqual([
    'wrong: node-2 is dead (not heard by node-1, node-3)',
    'wrong: writes for nodes that cannot take them wait here as hints: for node-2 (2 slots)',
  ]);
});

test('status suspects the network if a member that the cluster calls dead answers', async () => {
  const answers: Record<string, string> = {};
  const apart = await startRespServer(answers);
  const at = { ...dead, port: apart.port };
  answers['KVD.MEMBERS'] = bulk(JSON.stringify([{ ...at, state: 'alive', reachable: true, self: true }]));
  const cluster = bulk('cluster_state:fail\r\n');
  const { exitCode, output } = await run({ ...statusAnswers([alive, at]), 'CLUSTER INFO': cluster }, 'status');
  await apart.stop();
  expect(exitCode).toBe(1);
  expect(output).toContain('wrong: node-2 is running, but cannot be reached from here: suspect the network');
  expect(output.join('\n')).not.toMatch(/\bstart\b/);
});

test.each([
  [
    bulk('{"0":2281,"3":1}'),
    7,
    [/database 0, 2281 keys have .*"kvctl conflicts"/, /1 key has .*"kvctl -n 3 conflicts"/],
  ],
  ['-CLUSTERDOWN no owner\r\n', 7, [/^warning: at least 7 keys have unresolved siblings/]],
  ['-CLUSTERDOWN no owner\r\n', 0, [/^all is well$/, /could not be counted/]],
])('status reports conflicts, and exits with 0 (%#)', async (counted, conflicts, expected) => {
  const stats = bulk(JSON.stringify({ version: '1', conflicts }));
  const answers = { ...statusAnswers([alive]), 'KVD.STATS': stats, 'KVD.STATS CONFLICTS': counted };
  const { exitCode, output } = await run(answers, 'status');
  const lines = output.filter((line) => /siblings|all is well/.test(line));
  expect([exitCode, lines]).toEqual([0, expected.map((pattern) => expect.stringMatching(pattern))]);
});

test('status does not say that all is well while a quota refuses writes', async () => {
  const databases = resp3([
    { database: 0, maxBytes: 2 ** 20 },
    { database: 3, maxBytes: 2 ** 20, full: 1 },
  ]);
  const answers = { ...statusAnswers([alive]), 'KVD.STATS': bulk('{}'), 'KVD.DATABASE LIST': databases };
  const { exitCode, output } = await run(answers, 'status');
  expect([exitCode, output.filter((line) => /^(?:warning|all is well)/.test(line))]).toEqual([
    0,
    [expect.stringMatching(/database 3 has reached its limit .* refuses writes/)],
  ]);
});

test('status warns about a member that has been slow for four seconds, and exits with 0', async () => {
  const statusAt = (slowMs: number | null) =>
    run({ ...statusAnswers([{ ...alive, slowMs }]), 'KVD.STATS': bulk('{}') }, 'status');
  const { exitCode, output } = await statusAt(4000);
  expect([exitCode, output.at(-1)]).toEqual([
    0,
    expect.stringMatching(/^warning: node-1 has been slow for 4 s.*disk, CPU and network of 127\.0\.0\.1$/),
  ]);
  for (const slowMs of [3999, null]) expect((await statusAt(slowMs)).output.at(-1)).toBe('all is well');
});

test.each([
  { slowMs: 4000, health: 'OK', shown: 'SLOW' },
  { slowMs: 3999, health: 'OK', shown: 'OK' },
  { slowMs: null, health: 'OK', shown: 'OK' },
  { slowMs: 4000, health: 'READ_ONLY', shown: 'READ_ONLY' },
])('top shows $shown for a member with health $health and slowMs $slowMs', async ({ slowMs, health, shown }) => {
  const stats = { version: '1', uptimeMs: 1, incarnation: 1, hintsPending: {}, engine: {}, clients: { connected: 1 } };
  const answers = { ...statusAnswers([{ ...alive, health, slowMs }]), 'KVD.STATS': bulk(JSON.stringify(stats)) };
  const { output } = await run(answers, 'top', '--count', '1', '--interval', '1ms');
  expect(output.at(-1)?.split(/ +/, 2)).toEqual(['node-1', shown]);
});

test('cluster status says whom a change waits for, and what to do when that one is gone', async () => {
  const change = {
    state: 'moving',
    left: 3,
    members: [{ id: 'node-1', weight: 1 }],
    waitsFor: ['node-1', 'node-2'],
    mibPerSecond: 0,
  };
  const state = {
    epoch: 2,
    replicas: 1,
    members: [],
    applicants: [],
    change: { ...change, silent: ['node-2'], starting: [] },
  };
  const { output } = await run({ 'KVD.CLUSTER STATUS': bulk(JSON.stringify(state)) }, 'cluster', 'status');
  expect(output.slice(-3)).toEqual([
    '  3 copies of slots are still to move; waits for node-1, node-2, which cannot be reached',
    '  start node-2 again; if it is gone for good: kvctl cluster lost node-2',
    '  next: kvctl cluster watch',
  ]);
});

test('cluster commit does not call a joining node unreachable while it starts', async () => {
  const waiting = { waitsFor: ['node-4'], silent: ['node-4'], starting: ['node-4'] };
  const change = { state: 'moving', members: [], left: 3, mibPerSecond: 0, ...waiting };
  const state = { epoch: 2, replicas: 1, members: [], applicants: [], change };
  const { output } = await run({ 'KVD.CLUSTER COMMIT': bulk(JSON.stringify(state)) }, 'cluster', 'COMMIT');
  expect(output.slice(-2)).toEqual([
    '  3 copies of slots are still to move; waits for node-4, which is starting',
    '  next: kvctl cluster watch',
  ]);
});

test('cluster status advises to abort first where a member can stay in the place of the node that died', async () => {
  const members = ['node-1', 'node-2', 'node-6'].map((id) => ({ id, host: 'h', port: 1, weight: 1, slots: 0 }));
  const change = {
    ...{ state: 'moving', left: 3, mibPerSecond: 0, waitsFor: ['node-6'], silent: ['node-6'], starting: [] },
    ...{ before: ['node-1', 'node-2'], members: [members[0], members[2]] },
  };
  const state = { epoch: 2, replicas: 2, members, applicants: [], change };
  const { output } = await run({ 'KVD.CLUSTER STATUS': bulk(JSON.stringify(state)) }, 'cluster', 'status');
  expect(output.at(-2)).toBe(
    '  start node-6 again; if it is gone for good: kvctl cluster abort, so that node-2 can stay, then kvctl cluster lost node-6',
  );
});

test('cluster plan says how long it takes, and what would be less safe than it should be', async () => {
  const member = { id: 'node-1', now: 16_384, planned: 16_384, gains: 0, gives: 0 };
  const newcomer = { id: 'node-2', now: 0, planned: 16_384, gains: 16_384, gives: 0 };
  const plan = { copies: 16_384, keys: 5, bytes: 9000 * 2 ** 20, members: [member, newcomer], replicas: 2 };
  const linesOf = async (more: object) =>
    (await run({ 'KVD.CLUSTER PLAN': bulk(JSON.stringify({ ...plan, ...more })) }, 'cluster', 'plan')).output.slice(
      4,
      -1,
    );
  expect(await linesOf({})).toEqual(['that takes about 15 minutes, if each node fetches 10 MiB a second']);
  expect(await linesOf({ mibPerSecond: 1, replicas: 3, slotsSharingZone: 8192 })).toEqual([
    'that takes about 3 hours, if each node fetches 1 MiB a second',
    'each key would have 2 copies and not 3: there are too few members for more',
    '50.0 % of the slots would have two copies in one zone, which can fail together',
  ]);
});

test('cluster watch tells how much moves in a second, and the time that is left', () => {
  const change = { state: 'moving', members: [], mibPerSecond: 0, waitsFor: [] } as const;
  expect(progressLine({ moved: 0, all: 4000, elapsedMs: 0, change })).toBe(`${'░'.repeat(30)} 0 %`);
  expect(progressLine({ moved: 1000, all: 4000, elapsedMs: 2000, change })).toContain(
    ' 25 %, 500 slots/s, about 6 s left',
  );
  const transfer = { bytes: 300 * 2 ** 20, bytesPerSecond: 150 * 2 ** 20, slotsPerSecond: 500 };
  expect(progressLine({ moved: 0, all: 4000, elapsedMs: 2000, change, transfer })).toContain('about 8 s left');
  expect(progressLine({ moved: 1000, all: 4000, elapsedMs: 2000, change, transfer })).toMatch(
    / 25 %, 300(\.0)? MiB moved at 150(\.0)? MiB\/s, 500 slots/,
  );
});

test('status tells of a change of the members, which is nothing wrong', async () => {
  const change = { state: 'moving', left: 10_922, members: [], waitsFor: [] };
  const answers = { ...statusAnswers([alive]), 'KVD.STATS': bulk('{}') };
  const { exitCode, output } = await run(
    { ...answers, 'KVD.CLUSTER STATUS': bulk(JSON.stringify({ change })) },
    'status',
  );
  expect([exitCode, output.slice(-2)]).toEqual([
    0,
    [
      'all is well',
      'a membership change is under way: 10922 copies of slots are still to move; next: kvctl cluster status',
    ],
  ]);
});

test('status fails while a node is being rebuilt, or has not said how it is', async () => {
  const filling = { ...alive, health: 'FILLING', filling: { percent: 34, secondsLeft: null } };
  for (const [member, problem] of [
    [filling, 'node-1 is being rebuilt, 34 %; do not stop another node'],
    [{ ...alive, health: 'UNKNOWN' }, 'node-1 has not reported its health yet; do not stop another node'],
  ] as const) {
    const answers = { ...statusAnswers([member, { ...alive, id: 'node-2' }]), 'KVD.STATS': bulk('{}') };
    const { exitCode, output } = await run(answers, 'status', '--json');
    expect(exitCode).toBe(1);
    expect(JSON.parse(output[0] ?? '')).toMatchObject({ ok: false, problems: [problem] });
  }
});

test('with --json every error is one line of JSON on stderr, with code and exit code', async () => {
  const cases: readonly [code: string, exitCode: number, ...args: string[]][] = [
    ['CLI_COMMAND_FAILED', 1, 'put', 'k', 'v', '--json'],
    ['CLI_BAD_USAGE', 2, 'get', '--json'],
    ['CLI_BAD_USAGE', 2, 'gte', 'k', '--json'],
    ['CLI_BAD_CONFIG', 2, '--json', 'get', 'k', '--timeout', 'x'],
  ];
  for (const [code, exitCode, ...args] of cases) {
    const { output, errors, exitCode: actual } = await run({ 'SET k v': '-ERR no\r\n' }, ...args);
    expect([actual, output, errors.length]).toEqual([exitCode, [], 1]);
    expect(JSON.parse(errors[0] ?? '')).toEqual({ error: { code, exitCode, message: expect.any(String) } });
  }
});

test('a key that is called --json is no flag', async () => {
  const { errors } = await run({ 'GET --json': '-ERR no\r\n' }, 'get', '--', '--json');
  expect(errors).toEqual(['kvctl: ERR no']);
});

test('wrong usage says what is wrong and where the help is, in one line', async () => {
  const terminal = new FakeTerminal();
  await runProgram(createKvctlProgram(terminal), ['gett', 'k'], terminal);
  await runProgram(createKvctlProgram(terminal), ['get'], terminal);
  await runProgram(createKvctlProgram(terminal), ['-p', '7380', 'get'], terminal);
  await runProgram(createKvctlProgram(terminal), ['cluser', 'status'], terminal);
  await runProgram(createKvctlProgram(terminal), ['bench', 'get', '--nosuch'], terminal);
  expect(terminal.errors).toEqual([
    `kvctl: unknown command 'gett' (Did you mean get?); "kvctl --help" shows the usage`,
    `kvctl: missing required argument 'keys'; "kvctl get --help" shows the usage`,
    `kvctl: missing required argument 'keys'; "kvctl get --help" shows the usage`,
    `kvctl: unknown command 'cluser' (Did you mean cluster?); "kvctl --help" shows the usage`,
    `kvctl: unknown option '--nosuch'; "kvctl bench --help" shows the usage`,
  ]);
});

test('help is a command too', async () => {
  const terminal = new FakeTerminal();
  expect(await runProgram(createKvctlProgram(terminal), ['help', 'get'], terminal)).toBe(0);
  expect(terminal.output[0]).toContain('Usage: kvctl get');
});

test('a connection that the other side closes is told as that', async () => {
  const server = createServer((socket) => void socket.on('error', () => {}).destroy());
  await new Promise<void>((resolve) => void server.listen(0, '127.0.0.1', resolve));
  stops.push(() => new Promise((resolve) => void server.close(() => resolve())));
  const terminal = new FakeTerminal();
  const { port } = server.address() as AddressInfo;
  expect(await runProgram(createKvctlProgram(terminal), ['-p', `${port}`, 'get', 'k'], terminal)).toBe(4);
  expect(terminal.errors[0]).toContain('the connection was closed by the other side; did the node stop');
});

test('an answer of another shape is refused, not printed', async () => {
  for (const answer of [bulk('{'), bulk('{"id":1}'), bulk('[{"id":1}]'), ':1\r\n']) {
    const { exitCode, errors } = await run({ 'KVD.MEMBERS': answer }, 'members');
    expect([exitCode, errors[0]?.startsWith('kvctl: the answer is not from kvd')]).toEqual([1, true]);
  }
});

test('a node that is not there, or does not answer, exits with 4 and says what to do', async () => {
  const terminal = new FakeTerminal();
  expect(await runProgram(createKvctlProgram(terminal), ['-p', '1', 'get', 'k'], terminal)).toBe(4);
  expect(terminal.errors[0]).toContain('127.0.0.1:1: ');
  expect(terminal.errors[0]).toContain('is kvd running there? --host and --port name another node');
  const { exitCode, errors } = await run({ 'GET k': 'SILENCE' }, '--timeout', '100ms', 'get', 'k');
  expect([exitCode, errors[0]?.includes('no answer within 100 ms')]).toEqual([4, true]);
});

test('a limit that ends while the client still connects leaves no connection open, which would keep kvctl from ending', async () => {
  for (let i = 0; i < 10; i++) {
    const { exitCode } = await run({ 'GET k': 'SILENCE' }, '-h', 'localhost', '--timeout', '1ms', 'get', 'k');
    expect(exitCode).toBe(4);
  }
});

test('wrong usage is refused with exit code 2 before any connection', async () => {
  for (const args of [
    ['get'],
    ['gte', 'k'],
    ['get', 'k', '--lokal'],
    ['put', 'k', 'v', 'more'],
    ['-p', '0', 'get', 'k'],
  ]) {
    const terminal = new FakeTerminal();
    expect(await runProgram(createKvctlProgram(terminal), args, terminal)).toBe(2);
    expect(terminal.errors[0]).toMatch(/^kvctl: /);
  }
});

test('kvctl does not load the Redis client, which would take longer than the command that was typed', () => {
  const program = new URL('../../src/kvctl/program.ts', import.meta.url).href;
  // In a process of its own: what other tests have loaded does not count.
  const script = `import { createRequire } from 'node:module';
    await import('${program}');
    console.log(JSON.stringify(Object.keys(createRequire('${program}').cache)));`;
  const flags = ['--conditions=source', '--input-type=module', '--eval', script];
  const loaded = JSON.parse(execFileSync(process.execPath, flags, { encoding: 'utf8' })) as readonly string[];
  expect(loaded.filter((path) => path.includes('@redis/client/'))).toEqual([]);
});

test('get prints what a collection holds, a line for each part', async () => {
  const wrong = '-WRONGTYPE Operation against a key holding the wrong kind of value\r\n';
  const hash = { 'GET k': wrong, 'TYPE k': '+hash\r\n', 'HGETALL k': '%1\r\n$1\r\na\r\n$2\r\n10\r\n' };
  expect(await run(hash, 'get', 'k')).toMatchObject({ exitCode: 0, output: ['a  10'] });
  expect(await run(hash, 'get', 'k', '--json')).toMatchObject({
    output: ['{"key":"k","found":true,"type":"hash","value":[["a","10"]]}'],
  });
  const list = { 'GET k': wrong, 'TYPE k': '+list\r\n', 'LRANGE k 0 -1': '*2\r\n$1\r\na\r\n$1\r\nb\r\n' };
  expect(await run(list, 'get', 'k')).toMatchObject({ exitCode: 0, output: ['a', 'b'] });
  const sorted = {
    'GET k': wrong,
    'TYPE k': '+zset\r\n',
    'ZRANGE k 0 -1 WITHSCORES': '*1\r\n*2\r\n$1\r\na\r\n,1.5\r\n',
  };
  expect(await run(sorted, 'get', 'k')).toMatchObject({ exitCode: 0, output: ['a  1.5'] });
  expect(await run(sorted, 'get', 'k', '--raw')).toMatchObject({ exitCode: 1, output: [] });
});

test('get prints the entries of a stream, and does not call it absent', async () => {
  const entries = resp3([['1-1', ['a', 'b', 'c', 'd']]]);
  const stream = { 'GET k': '-WRONGTYPE\r\n', 'TYPE k': '+stream\r\n', 'XRANGE k - +': entries };
  expect(await run(stream, 'get', 'k')).toMatchObject({ exitCode: 0, output: ['1-1  a  b  c  d'] });
  expect(await run({ ...stream, 'XRANGE k - +': '*0\r\n' }, 'get', 'k', '--json')).toMatchObject({
    output: ['{"key":"k","found":true,"type":"stream","value":[]}'],
  });
});

test('the progress of shards has a bar, and a time once one has moved', () => {
  expect(shardsLine({ moved: 0, all: 12, elapsedMs: 500 })).toMatch(/^░{30} 0 %, 12 shards are still to move$/);
  expect(shardsLine({ moved: 4, all: 12, elapsedMs: 5000 })).toMatch(/^█{10}░{20} 33 %, 8 shards .*, about 10 s left$/);
});
