/**
 * Plays a conversation of several clients with one server, and returns the bytes that each step got. Unlike RawClient,
 * it copes with commands that block and with commands that get several replies.
 *
 *   a: SET k 1; GET k     client `a` sends the commands, and reads all that has come for it
 *   a waits: BLPOP k 0    the conversation goes on once the server has blocked the client
 *   a:                    the client only reads; if it is blocked, until it is served
 *   a leaves:             a blocked client closes its connection
 *
 * `$a` stands for the ID of client `a`, and `""` for an empty argument. In an argument, `·` stands for a space.
 */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { expect } from 'vitest';
import { encodeCommand, RawClient } from './raw-resp.ts';

/** A PING with this argument follows each step. A subscriber may send it too. */
const END = 'end-of-step';
const END_REPLY = new RegExp(`(?:\\*2\\r\\n\\$4\\r\\npong\\r\\n)?\\$${END.length}\\r\\n${END}\\r\\n`);

class Speaker {
  id = '';
  readonly #socket: Socket;
  #input = '';
  #unreadSteps = 0;

  constructor(port: number) {
    this.#socket = connect({ port, host: '127.0.0.1', noDelay: true }).setEncoding('latin1');
    this.#socket.on('data', (text: string) => (this.#input += text));
  }

  send(commands: readonly (readonly string[])[]): void {
    this.#socket.write(Buffer.concat([...commands, ['PING', END]].map(encodeCommand)));
    this.#unreadSteps++;
  }

  async read(): Promise<string> {
    const parts = (): string[] => this.#input.split(END_REPLY);
    while (parts().length <= this.#unreadSteps)
      await once(this.#socket, 'data', { signal: AbortSignal.timeout(60_000) });
    const all = parts();
    [this.#input, this.#unreadSteps] = [all.pop() ?? '', 0];
    return all.join('');
  }

  close(): void {
    this.#socket.destroy();
  }
}

export async function converse(port: number, protocol: 2 | 3, steps: readonly string[]): Promise<string[]> {
  const observer = await RawClient.connect(port, 2);
  const speakers = new Map<string, Speaker>();
  const ask = async (...words: string[]): Promise<string> => String(await observer.pipeline([words]));
  const blocked = async (): Promise<number> => Number(/blocked_clients:(\d+)/.exec(await ask('INFO', 'clients'))?.[1]);
  const speakerOf = async (name: string): Promise<Speaker> => {
    const known = speakers.get(name);
    if (known !== undefined) return known;
    const speaker = new Speaker(port);
    speakers.set(name, speaker);
    speaker.send([
      ['HELLO', `${protocol}`],
      ['CLIENT', 'ID'],
    ]);
    speaker.id = /:(\d+)\r\n$/.exec(await speaker.read())?.[1] ?? '';
    return speaker;
  };
  const argumentOf = (word: string): string =>
    word === '""'
      ? ''
      : ((/^\$./.test(word) ? speakers.get(word.slice(1))?.id : undefined) ?? word.replaceAll('·', ' '));
  const transcript: string[] = [];
  try {
    await ask('FLUSHALL');
    for (const step of steps) {
      const [, name = '', verb, text = ''] = /^(\w+)(?: (waits|leaves))?: ?(.*)$/.exec(step) ?? [];
      const speaker = await speakerOf(name);
      const before = await blocked();
      if (verb === 'leaves') speaker.close();
      else speaker.send(text === '' ? [] : text.split('; ').map((line) => line.split(' ').map(argumentOf)));
      if (verb === undefined) transcript.push(`${step} => ${(await speaker.read()).replaceAll('\r\n', '|')}`);
      else await expect.poll(blocked, { interval: 2, message: step }).toBe(before + (verb === 'waits' ? 1 : -1));
    }
  } finally {
    for (const speaker of speakers.values()) speaker.close();
    // The next conversation must not count these clients.
    await expect.poll(() => ask('INFO', 'clients'), { interval: 2 }).toContain('connected_clients:1\r');
    observer.close();
  }
  return transcript;
}
