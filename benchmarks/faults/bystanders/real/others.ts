/**
 * The process of the other clients. Its arguments are a port and the requests per second. It answers each message with
 * the latencies since the last one, which count from the time that a request was due. A failed request gives its error.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Bystanders } from '../client.ts';
import { dialPort } from './real-site.ts';

const [port, rate] = process.argv.slice(2).map(Number) as [number, number];
const bystanders = new Bystanders(dialPort(port), 300);
const requests: Promise<number | string>[] = [];
process.on('disconnect', () => process.exit());
process.on('message', () => void Promise.all(requests.splice(0)).then((all) => process.send?.(all)));
for (let nextMs = performance.now(); process.connected; nextMs += 1000 / rate) {
  const dueMs = nextMs;
  while (performance.now() < dueMs) await sleep(1);
  requests.push(bystanders.request().then(() => performance.now() - dueMs, String));
}
