/** Random commands of Redis 8 get the replies of a real server: JSON from Kvrocks, and the others from Redis 8.4 or later. */
import { spawn } from 'node:child_process';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { RandomStream } from '../simulation/world/random.ts';
import { freeBasePort } from './support/free-ports.ts';
import { SERVER_PROGRAMS, scratchDirectory, startRedis } from './support/migration.ts';
import { RawClient } from './support/raw-resp.ts';
import { redisServerVersion } from './support/redis-server.ts';
import { startSingleNode } from './support/single-node.ts';

const REDIS_8 = SERVER_PROGRAMS.find(({ program }) =>
  /^Redis server v=8\.(?:[4-9]|\d\d)/.test(redisServerVersion(program) ?? ''),
)?.program;
const WORDS = {
  KEY: '{k}a|{k}b|{k}c',
  VALUE: 'hello|hello|x|Z7q',
  HASH: '9555e8555c62dcfd|9555E8555C62DCFD|0000000000000000',
  POLICY: 'KEEPREF|DELREF|ACKED|ACKED',
  ID: '1-1|1-2|1-3|1-4|1-5|1-6|1-8',
  PATH: '$.n|$.s|$.t|$.list|$.list|$.list[0]|$.list[-1]|$.o|$.o.n|$.none|$.o.list',
  // Kvrocks changes several matches in reverse, so only reads get these.
  PATHS: 'PATH|PATH|$.list[0:2]|$.o.*|$.*|$..n|$.rows[?(@.n>1)].n',
  JSON: '1|2|"a"|true|[1,2]|{"n":3}',
};
const PLAIN = `SET KEY VALUE; SET KEY VALUE IFEQ|IFNE VALUE GET|KEEPTTL; SET KEY VALUE IFDEQ|IFDNE HASH; DIGEST|GET|EXPIRETIME|DELEX KEY
  DELEX KEY|s IFEQ|IFNE|IFDEQ|IF VALUE; DELEX KEY IFDEQ|IFDNE HASH; MSETEX 2|2|2|0|3 {k}a VALUE {k}b VALUE NX|XX|KEEPTTL|GET
  MSETEX 1 KEY VALUE EXAT 0|40000000000; BITOP DIFF|DIFF1|ANDOR|ONE|AND|OR|XOR KEY KEY KEY KEY; BITOP DIFF|ONE|NOT KEY KEY; MGET {k}a {k}b {k}c
  XADD s 1-* f v; XADD s 1-* f v; XADD s POLICY MAXLEN 2|4 1-* f v; XTRIM s MINID ID POLICY; XTRIM s POLICY MAXLEN 0|3
  XGROUP CREATE s g|h 0 MKSTREAM; XREADGROUP GROUP g|h c COUNT 1|4 STREAMS s >; XACK s g|h ID ID; XDELEX s POLICY IDS 2|2|2|1|3 ID ID
  XACKDEL s g|h POLICY IDS 2 ID ID; XRANGE s - +; XPENDING s g|h`;
/**
 * Kvrocks sorts the members of an object, and differs from Redis for legacy paths and for missing keys and members.
 * Its JSON.ARRINDEX can crash, so that command gets an array that is never empty.
 */
const DOCUMENT = '{"list":[1,"a",[2],2],"n":1,"o":{"list":[1],"n":2},"rows":[{"n":1},{"n":2}],"s":"x","t":true}';
const JSON_COMMANDS = `JSON.GET|JSON.TYPE|JSON.STRLEN|JSON.ARRLEN|JSON.OBJLEN|JSON.OBJKEYS|JSON.MGET k PATHS; JSON.GET k; JSON.ARRINDEX k $.rows JSON
  JSON.SET k $.n|$.s|$.t JSON; JSON.ARRAPPEND k PATH JSON; JSON.ARRINSERT k $.rows 0|-1 JSON; JSON.ARRPOP k PATH 0|-1|9
  JSON.NUMINCRBY|JSON.NUMMULTBY k PATH 2|-3; JSON.STRAPPEND k PATH "y"; JSON.TOGGLE k PATH; JSON.ARRTRIM k $.list 0|1 1|-1
  JSON.DEL k $.o.n|$.list[0]|$.none; JSON.CLEAR k $.list|$.n|$.s; JSON.MERGE k $.o {"n":null}|{"n":5}`;

let node: Awaited<ReturnType<typeof startSingleNode>>;
beforeAll(async () => void (node = await startSingleNode({ consistentDatabases: '1' })));
afterAll(() => node.stop());

describe.each([0, 1])('database %i', (database) => {
  async function compare(port, templates, setup, length) {
    const [own, peer] = [await RawClient.connect(node.port, 2), await RawClient.connect(port, 2)];
    await own.pipeline([['SELECT', `${database}`]]);
    const [random, lines] = [new RandomStream(1, 0, database), templates.split(/\s*[;\n]\s*/)];
    const choose = (word) =>
      word in WORDS || word.includes('|') ? choose(random.pick((WORDS[word] ?? word).split('|'))) : word;
    for (let round = 0; round < 60; round++) {
      const commands = [...setup, ...Array.from({ length }, () => random.pick(lines))].map((line) =>
        line.split(' ').map(choose),
      );
      const replies = async (client) =>
        (await client.pipeline(commands)).map(
          (reply, i) => `${commands[i].join(' ')}: ${reply.toString('latin1').replaceAll('\r\n', ' ')}`,
        );
      expect(await replies(own)).toEqual(await replies(peer));
    }
    for (const client of [own, peer]) client.close();
  }

  test.runIf(REDIS_8)('strings, bitmaps and streams', async () => {
    await compare(
      (await startRedis([], REDIS_8)).port,
      PLAIN,
      ['DEL s {k}a {k}b {k}c', ...Array(4).fill('XADD s 1-* f v')],
      100,
    );
  });

  test.runIf(redisServerVersion('kvrocks'))('JSON', async () => {
    const port = await freeBasePort(1);
    const kvrocks = spawn('kvrocks', ['--port', `${port}`, '--bind', '127.0.0.1', '--dir', scratchDirectory()], {
      stdio: 'ignore',
    });
    onTestFinished(() => void kvrocks.kill('SIGKILL'));
    await expect.poll(() => RawClient.connect(port, 2).then((client) => client.close())).toBeUndefined();
    await compare(port, JSON_COMMANDS, [`JSON.SET k $ ${DOCUMENT}`], 30);
  });
});
