/** Writes redis-replies.json: starts a redis-server of its own, which must be 7.0. */
import { writeFileSync } from 'node:fs';
import { RawClient } from '../../../../test/integration/support/raw-resp.ts';
import { RedisServer, redisServerVersion } from '../../../../test/integration/support/redis-server.ts';
import { REDIS_ROWS, REDIS_SCENARIOS, REDIS_SHAPES, shapeOf, withoutProse, wordsOf } from './redis-scenarios.ts';

const version = redisServerVersion()?.match(/v=(7\.0\.\d+)/)?.[1];
if (version === undefined) throw new Error('redis-server 7.0 is not installed');

/** Each scenario and protocol gets a new server, because replies depend on settings, counts and names. */
async function replies(lines: readonly string[], protocol: 2 | 3): Promise<readonly string[]> {
  const server = await RedisServer.start();
  const client = await RawClient.connect(server.port, protocol);
  const got = await client.pipeline(lines.map(wordsOf));
  client.close();
  await server.stop();
  return got.map((reply) => reply.toString('latin1'));
}

async function record(lines: readonly string[]): Promise<[string, string, string][]> {
  const [two, three] = [await replies(lines, 2), await replies(lines, 3)];
  return lines.map((line, i) => [line, two[i] as string, three[i] as string]);
}

const scenarios: Record<string, unknown> = {};
for (const [name, lines] of Object.entries(REDIS_SCENARIOS)) scenarios[name] = await record(lines);
const shapes = (await record(REDIS_SHAPES)).map(([line, ...replies]) => [line, ...replies.map(shapeOf)]);
const described = await record(REDIS_ROWS.flatMap((name) => [`COMMAND INFO ${name}`, `COMMAND DOCS ${name}`]));
const rows = described.map(([line, ...replies]) => [line, ...replies.map(withoutProse)]);

// A line for each command, so that a change can be read.
const text = JSON.stringify({ version, scenarios, shapes, rows }, null, 1).replace(
  /\[\n\s+("(?:[^"\\]|\\.)*"),\n\s+("(?:[^"\\]|\\.)*"),\n\s+("(?:[^"\\]|\\.)*")\n\s+\]/g,
  '[$1, $2, $3]',
);
writeFileSync(new URL('./redis-replies.json', import.meta.url), `${text}\n`);
