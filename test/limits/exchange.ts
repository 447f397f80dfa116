/** A client for very large requests and replies. It keeps only the first error of the replies, at any depth. */
import { once } from 'node:events';
import { connect } from 'node:net';

export type Words = readonly (string | number | Buffer)[];

const CRLF = Buffer.from('\r\n');
const LINES = '+-:';

/** The commands as bytes. Large arguments are shared, not copied. */
export function encodeAll(commands: readonly (Words | Buffer)[]): { chunks: Buffer[]; count: number } {
  const chunks: Buffer[] = [];
  let text = '';
  const add = (bytes: Buffer): void => {
    chunks.push(Buffer.from(text), bytes);
    text = '';
  };
  for (const command of commands) {
    if (Buffer.isBuffer(command)) {
      add(command);
      continue;
    }
    text += `*${command.length}\r\n`;
    for (const word of command) {
      text += `$${Buffer.isBuffer(word) ? word.length : String(word).length}\r\n`;
      if (Buffer.isBuffer(word)) add(word);
      else text += word;
      text += '\r\n';
    }
  }
  return { chunks: [...chunks, Buffer.from(text)], count: commands.length };
}

/** Sends the commands on a new connection, and waits for all replies. Returns the first error, if there is one. */
export async function exchange(port: number, { chunks, count }: ReturnType<typeof encodeAll>, timeoutMs: number) {
  const socket = connect({ port, host: '127.0.0.1' }).on('error', () => {});
  const timer = setTimeout(() => socket.destroy(), timeoutMs);
  let [error, missing, skipped, rest]: [string | undefined, number, number, Buffer] = [
    undefined,
    count,
    0,
    CRLF.subarray(2),
  ];
  socket.on('data', (chunk: Buffer) => {
    const bytes = rest.length === 0 ? chunk : Buffer.concat([rest, chunk]);
    let at = Math.min(skipped, bytes.length);
    skipped -= at;
    for (let end = bytes.indexOf(CRLF, at); end !== -1; end = bytes.indexOf(CRLF, at)) {
      const [type, line] = [String.fromCharCode(bytes[at]), bytes.toString('latin1', at + 1, end)];
      const size = LINES.includes(type) ? -1 : Number(line);
      if (type === '-') error ??= line;
      missing += type === '*' ? Math.max(size, 0) - 1 : -1;
      at = end + 2 + (type === '$' && size >= 0 ? size + 2 : 0);
      skipped = Math.max(0, at - bytes.length);
    }
    rest = bytes.subarray(at);
    if (missing === 0 && skipped === 0) socket.destroy();
  });
  for (const chunk of chunks) socket.write(chunk);
  await once(socket, 'close').catch(() => {});
  clearTimeout(timer);
  return error ?? (missing === 0 && skipped === 0 ? undefined : 'no complete reply');
}
