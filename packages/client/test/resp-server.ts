import { type AddressInfo, createServer } from 'node:net';
import { createClient } from '@redis/client';
import { onTestFinished } from 'vitest';
import { kvdModule } from '../src/index.ts';

/** A table keyed by the whole command line, or a function of it. The function's null closes the connection. */
export type Answers = Readonly<Record<string, string>> | ((line: string) => string | null);

/** A RESP3 server that answers as it is told, and records what it was asked. */
async function startRespServer(answers: Answers) {
  const answerTo =
    typeof answers === 'function' ? answers : (line: string) => answers[line] ?? '-ERR unknown command\r\n';
  const asked: string[] = [];
  const server = createServer((socket) => {
    socket.on('error', () => {});
    socket.on('data', (chunk) => {
      for (const line of commandLines(chunk.toString('latin1'))) {
        asked.push(line);
        const answer = line.startsWith('HELLO') ? '%1\r\n+proto\r\n:3\r\n' : answerTo(line);
        if (answer === null) return void socket.destroy();
        socket.write(answer);
      }
    });
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const { port } = server.address() as AddressInfo;
  const stop = () => new Promise<void>((resolve) => void server.close(() => resolve()));
  return { port, asked, stop };
}

/** A client of a new server. Both end with the test. `asked` begins with HELLO. */
export async function connect(answers: Answers, options: { readonly keyPrefix?: string } = {}) {
  const server = await startRespServer(answers);
  const client = createClient({
    ...options,
    modules: { kvd: kvdModule },
    socket: { port: server.port, host: '127.0.0.1', reconnectStrategy: 1 },
    disableClientInfo: true,
    maintNotifications: 'disabled',
  }).on('error', () => {});
  await client.connect();
  onTestFinished(async () => {
    if (client.isOpen) client.destroy();
    await server.stop();
  });
  return { client, asked: server.asked };
}

export function bulk(text: string): string {
  return `$${Buffer.byteLength(text)}\r\n${text}\r\n`;
}

/** The reply as RESP3 has it: objects are maps. */
export function resp3(value: unknown): string {
  if (value === null) return '_\r\n';
  if (typeof value === 'number') return `:${value}\r\n`;
  if (typeof value === 'string') return bulk(value);
  if (Array.isArray(value)) return `*${value.length}\r\n${value.map(resp3).join('')}`;
  const entries = Object.entries(value as object);
  return `%${entries.length}\r\n${entries.map(([name, item]) => bulk(name) + resp3(item)).join('')}`;
}

function commandLines(chunk: string): string[] {
  const parts = chunk.split('\r\n');
  const lines: string[] = [];
  for (let at = 0; parts[at]?.startsWith('*');) {
    const count = Number(parts[at]?.slice(1));
    lines.push(Array.from({ length: count }, (_, index) => parts[at + 2 + 2 * index]).join(' '));
    at += 1 + 2 * count;
  }
  return lines;
}
