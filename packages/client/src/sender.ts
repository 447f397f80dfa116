/** Runs commands on any kind of node-redis client, with its key prefix, with request ids and with typed errors. */
import { Buffer } from 'node:buffer';
import { KvdError, kvdErrorOf } from './kvd-error.ts';
import { BYTES } from './option-rules.ts';
import { type Command, loadDefinitions, type RedisArgument, type TypeMapping } from './redis-client.ts';
import { type Request, type RetryOptions, sendWithRetries } from './retries.ts';
import { versionCommands } from './version-commands.ts';

/** What `createClient`, `createCluster`, `createSentinel` or `createClientPool` returns. It needs no module. */
export interface AnyClient {
  sendCommand(...args: never): Promise<unknown>;
}

interface CommandOptions {
  readonly typeMapping?: TypeMapping;
  readonly timeout?: number;
}

/** The members that all kinds of client have, and those by which the kinds differ. */
interface ClientView {
  readonly _keyPrefix?: RedisArgument;
  readonly _commandOptions?: CommandOptions;
  readonly commandOptions?: CommandOptions;
  readonly options?: { readonly RESP?: 2 | 3 };
  readonly _options?: { readonly RESP?: 2 | 3 };
  sendCommand(...args: readonly unknown[]): Promise<unknown>;
  withCommandOptions(options: CommandOptions): ClientView;
  multi(): { addCommand(...args: readonly unknown[]): unknown; execAsPipeline(): Promise<unknown> };
  getRandomNode?(): unknown;
  nodeClient?(node: unknown): Promise<ClientView>;
  getMasterNode?(): unknown;
}

export interface RunOptions {
  /** `KVD.WITH …`, to put before the command. */
  readonly before?: readonly string[];
  /** Set for a command that is not read-only, but cannot have a request id. */
  readonly takesNoId?: boolean;
  /** Set if the command has the caller's own request id. */
  readonly hasId?: boolean;
  /** Returns bulk strings as Buffers, whatever the client's type mapping is. */
  readonly asBytes?: boolean;
}

/** A definition or the name of a node-redis method, and the method's arguments. */
export type Invocation = readonly [command: Command | string, args: readonly unknown[]];
type Words = readonly RedisArgument[];

interface Parsed {
  readonly definition: Command;
  readonly words: Words;
  readonly firstKey: RedisArgument | undefined;
  readonly isRead: boolean;
  transform(reply: unknown): unknown;
}

/** Bulk strings have the type byte `$`. */
const AS_BYTES = { 36: Buffer } as TypeMapping;

function isFlush([name]: Words): boolean {
  return name === 'FLUSHDB' || name === 'FLUSHALL';
}

export class Sender {
  readonly #retries: Required<RetryOptions>;
  readonly #client: ClientView;
  #protocol: 2 | 3 | undefined;

  constructor(client: AnyClient, retries: Required<RetryOptions>) {
    if (typeof client?.sendCommand !== 'function')
      throw new TypeError('the first argument must be a node-redis client');
    this.#client = client as unknown as ClientView;
    this.#retries = retries;
    const options = this.#client.options ?? this.#client._options;
    this.#protocol = options && (options.RESP ?? 3);
  }

