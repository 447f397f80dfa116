/** Turns the replies of ordinary read commands into elements, for kvd and Redis alike. */
import type { Command } from '../channel.ts';
import type { Element, KeyData } from '../key-data.ts';

export type Ask = (command: Command) => Promise<unknown>;

/** The command that reads a whole value. */
export const READS: Readonly<Record<KeyData['type'], (key: Buffer) => Command>> = {
  string: (key) => ['GET', key],
  json: (key) => ['JSON.GET', key],
  list: (key) => ['LRANGE', key, '0', '-1'],
  set: (key) => ['SMEMBERS', key],
  zset: (key) => ['ZRANGE', key, '0', '-1', 'WITHSCORES'],
  hash: (key) => ['HGETALL', key],
  stream: (key) => ['XINFO', 'STREAM', key, 'FULL', 'COUNT', '0'],
};

const NOTHING = Buffer.alloc(0);

/** `items`: values; members; or fields or members that alternate with their values or scores. */
export function elementsOf(type: Exclude<KeyData['type'], 'stream'>, items: readonly Buffer[]): readonly Element[] {
  if (type === 'string' || type === 'json' || type === 'list') return items.map((value) => ({ name: NOTHING, value }));
  if (type === 'set') return items.map((name) => ({ name, value: NOTHING }));
  return Array.from({ length: items.length / 2 }, (_, i) => {
    const [name, value] = [items[2 * i], items[2 * i + 1]] as [Buffer, Buffer];
    if (type === 'hash') return { name, value };
    return { name, value: NOTHING, score: Number(String(value).replace('inf', 'Infinity')) };
  });
}

/** Adds the expiry times to the fields of a hash, and leaves out those that are gone by now. */
export async function withExpiry(ask: Ask, key: Buffer, fields: readonly Element[]): Promise<readonly Element[]> {
  if (fields.length === 0) return fields;
  const names = fields.map(({ name }) => name);
  const times = (await ask(['HPEXPIRETIME', key, 'FIELDS', String(names.length), ...names])) as number[];
  // -1 is a field without an expiry time, and -2 one that is gone.
  return fields.flatMap((field, i) => {
    const atMs = times[i] as number;
    return atMs === -2 ? [] : [{ ...field, ...(atMs >= 0 && { expiresAtMs: atMs }) }];
  });
}
