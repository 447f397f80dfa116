/** One key's replicas and siblings. */
import { createHash } from 'node:crypto';
import { kvdModule } from '@kvd/client';
import { CliError } from '../errors.ts';
import { type Connection, isForbidden } from '../kvctl/connection.ts';
import { asResult, membersOf } from '../kvctl/member-connections.ts';
import { parseJson, parseLocation } from '../kvctl/replies.ts';
import { preview } from '../byte-text.ts';
import { askMembers, type Call } from './call.ts';
import { HttpError } from './input.ts';

/** Each owner reads its own store only, so this repairs nothing. A consistent database reports its Raft group. */
export async function replicas(call: Call) {
  const { connection, input } = call;
  const key = input.bytes('key');
  if (await isConsistent(connection, key)) return { group: (await connection.kvd.explain('TYPE', key)).consistent };
  const { slot, row, datacenters } = parseLocation(parseJson(await connection.command('KVD.LOCATE', key)));
  const members = await membersOf(connection);
  const ids = new Set([...row, ...[...datacenters.values()].flat()]);
  const owners = [...ids].flatMap((id) => members.filter((member) => member.id === id));
  return { slot, copies: await askMembers(call, owners, (owner) => localCopy(owner, key)) };
}

/** A consistent database refuses commands on versions. Asking this way needs no right beyond reading the key. */
async function isConsistent(connection: Connection, key: Buffer): Promise<boolean> {
  const reply = await connection.command('KVD.LOCAL', 'KVD.SIBLINGS', key).catch(asResult);
  if (isForbidden(reply)) throw reply;
  return reply instanceof CliError && reply.message.includes('consistent database');
}

async function localCopy(connection: Connection, key: Buffer) {
  const { vector, siblings } = kvdModule.siblings.transformReply(
    await connection.command('KVD.LOCAL', 'KVD.SIBLINGS', key),
  );
  try {
    const [, values] = (await connection.command('KVD.LOCAL', 'KVD.GET', key)) as [Buffer, Buffer[]];
    return { vector, values: values.map(preview), note: siblings.length === 0 ? 'no copy' : 'deleted or expired' };
  } catch (error) {
    if (!(error instanceof CliError && error.message.startsWith('WRONGTYPE'))) throw error;
    return { vector, values: [], note: 'collection header' };
  }
}

/** Identifies a value that the page may have only in part. */
export function digestOf(bytes: Buffer): string {
  return createHash('sha256').update(bytes).digest('hex');
}

export async function hasSiblings(connection: Connection, key: Buffer): Promise<boolean> {
  return !(await isConsistent(connection, key)) && (await connection.kvd.get(key)).values.length > 1;
}

export async function siblings({ connection, input }: Call) {
  const key = input.bytes('key');
  if (await isConsistent(connection, key)) return { context: '', values: [], isHidden: false };
  const { context, values } = await versionsOf(connection, key);
  // One value is a conflict too, if a later delete or expiry hides it from GET.
  const [only] = values.length === 1 ? values : [];
  const shown = only && ((await connection.command('GET', key)) as Buffer | null);
  const isHidden = only !== undefined && !shown?.equals(only.bytes);
  return { context, values: values.map(({ bytes, ...rest }) => ({ ...rest, text: preview(bytes) })), isHidden };
}

/**
 * Replaces the siblings that the user has seen, by the one with the digest `keep` or else by `value`. If `keep` is
 * `nothing`, it deletes them. A write that came in between survives as a sibling.
 * `expiresMs` is the deadline that the user has chosen, or 0 for none. It may be left
 * out if all siblings have the same.
 */
export async function resolve({ connection, input }: Call) {
  const [key, keep] = [input.bytes('key'), input.text('keep', '')];
  if (keep === 'nothing') {
    await connection.command('KVD.DEL', key, 'CONTEXT', input.text('context'));
    return {};
  }
  const { values } = await versionsOf(connection, key);
  const kept = values.find(({ digest }) => digest === keep);
  if (keep !== '' && kept === undefined)
    throw new HttpError(409, 'that sibling has been replaced or has expired; refresh the key');
  const isChosen = input.text('expiresMs', '') !== '';
  if (!isChosen && new Set(values.map(({ write }) => write?.expiresMs)).size > 1)
    throw new HttpError(409, 'the siblings have different deadlines; refresh the key, and choose one');
  const expiresMs = isChosen ? input.integer('expiresMs') : Number(await connection.command('PEXPIRETIME', key));
  if (isChosen && expiresMs > 0 && expiresMs <= Date.now())
    throw new HttpError(409, 'that deadline has passed, so nothing was written; choose another');
  const lifetime = expiresMs > 0 && { px: Math.max(1, expiresMs - Date.now()) };
  await connection.kvd.put(key, kept?.bytes ?? input.bytes('value'), { context: input.text('context'), ...lifetime });
  return {};
}

async function versionsOf(connection: Connection, key: Buffer) {
  const { context, values } = await connection.kvd.get(key);
  const listed = await connection.kvd.siblings(key);
  const writes = listed.siblings.filter(({ deleted, expiresMs }) => !deleted && (expiresMs ?? Infinity) > Date.now());
  // The two replies do not line up for a counter, or after a write between them.
  const isAligned = listed.context === context && writes.length === values.length;
  return {
    context,
    values: values.map((bytes, i) => ({
      bytes,
      digest: digestOf(bytes),
      write: isAligned ? writes[i] : undefined,
    })),
  };
}
