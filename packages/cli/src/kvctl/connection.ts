/** Connections to a node, and readable messages for their failures. Every failure becomes a CliError. */
import type { Duplex } from 'node:stream';
import { kvdModule } from '@kvd/client';
import type { CommandParser, RedisClientType } from '@redis/client';
import { formatAddress } from '../address.ts';
import { CliError } from '../errors.ts';
import { type Endpoint, ErrorReply, Wire } from './wire.ts';

export interface ConnectionTarget extends Endpoint {
  /** The database to select. @default 0 */
  readonly database?: number;
  /** The user to log in as. @default 'default' */
  readonly user?: string | undefined;
  readonly password?: string | undefined;
  /** The timeout for connecting, and again for each command. */
  readonly timeoutMs: number;
  /** Opens the stream to use in place of a socket to the endpoint. */
  readonly open?: () => Duplex;
}

/** A node's reply to a command. Bulk strings are Buffers, because a value need not be text. */
export type Reply = Buffer | string | number | null | readonly Reply[];

type None = Record<string, never>;
type KvdCommands = RedisClientType<{ kvd: typeof kvdModule }, None, None, 3, { 36: BufferConstructor }>['kvd'];

export interface Connection extends Disposable {
  /**
   * Sends a command and returns its reply. Throws CliError: CLI_COMMAND_FAILED with the node's error message, or
   * CLI_CANNOT_CONNECT.
   */
  command(...args: readonly (string | Buffer)[]): Promise<Reply>;
  /** Typed methods for kvd's own commands. They throw the same errors as `command`. */
  readonly kvd: KvdCommands;
  close(): void;
}

/** A connection for sending many commands. The commands have no timeout, and errors are not turned into CliError. */
export type LoadConnection = Pick<Wire, 'send' | 'isOpen' | 'close'>;

export async function connect(target: ConnectionTarget): Promise<Connection> {
  const wire = await openWire(target);
  const ask: Ask = async (words, use) => {
    try {
      return use(await within(target, wire.send(words)));
    } catch (error) {
      throw explain(error, target);
    }
  };
  return {
    command: (...words) => ask(words, (reply) => reply as Reply),
    kvd: kvdCommands(ask),
    close: () => wire.close(),
    [Symbol.dispose]: () => wire.close(),
  };
}

/** Logs in and selects the target's database. Throws CliError. */
export async function openWire(target: ConnectionTarget): Promise<Wire> {
  const { user, password, database = 0 } = target;
  let wire: Wire | undefined;
  try {
    wire = new Wire(target, target.open?.());
    const credentials = (user ?? password) === undefined ? [] : ['AUTH', user ?? 'default', password ?? ''];
    await within(target, wire.send(['HELLO', '3', ...credentials]));
    if (database > 0) await within(target, wire.send(['SELECT', String(database)]));
    return wire;
  } catch (error) {
    wire?.close();
    throw explain(error, target);
  }
}

/** Lets pipelined commands for different shards run concurrently. If the node refuses, the commands are only slower. */
export function allowReordering(connection: Pick<LoadConnection, 'send'>): void {
  connection.send(['KVD.SESSION', 'ORDERED', 'OFF']).catch(() => {});
}

type Ask = <Result>(words: readonly (string | Buffer)[], use: (reply: unknown) => Result) => Promise<Result>;

/** The part of node-redis's parser that the commands of @kvd/client use. */
type Parser = Pick<CommandParser, 'push' | 'pushKey'>;

/** Runs the commands of kvd's node-redis module without a node-redis client. */
function kvdCommands(ask: Ask): KvdCommands {
  const commands = Object.entries(kvdModule).map(([name, { parseCommand, transformReply }]) => {
    const run = (...args: readonly unknown[]) => {
      const words: (string | Buffer)[] = [];
      const parser: Parser = { push: (...more) => words.push(...more), pushKey: (key) => words.push(key) };
      (parseCommand as (parser: Parser, ...args: readonly unknown[]) => void)(parser, ...args);
      return ask(words, transformReply as (reply: unknown) => unknown);
    };
    return [name, run];
  });
  return Object.fromEntries(commands);
}

async function within<Result>({ timeoutMs }: ConnectionTarget, work: Promise<Result>): Promise<Result> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(
      () => reject(new Error(`no answer within ${timeoutMs} ms; --timeout sets the limit`)),
      timeoutMs,
    );
  });
  try {
    return await Promise.race([work, late]);
  } finally {
    clearTimeout(timer);
  }
}

/** Returns a one-line error with the node's reply or the reason why the node was not reached, and with advice. */
export function explain(error: unknown, { host, port }: ConnectionTarget): CliError {
  const message = reasonOf(error);
  if (error instanceof ErrorReply) {
    return new CliError('CLI_COMMAND_FAILED', repliedInWords(message), { cause: error });
  }
  if (error instanceof SyntaxError || error instanceof TypeError) {
    const text = `the answer is not from kvd, or from another version of it: ${message}`;
    return new CliError('CLI_BAD_REPLY', text, { cause: error });
  }
  return new CliError('CLI_CANNOT_CONNECT', `${formatAddress(host, port)}: ${inWords(message)}`, { cause: error });
}

/**
 * Returns the node's error message. Adds advice for a wrong password. Replaces the message for a missing password,
 * which is long and mentions HELLO.
 */
function repliedInWords(message: string): string {
  const advice = '--password or KVCTL_PASSWORD gives the password';
  if (message.startsWith('NOAUTH')) return `NOAUTH this cluster requires a password; ${advice}`;
  return message.startsWith('WRONGPASS') ? `${message} (${advice})` : message;
}

/** Translates technical errors of Node.js and the client into what happened and what to check. */
function inWords(message: string): string {
  if (/no answer within/.test(message)) return message;
  if (/ECONNREFUSED/.test(message)) return `connection refused; ${OTHER_NODE}`;
  if (/self.signed|unable to (?:verify|get)/.test(message)) {
    return `its certificate is not signed by a trusted authority (${message}); --cacert names the authority`;
  }
  if (/altnames|certificate has expired/.test(message)) return `its certificate is not accepted: ${message}`;
  if (/wrong version number|packet length too long|before secure TLS/.test(message)) {
    return 'the TLS handshake failed; does that node have a certificate? Without --tls, --cacert and rediss://, kvctl uses plain text';
  }
  if (/ENOTFOUND|EAI_AGAIN/.test(message)) return 'that name has no address; --host names another';
  if (/Socket closed|Connection closed|ECONNRESET|EPIPE|socket hang up/i.test(message)) {
    return `the connection was closed by the other side; did the node stop, or is that not its client port? ${OTHER_NODE}`;
  }
  return `${message}; ${OTHER_NODE}`;
}

const OTHER_NODE = 'is kvd running there? --host and --port name another node';

/**
 * Returns an error's message. Joins the inner messages of an AggregateError that has no message, which Node.js throws
 * if all addresses of a host name refuse the connection.
 */
function reasonOf(error: unknown): string {
  if (error instanceof AggregateError && error.message === '') return error.errors.map(reasonOf).join(', ');
  return error instanceof Error ? error.message : String(error);
}

/** Whether a node has refused a command because the user lacks the right to it. */
export function isForbidden(error: unknown): boolean {
  return error instanceof CliError && error.message.startsWith('NOPERM');
}

/** Returns whether the error means that a running node refused the login, or that its certificate was rejected. */
export function isLoginRefused(error: unknown): boolean {
  return error instanceof CliError && /^(?:WRONGPASS|NOAUTH)|failed logins|certificate/.test(error.message);
}
