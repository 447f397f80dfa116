/** The time from sending a write until a blocked reader has its change, while database 0 is at half of its peak load. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { Load } from '../../faults/overload/load.ts';

const CONNECTIONS = 48;
const PEAK_MS = 4000;
const WARM_UP_MS = 3000;
const MEASURED_MS = 15_000;
const PAUSE_MS = 5;

type Changes = [position: string, entries: [string, number, number, string[][]][]];

const p99 = (timesMs: readonly number[]): number =>
  Float64Array.from(timesMs).sort()[Math.floor(0.99 * timesMs.length)] as number;

/** Takes the first of three ports. The writer and the reader use different nodes. */
export async function readerDelay(port: number): Promise<Record<'writeMs' | 'readerMs', number>> {
  const load = new Load(1);
  await load.connect([port, port + 1, port + 2], CONNECTIONS);
  const peak = await load.saturate(4 * CONNECTIONS, PEAK_MS);
  await load.drain();
  const offered = load.offer(peak / 2, WARM_UP_MS + MEASURED_MS);
  const [writer, reader] = [new Redis({ port }), new Redis({ port: port + 1 })];
  let [position] = (await reader.call('KVD.CHANGES', '$', 'COUNT', 0)) as Changes;
  const [writesMs, delaysMs] = [[] as number[], [] as number[]];
  const beginMs = performance.now() + WARM_UP_MS;
  const endMs = beginMs + MEASURED_MS;
  const write = async (): Promise<void> => {
    for (let n = 0; performance.now() < endMs; await sleep(PAUSE_MS)) {
      const sentMs = performance.now();
      await writer.set(`probe:${n++}`, sentMs);
      if (sentMs >= beginMs) writesMs.push(performance.now() - sentMs);
    }
    await writer.set('probe:last', 0);
  };
  const read = async (): Promise<void> => {
    for (;;) {
      const reply = (await reader.call('KVD.CHANGES', position, 'BLOCK', 0, 'MATCH', 'probe:*')) as Changes;
      position = reply[0];
      for (const [, , key, sentMs] of reply[1].flatMap((entry) => entry[3])) {
        if (key === 'probe:last') return;
        if (Number(sentMs) >= beginMs) delaysMs.push(performance.now() - Number(sentMs));
      }
    }
  };
  await Promise.all([offered, write(), read()]);
  load.close();
  for (const client of [writer, reader]) client.disconnect();
  return { writeMs: p99(writesMs), readerMs: p99(delaysMs) };
}
