// One sample of `npm run bench -- embedded`. It is plain JavaScript, because stripping types would count as memory.
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';

const [subject, port, checkout] = process.argv.slice(2);
const dataDirectory = mkdtempSync(join(tmpdir(), 'kvd-bench-'));
process.on('exit', () => rmSync(dataDirectory, { recursive: true, force: true }));

/** @type {Record<string, () => Promise<{ port: number, reset?: () => Promise<void> }>>} */
const STARTS = {
  embedded: async () => (await import('@kvd/embedded')).open({ password: false }),
  node: async () => {
    const { startNode } = await import(pathToFileURL(join(checkout, 'packages/node/dist/index.js')).href);
    const initialMembers = `a=127.0.0.1:${port}`;
    await startNode({
      id: 'a',
      port: Number(port),
      dataDirectory,
      initialMembers,
      consistentDatabases: '0',
      adminPort: 0,
    });
    return { port: Number(port) };
  },
  redis: () => sleep(500, { port: Number(port) }),
};

/** @param {() => Promise<unknown>} work @returns {Promise<number>} */
async function timed(work) {
  const beganMs = performance.now();
  await work();
  return performance.now() - beganMs;
}

/** @param {number} key @returns {Promise<void>} */
async function set(key) {
  socket.write(`*3\r\n$3\r\nSET\r\n$8\r\nkey:${String(key).padStart(4, '0')}\r\n$5\r\nvalue\r\n`);
  const [reply] = await once(socket, 'data');
  if (`${reply}` !== '+OK\r\n') throw new Error(`SET has failed: ${reply}`);
}

const bareBytes = process.memoryUsage.rss();
let server;
let socket;
const startMs = await timed(async () => {
  server = await STARTS[subject]();
  socket = connect({ host: '127.0.0.1', port: server.port, noDelay: true });
  await set(0);
});
const mebibytes = (process.memoryUsage.rss() - bareBytes) / 2 ** 20;
const writesMs = await timed(async () => {
  for (let key = 1; key <= 1000; key++) await set(key);
});
const resetMs = await timed(async () => server.reset?.());
console.log(JSON.stringify({ startMs, mebibytes, writesMs, resetMs }));
process.exit(0);
