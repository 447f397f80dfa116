import { createServer } from 'node:net';

export const SENTINEL_OFFSET = 19_000;
const OFFSETS = [0, 10_000, SENTINEL_OFFSET, 20_000];
/** With all offsets below 32768, from where on Linux gives ports to outgoing connections: none takes one before it is used. */
const FIRST_PORT = 10_000;
/** `fetch` refuses it. */
const BAD_PORT = 10_080;
const BLOCK_PORTS = 8;
/** Workers of vitest with blocks of their own, and how many each has. */
const WORKERS = 8;
const BLOCKS = 42;

const worker = Number(process.env['VITEST_POOL_ID'] ?? 0) % WORKERS;
let block = process.pid;

/** A port from which `count` are free, each with those 10000, 19000 and 20000 above. Each call answers with another one. */
export async function freeBasePort(count: number): Promise<number> {
  for (let tries = 0; tries < BLOCKS; tries++) {
    const base = FIRST_PORT + BLOCK_PORTS * (WORKERS * (block++ % BLOCKS) + worker);
    const ports = Array.from({ length: count }, (_, index) => OFFSETS.map((offset) => base + index + offset)).flat();
    const free = await Promise.all(ports.map(isFree));
    if (base !== BAD_PORT && free.every(Boolean)) return base;
  }
  throw new Error('no free ports');
}

export function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer().on('error', () => resolve(false));
    server.listen({ port, host: '127.0.0.1', exclusive: true }, () => server.close(() => resolve(true)));
  });
}
