/**
 * Reads one key of a running Redis atomically. DUMP is the cheapest way. Ordinary commands serve for an encoding that kvd
 * does not know, and for a server that refuses DUMP.
 */
import { elementOfDocument, typeOfName } from '@kvd/node/internal';
import { NodeError, type RdbValue, readDumpPayload, StringTooLarge, type ValueType } from '@kvd/node/rdb';
import { ErrorReply } from '../../../wire.ts';
import type { Command } from '../../channel.ts';
import { type KeyName, STRING_BYTES_MAX } from '../../key-data.ts';
import type { RedisNode, RedisServers } from './redis-servers.ts';
import { type Ask, elementsOf, READS, withExpiry } from '../../reading/reply-elements.ts';
import { type SourceKey, sourceKeyOf, unsupported } from '../../source.ts';
import { elementsOfFullInfo } from '../../streams.ts';

/** What a key held at one moment. */
export interface KeyCopy extends KeyName {
  /** Undefined if the key does not exist. */
  readonly found: SourceKey | undefined;
  /** The moment, as a position in that node's replication stream. Only given with a value, and on request. */
  readonly at?: { readonly node: RedisNode; readonly offset: number };
}

const NO_SUCH_KEY = -2;

/** For a reply of TYPE: what kvd cannot store, in words. Undefined for the types that it has. */
export function foreignType(type: string): string | undefined {
  if (type === 'none' || Object.hasOwn(READS, typeOfName(type))) return undefined;
  return type === 'array' ? 'an array' : `a value of the module ${type}`;
}

/** The reply to ROLE has the offset in another place on a replica. */
export function offsetIn(role: unknown): number {
  const fields = role as readonly unknown[];
  return Number(String(fields[0]) === 'master' ? fields[1] : fields[4]);
}

export class SourceKeyReader {
  readonly #servers: Pick<RedisServers, 'info' | 'transaction'>;
  #allowsDump = true;

  constructor(servers: Pick<RedisServers, 'info' | 'transaction'>) {
    this.#servers = servers;
  }

  /** Before Redis 7, an expiry time is the sum of two readings of the clock. */
  get hasExpireTime(): boolean {
    return Number.parseInt(this.#servers.info['redis_version'] ?? '', 10) >= 7;
  }

  async typeOf(name: KeyName): Promise<string> {
    return String((await this.#servers.transaction(name, [['TYPE', name.key]])).replies[0]);
  }

  /** `type` is what `typeOf` has returned. Throws CliError. */
  async read({ database, key }: KeyName, type: string, withOffset: boolean): Promise<KeyCopy> {
    const name = { database, key };
    const foreign = foreignType(type);
    if (foreign !== undefined) return { ...name, found: unsupported(name, foreign) };
    if (type === 'none') return { ...name, found: undefined };
    try {
      // Each server has its own encodings for JSON, and all of them can reply with text.
      if (this.#allowsDump && typeOfName(type) !== 'json')
        return await this.#readWith(name, ['DUMP', key], withOffset, decodePayload);
    } catch (error) {
      if (isReply(error, /^(?:NOPERM|ERR unknown command).*dump/i)) this.#allowsDump = false;
      else if (!(error instanceof NodeError)) throw error;
    }
    const known = typeOfName(type) as ValueType;
    try {
      return await this.#readWith(name, READS[known](key), withOffset, (reply) =>
        this.#decodeReply(name, known, reply),
      );
    } catch (error) {
      if (!isReply(error, /^(?:WRONGTYPE|ERR no such key|Existing key has wrong)/)) throw error;
      return this.read(name, await this.typeOf(name), withOffset);
    }
  }

  async #readWith(
    name: KeyName,
    command: Command,
    withOffset: boolean,
    decode: (reply: unknown) => RdbValue | Promise<RdbValue>,
  ): Promise<KeyCopy> {
    const expiry: Command[] = this.hasExpireTime ? [['PEXPIRETIME', name.key]] : [['PTTL', name.key], ['TIME']];
    const { node, replies } = await this.#servers.transaction(name, [
      command,
      ...expiry,
      ...(withOffset ? [['ROLE']] : []),
    ]);
    const [reply, expiryMs, time] = replies as [unknown, number, [Buffer, Buffer]];
    if (expiryMs === NO_SUCH_KEY) return { ...name, found: undefined };
    const baseMs = this.hasExpireTime ? 0 : Number(time[0]) * 1000 + Math.floor(Number(time[1]) / 1000);
    const found = sourceKeyOf(name, await decode(reply), expiryMs < 0 ? undefined : baseMs + expiryMs);
    return { ...name, found, ...(withOffset && { at: { node, offset: offsetIn(replies.at(-1)) } }) };
  }

  async #decodeReply(name: KeyName, type: ValueType, reply: unknown): Promise<RdbValue> {
    if (type === 'json') return { type, elements: () => [elementOfDocument(reply as Buffer)] };
    let elements = type === 'stream' ? elementsOfFullInfo(reply) : elementsOf(type, [reply].flat() as Buffer[]);
    const ask: Ask = async (command) => (await this.#servers.transaction(name, [command])).replies[0];
    try {
      if (type === 'hash') elements = await withExpiry(ask, name.key, elements);
    } catch (error) {
      if (!isReply(error, /^ERR unknown command/)) throw error;
    }
    return { type, elements: () => elements };
  }
}

/** Decodes all elements once, so that an unknown encoding shows before any is written. Throws NodeError. */
function decodePayload(payload: unknown): RdbValue {
  const value = readDumpPayload(payload as Buffer, STRING_BYTES_MAX);
  try {
    if (value.type !== 'unsupported') for (const _ of value.elements());
  } catch (error) {
    // The writer reports it for this key.
    if (!(error instanceof StringTooLarge)) throw error;
  }
  return value;
}

function isReply(error: unknown, pattern: RegExp): boolean {
  const { cause } = error as Error;
  return cause instanceof ErrorReply && pattern.test(cause.message);
}
