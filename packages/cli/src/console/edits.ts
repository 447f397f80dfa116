/**
 * Changes to a key. An edit carries the digest of the value that the user has seen, and runs under WATCH, so it never
 * replaces another value. It keeps the deadlines of the key and of a hash field.
 */
import { randomUUID } from 'node:crypto';
import { shown } from '../byte-text.ts';
import { DURATION_FORM, parseDuration } from '../duration.ts';
import type { Connection, Reply } from '../kvctl/connection.ts';
import { textOf } from '../kvctl/replies.ts';
import { formatSize } from '../size.ts';
import type { Call } from './call.ts';
import { HttpError } from './input.ts';
import { digestOf, hasSiblings } from './versions.ts';

/** A byte takes up to five characters in a request, and the whole value must fit into one. */
const EDIT_BYTES_MAX = 96 * 1024;
/** A write to another element of the key aborts the transaction too. */
const ATTEMPTS = 5;

type Commands = readonly (readonly (string | Buffer)[])[];

interface Target {
  readonly connection: Connection;
  readonly key: Buffer;
  /** The field, member, index or ID. A string or JSON document has none. */
  readonly element: Buffer;
}

interface Editor {
  /** Null if the element is gone. */
  read(target: Target): Promise<Reply>;
  replace(target: Target, value: Buffer): Commands | Promise<Commands>;
  remove(target: Target): Commands;
}

const EDITORS: Readonly<Record<string, Editor>> = {
  string: {
    async read({ connection, key }) {
      requireEditableSize(Number(await connection.command('STRLEN', key)));
      if (await hasSiblings(connection, key))
        throw new HttpError(409, 'this key has concurrent values; refresh it and resolve the siblings first');
      return connection.command('GET', key);
    },
    replace: ({ key }, value) => [['SET', key, value, 'KEEPTTL']],
    remove: ({ key }) => [['DEL', key]],
  },
  'ReJSON-RL': {
    async read({ connection, key }) {
      requireEditableSize(Number(await connection.command('JSON.DEBUG', 'MEMORY', key)));
      return connection.command('JSON.GET', key);
    },
    replace: ({ key }, value) => [['JSON.SET', key, '$', value]],
    remove: ({ key }) => [['DEL', key]],
  },
  hash: {
    read: ({ connection, key, element }) => connection.command('HGET', key, element),
    async replace({ connection, key, element }, value) {
      const field = ['FIELDS', '1', element];
      const [deadlineMs] = (await connection.command('HPEXPIRETIME', key, ...field)) as [number];
      if (deadlineMs < -1) throw gone();
      return [
        ['HSET', key, element, value],
        ...(deadlineMs < 0 ? [] : [['HPEXPIREAT', key, `${deadlineMs}`, ...field]]),
      ];
    },
    remove: ({ key, element }) => [['HDEL', key, element]],
  },
  list: {
    read: ({ connection, key, element }) => connection.command('LINDEX', key, element),
    replace: ({ key, element }, value) => [['LSET', key, element, value]],
    remove({ key, element }) {
      // LREM removes by value, and other elements may have the same one.
      const marker = randomUUID();
      return [
        ['LSET', key, element, marker],
        ['LREM', key, '1', marker],
      ];
    },
  },
  set: {
    read: async ({ connection, key, element }) =>
      (await connection.command('SISMEMBER', key, element)) ? element : null,
    async replace({ connection, key, element }, value) {
      if (await connection.command('SISMEMBER', key, value))
        throw new HttpError(409, 'the set already has that member; enter another one');
      // SADD comes first, because a set that becomes empty loses its deadline.
      return [
        ['SADD', key, value],
        ['SREM', key, element],
      ];
    },
    remove: ({ key, element }) => [['SREM', key, element]],
  },
  zset: {
    read: ({ connection, key, element }) => connection.command('ZSCORE', key, element),
    replace: ({ key, element }, score) => [['ZADD', key, 'XX', String(score).trim(), element]],
    remove: ({ key, element }) => [['ZREM', key, element]],
  },
  stream: {
    read: async ({ connection, key, element }) =>
      ((await connection.command('XRANGE', key, element, element, 'COUNT', '1')) as Reply[][])[0]?.[0] ?? null,
    replace() {
      throw new HttpError(422, 'a stream entry cannot be changed; delete it, and add another with XADD');
    },
    remove: ({ key, element }) => [['XDEL', key, element]],
  },
};

