/** XREAD and XREADGROUP. If there are no entries, the reply is the null array. The caller implements BLOCK. */
import { Refused, SYNTAX, unlessRefused } from '../errors.ts';
import { ID_MAX, type StreamId, textOfId } from '../rdb/stream-elements.ts';
import { NO_ARRAY, type RespValue } from '../resp/value.ts';
import { sliceOf } from '../collections/ranks.ts';
import type { Group, Store, Stream } from '../store.ts';
import { integerOf, optionName, timeoutOf } from '../arguments/arguments.ts';
import { endEntry, entriesAt, idOf, isSign, replyOfEntry } from './ids.ts';

export interface StreamRead {
  /** The timeout of the BLOCK option, where 0 means no timeout. Undefined without BLOCK. */
  readonly blockMs: number | undefined;
  readonly keys: readonly Buffer[];
  /** The position of the first key's ID among the arguments. */
  readonly firstIdAt: number;
  readonly count: number;
  readonly member: { readonly group: Buffer; readonly consumer: Buffer } | undefined;
  readonly tracksPending: boolean;
}

const NEW_WITHOUT_GROUP =
  'ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.';

function unbalanced(isOfGroup: boolean): Refused {
  const [name, sign] = isOfGroup ? ['xreadgroup', '>'] : ['xread', '$'];
  return new Refused(
    `ERR Unbalanced '${name}' list of streams: for each stream key an ID or '${sign}' must be specified.`,
  );
}

/** Parses XREAD or XREADGROUP, except for the IDs. Throws Refused. */
export function parseStreamRead(args: readonly Buffer[]): StreamRead {
  const isOfGroup = optionName(args[0]) === 'XREADGROUP';
  let blockMs: number | undefined;
  let member: StreamRead['member'];
  let [count, tracksPending] = [0, true];
  for (let i = 1; i < args.length; i++) {
    const [option, left] = [optionName(args[i]), args.length - i - 1];
    if (option === 'BLOCK' && left > 0) blockMs = timeoutOf(args[++i]);
    else if (option === 'COUNT' && left > 0) count = integerOf(args[++i]);
    else if (option === 'STREAMS' && left > 0) {
      if (left % 2 === 1) throw unbalanced(isOfGroup);
      if (isOfGroup && member === undefined) throw new Refused('ERR Missing GROUP option for XREADGROUP');
      const firstIdAt = i + 1 + left / 2;
      const keys = args.slice(i + 1, firstIdAt);
      return { blockMs, keys, firstIdAt, count: count > 0 ? count : Infinity, member, tracksPending };
    } else if (option !== 'NOACK' && (option !== 'GROUP' || left < 2)) break;
    else if (!isOfGroup)
      throw new Refused(`ERR The ${option} option is only supported by XREADGROUP. You called XREAD instead.`);
    else if (option === 'NOACK') tracksPending = false;
    else member = { group: args[++i] as Buffer, consumer: args[++i] as Buffer };
  }
  throw new Refused(SYNTAX);
}

/** Returns the keys of an XREAD or XREADGROUP, or none if its arguments are invalid. Running it reports that error. */
export function keysOfStreamRead(args: readonly Buffer[]): readonly Buffer[] {
  return unlessRefused(() => parseStreamRead(args).keys) ?? [];
}

/** Reads the entries of one stream. Returns undefined if the reply should omit the stream. */
type Reader = () => readonly RespValue[] | undefined;

function plainReader(stream: Stream, position: Buffer, count: number): Reader {
  if (isSign(position, '>')) throw new Refused(NEW_WITHOUT_GROUP);
  if (isSign(position, '+')) {
    return () => {
      const last = endEntry(stream, 'last');
      return last && [replyOfEntry(last)];
    };
  }
  const after = isSign(position, '$') ? ID_MAX : idOf(position);
  return () => {
    const entries = stream.limits.gather(
      sliceOf(stream.entries({ first: after + 1n, last: ID_MAX, expected: count }), 0, count),
    );
    return entries.length === 0 ? undefined : entries.map(replyOfEntry);
  };
}

function groupReader(stream: Stream, key: Buffer, position: Buffer, read: StreamRead, isWoken: boolean): Reader {
  const { group: name, consumer } = read.member as NonNullable<StreamRead['member']>;
  if (stream.group(name) === undefined)
    throw new Refused(`NOGROUP No such key '${key}' or consumer group '${name}' in XREADGROUP with GROUP option`);
  if (isSign(position, '$') || isSign(position, '+'))
    throw new Refused(
      `ERR The ${position} ID is meaningless in the context of XREADGROUP: use > for new entries, or an ID for the pending entries of this consumer`,
    );
  const after = isSign(position, '>') ? ID_MAX : idOf(position);
  return () => {
    // Look up the group again: the command may name one stream twice, and the first read may have changed the group.
    const group = stream.group(name) as Group;
    const replies = after === ID_MAX ? readNew(group, consumer, read) : readPending(group, consumer, after, read.count);
    const isActive = replies !== undefined && after === ID_MAX && read.tracksPending;
    // A blocked client that finds nothing must not write, because the write would wake it again.
    if (replies !== undefined || !isWoken) group.seeConsumer(consumer, { isActive });
    return replies;
  };
}

function readNew(group: Group, consumer: Buffer, { count, tracksPending }: StreamRead): ReturnType<Reader> {
  const { nowMs: deliveredAtMs, limits } = group.stream;
  // Limit the count, because all entries are marked as pending in one write, whose size is limited. Further entries are
  // left for the next read.
  const entries = group.takeNew(Math.min(count, Math.floor(limits.changesMax / 4)));
  if (tracksPending) for (const { id } of entries) group.setPending({ id, consumer, deliveredAtMs, deliveries: 1n });
  return entries.length === 0 ? undefined : entries.map(replyOfEntry);
}

function readPending(group: Group, consumer: Buffer, after: StreamId, count: number): readonly RespValue[] {
  const { stream } = group;
  const most = Math.min(count, Math.floor(stream.limits.changesMax / 4));
  const owned = stream.limits.gather(sliceOf(group.pending({ first: after + 1n, last: ID_MAX }, consumer), 0, most));
  return owned.flatMap((pending): readonly RespValue[] => {
    const entries = entriesAt(stream, pending.id);
    if (entries.length === 0) return [[textOfId(pending.id), NO_ARRAY]];
    group.setPending({ ...pending, deliveredAtMs: stream.nowMs, deliveries: pending.deliveries + 1n });
    return entries.map(replyOfEntry);
  });
}

/** Runs XREAD or XREADGROUP without blocking. `isWoken` is true if a blocked client is retrying the command. */
export function xread(store: Store, args: readonly Buffer[], isWoken = false): RespValue {
  const read = parseStreamRead(args);
  const readers = read.keys.map((key, i) => {
    const [stream, position] = [store.collection(key, 'stream'), args[read.firstIdAt + i] as Buffer];
    return read.member ? groupReader(stream, key, position, read, isWoken) : plainReader(stream, position, read.count);
  });
  const entries = readers.flatMap((reader, i) => {
    const replies = reader();
    return replies === undefined ? [] : [[read.keys[i] as Buffer, replies] as const];
  });
  return entries.length === 0 ? NO_ARRAY : { kind: 'map', entries, isNested: true };
}
