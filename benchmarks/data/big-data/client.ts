/**
 * A load generator with one request in flight on each connection. redis-benchmark cannot be used: it repeats one value,
 * which compresses, and it neither writes each key once nor draws keys as YCSB does.
 */
import { createHash } from 'node:crypto';
import { connect } from 'node:net';
import { HOST } from '../../shared/load.ts';

export interface Request {
  readonly key: number;
  readonly isWrite: boolean;
}

/** Returns the next request, or `undefined` at the end. */
export type Workload = () => Request | undefined;

export interface ClientOptions {
  readonly ports: readonly number[];
  readonly clients: number;
  readonly valueBytes: number;
}

export const VALUE_BYTES_MAX = 2 ** 20;
/** Values are slices of this, so they do not compress and each reply can be checked. */
const NOISE = createHash('shake128', { outputLength: 16 * VALUE_BYTES_MAX }).digest();
const OK = Buffer.from('+OK\r\n');
const LINE_END = Buffer.from('\r\n');

/** Resolves to the number of requests. Rejects on the first wrong reply. */
export async function drive({ ports, clients, valueBytes }: ClientOptions, workload: Workload): Promise<number> {
  const counts = await Promise.all(
    Array.from({ length: clients }, (_, i) => driveConnection(ports[i % ports.length] as number, valueBytes, workload)),
  );
  return counts.reduce((sum, count) => sum + count, 0);
}

function driveConnection(port: number, valueBytes: number, workload: Workload): Promise<number> {
  return new Promise((resolve, reject) => {
    let count = 0;
    let expected: Buffer = OK;
    const send = (): void => {
      const request = workload();
      if (request === undefined) {
        socket.destroy();
        return resolve(count);
      }
      count++;
      const { command, reply } = encode(request, valueBytes);
      expected = reply;
      socket.write(command);
    };
    const buffer = Buffer.allocUnsafe(64 * 1024);
    const callback = (length: number): boolean => {
      if (!buffer.subarray(0, length).equals(expected.subarray(0, length)))
        socket.destroy(new Error(`wrong reply: ${buffer.toString('latin1', 0, Math.min(length, 200))}`));
      else if (length < expected.length) expected = expected.subarray(length);
      else send();
      return true;
    };
    const socket = connect({ host: HOST, port, noDelay: true, onread: { buffer, callback } }, send);
    socket.on('error', reject).on('close', () => reject(new Error('the server closed the connection')));
  });
}

function encode({ key, isWrite }: Request, valueBytes: number): { command: Buffer | string; reply: Buffer } {
  // An odd factor permutes the 32-bit numbers, so keys are distinct and arrive out of order.
  const hash = Math.imul(key, 0x9e3779b1) >>> 0;
  const name = `$14\r\nuser${String(hash).padStart(10, '0')}\r\n`;
  const start = (key * valueBytes) % (NOISE.length - valueBytes);
  const withValue = (head: string): Buffer =>
    Buffer.concat([Buffer.from(`${head}$${valueBytes}\r\n`), NOISE.subarray(start, start + valueBytes), LINE_END]);
  if (isWrite) return { command: withValue(`*3\r\n$3\r\nSET\r\n${name}`), reply: OK };
  return { command: `*2\r\n$3\r\nGET\r\n${name}`, reply: withValue('') };
}
