/** A pipelined connection for bulk work. It uses RESP2, which kvd and every version of Redis speak alike. */
import { type ConnectionTarget, explain } from '../connection.ts';
import { Wire } from '../wire.ts';

export type Command = readonly (string | Buffer)[];

/** A server that works through a long pipeline may pause for longer than it does for one command. */
export const SILENCE_MS_MIN = 15_000;

export class Channel {
  readonly target: ConnectionTarget;
  readonly #wire: Wire;
  readonly #watchdog: NodeJS.Timeout;
  #unanswered = 0;
  #timedOut: Error | undefined;

  private constructor(target: ConnectionTarget, silenceMsMin: number) {
    this.target = target;
    this.#wire = new Wire(target);
    const silenceMs = Math.max(target.timeoutMs, silenceMsMin);
    this.#watchdog = setTimeout(() => this.#onSilence(silenceMs), silenceMs).unref();
  }

  /** Logs in and selects the target's database. Throws CliError, with the original error as its cause. */
  static async open(target: ConnectionTarget, silenceMsMin: number = SILENCE_MS_MIN): Promise<Channel> {
    const channel = new Channel(target, silenceMsMin);
    const late = setTimeout(() => channel.#onSilence(target.timeoutMs), target.timeoutMs);
    try {
      await channel.send(loginOf(target) ?? ['PING']);
      if (target.database) await channel.send(['SELECT', String(target.database)]);
      return channel;
    } catch (error) {
      channel.close();
      throw explain(error, target);
    } finally {
      clearTimeout(late);
    }
  }

  get isOpen(): boolean {
    return this.#wire.isOpen;
  }

  /** Rejects with ErrorReply if the server replies with an error, and otherwise with why there is no reply. */
  async send(command: Command): Promise<unknown> {
    if (this.#unanswered++ === 0) this.#watchdog.refresh();
    try {
      return await this.#wire.send(command);
    } catch (error) {
      throw this.#timedOut ?? error;
    } finally {
      this.#unanswered--;
      this.#watchdog.refresh();
    }
  }

  /** Sends the commands back to back and waits for all replies. Rejects with the first error. */
  async sendAll(commands: readonly Command[]): Promise<unknown[]> {
    const replies = commands.map((command) => this.send(command));
    await Promise.allSettled(replies);
    return Promise.all(replies);
  }

  /** Runs the commands in MULTI. Rejects with the first error, also with one inside the reply of EXEC. */
  async transaction(commands: readonly Command[]): Promise<unknown[]> {
    const replies = (await this.sendAll([['MULTI'], ...commands, ['EXEC']])).at(-1) as unknown[];
    const error = replies.find((reply) => reply instanceof Error);
    if (error !== undefined) throw error;
    return replies;
  }

  close(): void {
    clearTimeout(this.#watchdog);
    this.#wire.close();
  }

  #onSilence(waitedMs: number): void {
    if (this.#unanswered === 0) return;
    this.#timedOut = new Error(`no answer within ${waitedMs} ms; --timeout sets the limit`);
    this.close();
  }
}

export function encodeCommand(command: Command): Buffer {
  const parts = command.flatMap((arg) => [`$${Buffer.byteLength(arg)}\r\n`, arg, '\r\n']);
  return Buffer.concat(
    [`*${command.length}\r\n`, ...parts].map((part) => (typeof part === 'string' ? Buffer.from(part) : part)),
  );
}

export function loginOf({ user, password }: ConnectionTarget): Command | undefined {
  if (user !== undefined) return ['AUTH', user, password ?? ''];
  return password === undefined ? undefined : ['AUTH', password];
}

/** Keeps one open channel per name, and opens it again once it has failed. */
export class ChannelPool {
  readonly #channels = new Map<string | number, Promise<Channel>>();
  #isClosed = false;

  get isClosed(): boolean {
    return this.#isClosed;
  }

  async get(name: string | number, open: () => Promise<Channel>): Promise<Channel> {
    if (this.#isClosed) throw new Error('Socket closed');
    const opening = this.#channels.get(name) ?? open();
    this.#channels.set(name, opening);
    const forget = () => this.#channels.get(name) === opening && this.#channels.delete(name);
    const channel = await opening.catch((error: unknown) => {
      forget();
      throw error;
    });
    if (channel.isOpen) return channel;
    forget();
    return this.get(name, open);
  }

  close(): void {
    this.#isClosed = true;
    for (const opening of this.#channels.values()) {
      opening.then((channel) => channel.close()).catch(() => {});
    }
  }
}
