/**
 * `npm run bench -- tls`: the cost of TLS. Two clusters of three nodes run, one with TLS for
 * clients and peers, and redis-benchmark loads them in turns.
 */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { withCluster } from '../shared/dev-cluster.ts';
import { describeMachine, machineLine } from '../shared/machine.ts';
import { rootDirectory, withDirectory } from '../shared/places.ts';
import { table } from '../shared/report.ts';
import { median } from '../shared/results.ts';
import { exitOnHelp } from '../shared/help.ts';

exitOnHelp(`npm run bench -- tls
Loads two clusters in turns, one with TLS. It needs redis-benchmark and the ports from 7479 on, and has no flags.`);

const [PLAIN_PORT, TLS_PORT] = [7479, 7489];
/** One more round comes first, to warm up. */
const ROUNDS = 5;
const LOADS: readonly (readonly [name: string, flags: string])[] = [
  ['SET', '-t set -n 10000'],
  ['GET', '-t get -n 20000'],
  ['SET, 16 in a pipeline', '-t set -P 16 -n 30000'],
  ['GET, 16 in a pipeline', '-t get -P 16 -n 80000'],
  ['PING on a new connection', '-t ping_mbulk -k 0 -n 1000'],
];

function requestsPerSecond(flags: string, target: readonly string[]): number {
  const args = [...`--csv -c 50 -d 100 -r 10000 ${flags}`.split(' '), ...target];
  const output = execFileSync('redis-benchmark', args, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] });
  return Number(output.trim().split('\n').at(-1)?.split(',')[1]?.replaceAll('"', ''));
}

function compare(authority: string): void {
  const rows = LOADS.map(([name, flags]) => {
    const round = (): readonly [number, number] => [
      requestsPerSecond(flags, ['-p', `${PLAIN_PORT}`]),
      requestsPerSecond(flags, ['-p', `${TLS_PORT}`, '--tls', '--cacert', authority]),
    ];
    const rounds = Array.from({ length: ROUNDS + 1 }, round).slice(1);
    const rates = [median(rounds.map(([plain]) => plain)), median(rounds.map(([, secure]) => secure))];
    return [
      name,
      ...rates.map((rate) => rate.toFixed(0)),
      median(rounds.map(([plain, secure]) => secure / plain)).toFixed(2),
    ];
  });
  console.log(table(['requests per second', 'plain', 'TLS', 'TLS ÷ plain'], rows));
}

console.log(machineLine(describeMachine()));
await withDirectory(async (directory) => {
  execFileSync(process.execPath, [join(rootDirectory, 'packages/cli/dist/bin/kvd.js'), 'certs', directory]);
  const files = { cert: 'localhost.crt', key: 'localhost.key', ca: 'ca.crt' };
  const flags = Object.entries(files).flatMap(([kind, name]) => [`--tls-${kind}-file`, join(directory, name)]);
  await withCluster(PLAIN_PORT, [], () => withCluster(TLS_PORT, flags, async () => compare(join(directory, files.ca))));
});
