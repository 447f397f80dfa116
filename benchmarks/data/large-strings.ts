/** `npm run bench -- large-strings`: one client changes strings of 1 KB and 8 MB in turn, in a consistent database. */
import { randomBytes, randomInt } from 'node:crypto';
import type { Redis } from 'ioredis';
import { describeMachine, machineLine } from '../shared/machine.ts';
import { MeasuredCluster } from '../shared/measured-cluster/cluster.ts';
import { removeDataAtExit, withDirectory } from '../shared/places.ts';
import { table } from '../shared/report.ts';
import { median } from '../shared/results.ts';
import { freePort } from '../shared/server-subjects.ts';
import { exitOnHelp } from '../shared/help.ts';

exitOnHelp(`npm run bench -- large-strings
Compares small changes of a 1 KB and an 8 MB string in a consistent database. It has no flags.`);

const ROUNDS = 5;
const REQUESTS = 700;
const [SMALL_BYTES, LARGE_BYTES] = [1000, 8_000_000];

type Request = (client: Redis, bytes: number) => Promise<unknown>;

const COMMANDS: Readonly<Record<string, Request>> = {
  SETBIT: (client, bytes) => client.setbit('string', randomInt(8 * bytes), randomInt(2)),
  // Two bytes, so that the small string stays small.
  APPEND: (client) => client.append('string', 'ab'),
  GETBIT: (client, bytes) => client.getbit('string', randomInt(8 * bytes)),
};

async function msPerRequest(client: Redis, request: Request, bytes: number): Promise<number> {
  await client.set('string', randomBytes(bytes));
  const startMs = performance.now();
  for (let i = 0; i < REQUESTS; i++) await request(client, bytes);
  return (performance.now() - startMs) / REQUESTS;
}

async function measure(client: Redis, request: Request): Promise<readonly string[]> {
  const rounds: number[][] = [];
  for (let round = 0; round <= ROUNDS; round++) {
    const small = await msPerRequest(client, request, SMALL_BYTES);
    const large = await msPerRequest(client, request, LARGE_BYTES);
    // The first round warms up.
    if (round > 0) rounds.push([small, large, large / small]);
  }
  return [0, 1, 2].map((column) => median(rounds.map((round) => round[column] as number)).toFixed(2));
}

removeDataAtExit();
console.log(`${machineLine(describeMachine())}\n`);
await withDirectory(async (directory) => {
  const cluster = new MeasuredCluster({ directory, port: await freePort(3), isProfiled: false });
  await cluster.start();
  const client = cluster.client();
  try {
    await client.call('KVD.DATABASE', 'SET', '1', 'consistent');
    await client.select(1);
    const rows: string[][] = [];
    for (const [name, request] of Object.entries(COMMANDS)) rows.push([name, ...(await measure(client, request))]);
    console.log(table(['ms a request', '1 KB', '8 MB', 'ratio'], rows));
  } finally {
    client.disconnect();
    await cluster.stop();
  }
});
