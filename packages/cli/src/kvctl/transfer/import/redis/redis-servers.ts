/** The connections to a Redis or Valkey that is imported: one server, or the primaries of a cluster. */
import { setTimeout as sleep } from 'node:timers/promises';
import { SLOT_COUNT, slotOf } from '@kvd/node/internal';
import { formatAddress } from '../../../../address.ts';
import { CliError } from '../../../../errors.ts';
import type { ConnectionTarget } from '../../../connection.ts';
import { parseInfo } from '../../../replies.ts';
import { ErrorReply } from '../../../wire.ts';
import { Channel, ChannelPool, type Command } from '../../channel.ts';
import type { KeyName } from '../../key-data.ts';

export interface RedisNode extends ConnectionTarget {
  /** `host:port`. There is one RedisNode object per address. */
  readonly address: string;
}

export interface KeyReplies {
  readonly node: RedisNode;
  readonly replies: readonly unknown[];
}

type SlotRange = readonly [from: number, to: number, primary: readonly [host: Buffer | null, port: number]];

export const RECONNECT_FOR_MS = 30_000;
export const RECONNECT_AFTER_MS = 200;

export class RedisServers {
  /** Empty until `open` has resolved. */
  primaries: readonly RedisNode[] = [];
  info: Readonly<Record<string, string>> = {};
  readonly #seed: RedisNode;
  readonly #nodes = new Map<string, RedisNode>();
  readonly #channels = new ChannelPool();
  /** Empty for a single server. */
  readonly #owners: RedisNode[] = [];

  constructor(target: ConnectionTarget) {
    this.#seed = { ...target, address: formatAddress(target.host, target.port) };
    this.#nodes.set(this.#seed.address, this.#seed);
  }