  get keyPrefix(): Buffer {
    return Buffer.from(this.#client._keyPrefix ?? '');
  }

  /** `command` is a definition, or the name of a node-redis method. Rejects with KvdError or TypeError. */
  async run(command: Command | string, args: readonly unknown[], options: RunOptions = {}): Promise<unknown> {
    const typeMapping = options.asBytes ? AS_BYTES : this.#commandOptions.typeMapping;
    const { definition, words, firstKey, isRead, transform } = await this.#parse([command, args], typeMapping);
    const all = [...(options.before ?? []), ...words];
    const takesId = (firstKey !== undefined || isFlush(words)) && options.takesNoId !== true;
    const request: Request = {
      kind: isRead ? 'read' : takesId ? 'write' : 'other',
      hasId: options.hasId === true,
      idNeedsNoMajority: definition === versionCommands.put || definition === versionCommands.del,
      send: (id, timeout) =>
        this.#send(withId(all, id), firstKey, { ...(typeMapping && { typeMapping }), ...this.#sooner(timeout) }),
    };
    return transform(await sendWithRetries(request, this.#retries));
  }

  /** Resolves with the replies, among them a KvdError for each command that has failed. Rejects like `run`. */
  async runTransaction(calls: readonly Invocation[], options: RunOptions): Promise<unknown[]> {
    const parsed = await Promise.all(calls.map((call) => this.#parse(call, this.#commandOptions.typeMapping)));
    const firstKey = parsed.find((each) => each.firstKey !== undefined)?.firstKey;
    const { before = [] } = options;
    const rest = [...parsed.map(({ words }) => words), ['EXEC']];
    const takesId = firstKey !== undefined || rest.some(isFlush);
    const request: Request = {
      kind: parsed.every(({ isRead }) => isRead) ? 'read' : takesId ? 'write' : 'other',
      hasId: options.hasId === true,
      idNeedsNoMajority: false,
      send: (id, timeout) => this.#sendTogether([withId([...before, 'MULTI'], id), ...rest], firstKey, timeout),
    };
    const replies = ((await sendWithRetries(request, this.#retries)) as unknown[]).at(-1) as unknown[] | null;
    if (replies === null) throw new KvdError('CONTENDED', 'a watched key has changed, so the transaction has not run');
    return parsed.map(({ transform }, i) => {
      const reply = replies[i];
      return reply instanceof Error ? kvdErrorOf(reply, true) : transform(reply);
    });
  }

  async #parse([command, args]: Invocation, typeMapping: TypeMapping | undefined): Promise<Parsed> {
    const { commands, Parser, isRead } = await loadDefinitions();
    const definition = typeof command === 'string' ? commands[command] : command;
    if (definition?.parseCommand === undefined)
      throw new TypeError(`${command} is not a command of node-redis that can be sent with options`);
    const parser = new Parser(this.#client._keyPrefix);
    definition.parseCommand(parser, ...args);
    const { firstKey, redisArgs: words } = parser;
    if (!words.every(BYTES.accepts)) throw new TypeError('each key, value and argument must be a string or a Buffer');
    const { transformReply } = definition;
    const ofProtocol =
      typeof transformReply === 'object'
        ? transformReply[this.#protocol ?? (await this.#askProtocol())]
        : transformReply;
    const transform = (reply: unknown): unknown =>
      ofProtocol === undefined ? reply : ofProtocol(reply, parser.preserve, typeMapping);
    return { definition, words, firstKey, isRead: isRead(definition, parser), transform };
  }

  /** A pipeline of node-redis goes over one connection, with no other command in between. */
  #sendTogether(commands: readonly Words[], key: RedisArgument | undefined, timeoutMs?: number): Promise<unknown> {
    const client = this.#client;
    const pipeline = client.withCommandOptions({ ...this.#commandOptions, ...this.#sooner(timeoutMs) }).multi();
    const routing = client.getMasterNode !== undefined ? [false] : client.nodeClient === undefined ? [] : [key, false];
    for (const words of commands) pipeline.addCommand(...routing, [...words]);
    return pipeline.execAsPipeline();
  }

  /** A pool and a Sentinel client do not show their options. HELLO returns a list in RESP2, and a map in RESP3. */
  async #askProtocol(): Promise<2 | 3> {
    const send = (): Promise<unknown> => this.#send(['HELLO'], undefined, { typeMapping: {} });
    const reply = await sendWithRetries({ kind: 'read', hasId: false, idNeedsNoMajority: false, send }, this.#retries);
    return (this.#protocol = Array.isArray(reply) ? 2 : 3);
  }

  get #commandOptions(): CommandOptions {
    return this.#client.commandOptions ?? this.#client._commandOptions ?? {};
  }

  /** Keeps the client's own timeout if it is shorter, so that a cluster client can try another node. */
  #sooner(timeoutMs: number | undefined): CommandOptions {
    if (timeoutMs === undefined) return {};
    return { timeout: Math.min(timeoutMs, this.#commandOptions.timeout || timeoutMs) };
  }

  async #send(
    words: readonly RedisArgument[],
    key: RedisArgument | undefined,
    options: CommandOptions,
  ): Promise<unknown> {
    const client = this.#client;
    if (client.getMasterNode !== undefined) return client.sendCommand(false, words, options);
    if (client.nodeClient === undefined) return client.sendCommand(words, options);
    if (key !== undefined) return client.sendCommand(key, false, words, options);
    // Every node answers for the whole cluster. node-redis would send a command such as SCAN to each of them.
    const node = await client.nodeClient(client.getRandomNode?.());
    return node.sendCommand(words, { ...this.#commandOptions, ...options });
  }
}

function withId(words: readonly RedisArgument[], id: string | undefined): readonly RedisArgument[] {
  return id === undefined ? words : ['KVD.WITH', 'REQUEST', id, ...(words[0] === 'KVD.WITH' ? words.slice(1) : words)];
}