/**
 * The whole value for the editor, because a page may show only its start. With a `digest`, it must be the value that the
 * page has shown: after a pop, an index names another element of a list.
 */
export async function editable(call: Call): Promise<{ readonly text: string; readonly digest: string }> {
  const { bytes } = await current(call);
  if (![digestOf(bytes), ''].includes(call.input.text('digest', ''))) throw changed();
  requireEditableSize(bytes.length);
  return { text: shown(bytes, '\n\t'), digest: digestOf(bytes) };
}

export function edit(call: Call): Promise<object> {
  const value = call.input.bytes('value');
  return ifUnchanged(call, (editor, target) => editor.replace(target, value));
}

export function deleteElement(call: Call): Promise<object> {
  return ifUnchanged(call, (editor, target) => editor.remove(target));
}

export async function deleteKey({ connection, input }: Call): Promise<object> {
  if ((await connection.command('DEL', input.bytes('key'))) === 0) throw gone();
  return {};
}

/** An empty `ttl` removes the deadline. */
export async function expire({ connection, input }: Call): Promise<object> {
  const [key, ttl] = [input.bytes('key'), input.text('ttl').trim()];
  const ttlMs = parseDuration(ttl, Number.MAX_SAFE_INTEGER);
  if (ttl !== '' && !ttlMs) throw new HttpError(400, `the time to live must be above 0, and ${DURATION_FORM}`);
  const changed = await (ttl === ''
    ? connection.command('PERSIST', key)
    : connection.command('PEXPIRE', key, `${ttlMs}`));
  if (changed === 0 && (await connection.command('EXISTS', key)) === 0) throw gone();
  return {};
}

async function current({ connection, input }: Call): Promise<{ editor: Editor; target: Target; bytes: Buffer }> {
  const [key, seenType] = [input.bytes('key'), input.text('type')];
  const target = {
    connection,
    key,
    element: ['string', 'ReJSON-RL'].includes(seenType) ? Buffer.alloc(0) : input.bytes('element'),
  };
  const type = textOf(await connection.command('TYPE', key));
  const editor = EDITORS[type];
  if (editor === undefined || type !== seenType) throw gone();
  const value = await editor.read(target);
  if (value === null) throw gone();
  return { editor, target, bytes: Buffer.isBuffer(value) ? value : Buffer.from(String(value)) };
}

/** The connection closes after a failure, which discards the transaction. */
async function ifUnchanged(
  call: Call,
  plan: (editor: Editor, target: Target) => Commands | Promise<Commands>,
): Promise<object> {
  const { connection, input } = call;
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    await connection.command('WATCH', input.bytes('key'));
    const { editor, target, bytes } = await current(call);
    if (digestOf(bytes) !== input.text('digest')) throw changed();
    for (const command of [['MULTI'], ...(await plan(editor, target))]) await connection.command(...command);
    const replies = (await connection.command('EXEC')) as readonly unknown[] | null;
    const failure = replies?.find((reply) => reply instanceof Error);
    if (failure !== undefined) throw new HttpError(422, failure.message);
    if (replies !== null) return {};
  }
  throw new HttpError(409, 'other clients keep changing this key, so nothing was written; try again');
}

function requireEditableSize(bytes: number): void {
  if (bytes <= EDIT_BYTES_MAX) return;
  throw new HttpError(
    413,
    `the value has ${formatSize(bytes)}, and the console edits at most ${formatSize(EDIT_BYTES_MAX)}; change it with a client`,
  );
}

function changed(): HttpError {
  return new HttpError(
    409,
    'the value has changed since it was loaded, so nothing was written; refresh the key and try again',
  );
}

function gone(): HttpError {
  return new HttpError(409, 'the value has been deleted or has expired, so nothing was written; refresh the key');
}