  /** Throws CliError at once if the given server does not answer. */
  async open(): Promise<void> {
    await this.#channel(this.#seed, 0).catch((error: unknown) => Promise.reject(sourceError(error, this.#seed)));
    const info = String(await this.command(this.#seed, 0, ['INFO']));
    if (/^# kvd/im.test(info)) {
      const advice = 'to copy between kvd clusters, write "kvctl export" to a file, and import that';
      throw new CliError('CLI_NOT_AVAILABLE', `the source ${this.#seed.address} is kvd, not Redis; ${advice}`);
    }
    this.info = parseInfo(info);
    if ((this.info['redis_mode'] ?? this.info['server_mode']) === 'sentinel') {
      throw new CliError(
        'CLI_NOT_AVAILABLE',
        `the source ${this.#seed.address} is a Sentinel; name the primary itself`,
      );
    }
    this.primaries = await this.findPrimaries();
  }

  /** Asks the cluster which nodes serve slots now. */
  async findPrimaries(): Promise<readonly RedisNode[]> {
    if (this.info['cluster_enabled'] !== '1') return [this.#seed];
    const ranges = (await this.command(this.#seed, 0, ['CLUSTER', 'SLOTS'])) as readonly SlotRange[];
    if (ranges.reduce((sum, [from, to]) => sum + to - from + 1, 0) !== SLOT_COUNT) {
      throw new CliError('CLI_SOURCE_FAILED', 'some slots of the source cluster have no node; repair it first');
    }
    this.#owners.length = SLOT_COUNT;
    for (const [from, to, [host, port]] of ranges)
      this.#owners.fill(this.#node(String(host ?? ''), port), from, to + 1);
    return [...new Set(this.#owners)];
  }

  /** For a read. Throws CliError. */
  command(node: RedisNode, database: number, command: Command): Promise<unknown> {
    return this.#retrying(
      () => node,
      async () => (await this.#channel(node, database)).send(command),
    );
  }

  /** Throws CliError. */
  async infoOf(node: RedisNode, section: string): Promise<Readonly<Record<string, string>>> {
    return parseInfo(String(await this.command(node, 0, ['INFO', section])));
  }

  /** Makes one attempt, and resolves with undefined if it fails. Hosted services refuse some commands. */
  async optional(node: RedisNode, database: number, command: Command): Promise<unknown> {
    try {
      return await (await this.#channel(node, database)).send(command);
    } catch {
      return undefined;
    }
  }

  /** Runs reads of one key atomically, on the node that has it. Follows the redirections of a cluster. Throws CliError. */
  transaction({ database, key }: KeyName, commands: readonly Command[]): Promise<KeyReplies> {
    let node = this.ownerOf(key);
    let isAsking = false;
    const attempt = async (): Promise<KeyReplies> => {
      const channel = await this.#channel(node, database);
      try {
        const [, replies] = await Promise.all([isAsking && channel.send(['ASKING']), channel.transaction(commands)]);
        return { node, replies };
      } catch (error) {
        const [, kind, slot, host, port] = /^(MOVED|ASK) (\d+) (.*):(\d+)$/.exec((error as Error).message) ?? [];
        if (kind !== undefined) [node, isAsking] = [this.#node(host as string, Number(port)), kind === 'ASK'];
        if (kind === 'MOVED') this.#owners[Number(slot)] = node;
        throw error;
      }
    };
    return this.#retrying(() => node, attempt);
  }

  ownerOf(key: Buffer): RedisNode {
    return this.#owners.length === 0 ? this.#seed : (this.#owners[slotOf(key)] as RedisNode);
  }

  close(): void {
    this.#channels.close();
  }

  async #retrying<Result>(nodeOf: () => RedisNode, work: () => Promise<Result>): Promise<Result> {
    let giveUpAtMs: number | undefined;
    for (let attempt = 0; ; attempt++) {
      try {
        return await work();
      } catch (error) {
        giveUpAtMs ??= Date.now() + RECONNECT_FOR_MS;
        if (!mayPass(error) || this.#channels.isClosed || Date.now() > giveUpAtMs) throw sourceError(error, nodeOf());
        if (attempt > 0) await sleep(RECONNECT_AFTER_MS);
      }
    }
  }

  /** A node that does not know its own address gives an empty host, or `?`. */
  #node(givenHost: string, port: number): RedisNode {
    const host = givenHost === '' || givenHost === '?' ? this.#seed.host : givenHost;
    const address = formatAddress(host, port);
    const node = this.#nodes.get(address) ?? { ...this.#seed, host, port, address };
    this.#nodes.set(address, node);
    return node;
  }

  #channel(node: RedisNode, database: number): Promise<Channel> {
    return this.#channels.get(`${node.address}/${database}`, () =>
      Channel.open({ ...node, database }).catch((error: Error) => Promise.reject(error.cause)),
    );
  }
}

/** Whether another attempt may succeed. */
export function mayPass(error: unknown): boolean {
  if (error instanceof ErrorReply) {
    return /^(?:MOVED|ASK|TRYAGAIN|CLUSTERDOWN|LOADING|BUSY|MASTERDOWN|NOMASTERLINK) /.test(error.message);
  }
  return !(error instanceof CliError || error instanceof SyntaxError);
}

export function sourceError(cause: unknown, { address }: RedisNode): CliError {
  if (cause instanceof CliError) return cause;
  const reason = (cause as Error).message || String((cause as NodeJS.ErrnoException).code);
  const advice = SOURCE_ADVICE.find(([pattern]) => pattern.test(reason))?.[1];
  const message = `the source ${address}: ${reason.replace(/\.$/, '')}${advice === undefined ? '' : `; ${advice}`}`;
  return new CliError(cause instanceof ErrorReply ? 'CLI_SOURCE_FAILED' : 'CLI_CANNOT_CONNECT', message, { cause });
}

const SOURCE_ADVICE: readonly (readonly [RegExp, string])[] = [
  [/^(?:NOAUTH|WRONGPASS)/, 'give the password in the URL of --from, or in REDISCLI_AUTH'],
  [
    /^NOPERM/,
    'the user needs "~* +@read +@connection +@transaction -@admin +info +time +function|list +cluster|slots +role +psync +replconf"',
  ],
  [/self.signed|unable to (?:verify|get)/, '--from-cacert names the authority that signed its certificate'],
  [/certificate required/, '--from-cert and --from-key name a client certificate'],
  [/ECONNRESET|Socket closed/, 'if it uses TLS, the URL must begin with rediss://'],
];
