/**
 * Clients in PHP and Perl move to another node when theirs is killed, or cut off from its peers. They follow no events and
 * have no timeout for commands. The failing node is the first of their sentinels.
 */
import { connect, createServer, type Server } from 'node:net';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { SENTINEL_OFFSET } from '../support/free-ports.ts';
import { nameOf, NODE_HOST, ProxiedCluster } from '../support/proxied-cluster.ts';
import { RawClient } from '../support/raw-resp.ts';
import { isInstalled, Programs } from './application.ts';

const CLIENTS = [
  {
    command: ['php', 'predis_sentinel.php'],
    needs: { debian: 'php-predis', probe: ['php', '-r', "require 'Predis/autoload.php';"] },
  },
  { command: ['perl', 'perl_sentinel.pl'], needs: { debian: 'libredis-perl', probe: ['perl', '-MRedis', '-e1'] } },
];
const NAMES = ['mymaster', 'jobs'];
let cluster: ProxiedCluster;
let forwarders: Server[] = [];

/** The nodes name themselves localhost, where only their peer ports have a proxy. */
function forward(port) {
  const server = createServer((near) => {
    const far = connect(port, NODE_HOST);
    for (const [from, to] of [
      [near, far],
      [far, near],
    ])
      from
        .on('error', () => {})
        .on('close', () => to.destroy())
        .pipe(to);
  });
  return server.listen(port, '127.0.0.1');
}

const untilWell = () => expect.poll(async () => (await cluster.kvctl(1, 'status')).code, { timeout: 120_000 }).toBe(0);

beforeAll(async () => {
  cluster = await ProxiedCluster.start(3, [], ['--consistent-databases', '1', '--sentinel-names', 'mymaster=0,jobs=1']);
  forwarders = cluster.numbers.flatMap((node) =>
    [0, SENTINEL_OFFSET].map((offset) => forward(cluster.portOf(node) + offset)),
  );
});
afterAll(async () => {
  await cluster?.stop();
  for (const server of forwarders) server.close();
});

async function masterOf(name) {
  const client = await RawClient.connect(cluster.portOf(1) + SENTINEL_OFFSET, 2);
  const address = String(await client.pipeline([['SENTINEL', 'GET-MASTER-ADDR-BY-NAME', name]]));
  client.close();
  return cluster.numbers.find((node) => address.endsWith(`\n${cluster.portOf(node)}\r\n`));
}

const FAULTS = {
  killed: async (node) => {
    onTestFinished(() => cluster.startNode(node), 120_000);
    await cluster.kill(node);
  },
  'cut off': (node, others) => {
    onTestFinished(() => cluster.proxy.heal());
    cluster.proxy.between([nameOf(node)], others.map(nameOf), { kind: 'drop' });
  },
};

test.for(NAMES.flatMap((name) => Object.keys(FAULTS).map((fault) => [name, fault])))(
  'Predis and Redis.pm go on when the master of %s is %s',
  async ([name, fault], { skip }) => {
    for (const client of CLIENTS) if (!isInstalled(client)) skip(`install Debian's ${client.needs.debian}`);
    await untilWell();
    const node = await masterOf(name);
    const others = cluster.numbers.filter((each) => each !== node);
    const sentinels = [node, ...others].map((each) => `${NODE_HOST}:${cluster.portOf(each) + SENTINEL_OFFSET}`).join();
    await using stack = new AsyncDisposableStack();
    const running = CLIENTS.map(() => stack.use(new Programs()));
    const wrote = (each) => `wrote through ${cluster.portOf(each)}\n`;
    const start = ({ command }, i) =>
      running[i].start([...command, name, `${NAMES.indexOf(name)}`], sentinels, wrote(node));
    await Promise.all(CLIENTS.map(start));
    await FAULTS[fault](node, others);
    for (const programs of running)
      await programs.until('it writes through another node', () =>
        others.some((each) => programs.output.includes(wrote(each))),
      );
  },
);
