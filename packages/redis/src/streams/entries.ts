/** XADD XTRIM XDEL XSETID XLEN XRANGE XREVRANGE: the commands on a stream's entries. */
import { NO_SUCH_KEY, refuse, Refused, SYNTAX, wrongArity } from '../errors.ts';
import { greater, ID_MAX, SEQUENCE_MAX, type StreamId, streamId, textOfId } from '../rdb/stream-elements.ts';
import { NO_ARRAY, OK } from '../resp/value.ts';
import { sliceOf } from '../collections/ranks.ts';
import { inSlices } from '../long-read.ts';
import { inStepsIfLong } from '../long-work.ts';
import type { Run } from '../command.ts';
import { int64Of, integerOf, optionName } from '../arguments/arguments.ts';
import { boundOf, endEntry, idOf, INVALID_ID, isSign, replyOfEntry } from './ids.ts';
import type { Rest, Stream } from '../store.ts';
import { readTrimOptions, type Trim, trimStream } from './trimming.ts';

const TOO_SMALL = 'ERR The ID specified in XADD is equal or smaller than the target stream top item';
const EXHAUSTED = 'ERR The stream has exhausted the last possible ID, unable to add more items';

/** `*`, `ms-*` or a whole ID. */
type WantedId = { readonly kind: 'any' } | { readonly kind: 'in-ms' | 'exact'; readonly id: StreamId };

function wantedIdOf(argument: Buffer): WantedId {
  if (isSign(argument, '*')) return { kind: 'any' };
  if (argument.toString('latin1', argument.length - 2) !== '-*') return { kind: 'exact', id: idOf(argument) };
  const ms = argument.subarray(0, -2);
  if (ms.includes('-')) throw new Refused(INVALID_ID);
  return { kind: 'in-ms', id: idOf(ms) };
}

function newId(stream: Stream, wanted: WantedId): StreamId {
  const { lastId } = stream.totals;
  if (lastId === ID_MAX) throw new Refused(EXHAUSTED);
  if (wanted.kind === 'exact') {
    if (wanted.id <= lastId) throw new Refused(TOO_SMALL);
    // Of two concurrent commands that add the same ID, at most one may succeed.
    stream.watch();
    return wanted.id;
  }
  const least = wanted.kind === 'any' ? streamId(BigInt(stream.nowMs), 0n) : wanted.id;
  const id = stream.chooseId(greater(least, lastId + 1n));
  if (wanted.kind === 'in-ms' && id > (least | SEQUENCE_MAX)) throw new Refused(TOO_SMALL);
  if (id > ID_MAX) throw new Refused(EXHAUSTED);
  return id;
}

export const xadd: Run = (store, args) => {
  const { trim, mayCreate, end } = readTrimOptions(args, wantedIdOf);
  const fields = args.slice(end + 1);
  if (fields.length < 2 || fields.length % 2 === 1) refuse(wrongArity('xadd'));
  const wanted = wantedIdOf(args[end] as Buffer);
  if (wanted.kind === 'exact' && wanted.id === 0n)
    throw new Refused('ERR The ID specified in XADD must be greater than 0-0');
  const stream = store.collection(args[1] as Buffer, 'stream');
  if (!stream.exists && !mayCreate) return null;
  if (trim !== undefined) stream.prepareTrim?.(trim.maxLength);
  const id = newId(stream, wanted);
  stream.add(id, fields);
  const trimming = trim === undefined ? 0 : trimStream(stream, trim, 'xadd');
  return typeof trimming === 'number' ? textOfId(id) : inStepsIfLong(store, replyAfter(trimming, id));
};

function* replyAfter(trimming: Rest<number>, id: StreamId): Rest<string> {
  yield* trimming;
  return textOfId(id);
}

export const xtrim: Run = (store, args) => {
  const trim = readTrimOptions(args).trim as Trim;
  const trimming = trimStream(store.collection(args[1] as Buffer, 'stream'), trim, 'xtrim');
  return typeof trimming === 'number' ? trimming : inStepsIfLong(store, trimming);
};

export const xdel: Run = (store, args) => {
  const stream = store.collection(args[1] as Buffer, 'stream');
  if (!stream.exists) return 0;
  const ids = args.slice(2).map((argument) => idOf(argument));
  return stream.delete([...new Map(ids.map((id) => [String(id), id])).values()]);
};

/** XSETID key id [ENTRIESADDED count] [MAXDELETEDID id]. */
export const xsetid: Run = (store, args) => {
  const lastId = idOf(args[2]);
  const smaller = (than: string): Refused => new Refused(`ERR The ID specified in XSETID is smaller than the ${than}`);
  let added: bigint | undefined;
  let deletedId: bigint | undefined;
  for (let i = 3; i < args.length; i += 2) {
    const option = i + 1 < args.length ? optionName(args[i]) : '';
    if (option === 'ENTRIESADDED') {
      added = int64Of(args[i + 1]);
      if (added < 0n) throw new Refused('ERR entries_added must be positive');
    } else if (option === 'MAXDELETEDID') {
      deletedId = idOf(args[i + 1]);
      if (lastId < deletedId) throw smaller('provided max_deleted_entry_id');
    } else throw new Refused(SYNTAX);
  }
  const stream = store.collection(args[1] as Buffer, 'stream');
  if (!stream.exists) throw new Refused(NO_SUCH_KEY);
  const { totals } = stream;
  if (lastId < totals.maxDeletedId)
    throw new Refused('ERR The ID specified in XSETID is smaller than current max_deleted_entry_id');
  const top = endEntry(stream, 'last');
  if (top !== undefined && lastId < top.id) throw smaller('target stream top item');
  if (added !== undefined && added < stream.length)
    throw new Refused('ERR The entries_added specified in XSETID is smaller than the target stream length');
  // Redis takes 0-0 for "no change". In the change logs of 0.6.0, it undoes the effect of an XDEL that stands for a trim.
  if (deletedId === 0n && !store.appliesChanges) deletedId = undefined;
  stream.setTotals({ lastId, added: added ?? totals.added, maxDeletedId: deletedId ?? totals.maxDeletedId });
  return OK;
};

export const xlen: Run = (store, args) => store.collection(args[1] as Buffer, 'stream').length;

export function ranges(reverse: boolean): Run {
  return (store, args) => {
    const range = { first: boundOf(args[reverse ? 3 : 2], 'start'), last: boundOf(args[reverse ? 2 : 3], 'end') };
    let count = Infinity;
    for (let i = 4; i < args.length; i += 2) {
      if (optionName(args[i]) !== 'COUNT' || i + 1 === args.length) throw new Refused(SYNTAX);
      count = integerOf(args[i + 1]);
    }
    const stream = store.collection(args[1] as Buffer, 'stream');
    if (!stream.exists) return [];
    if (count <= 0) return NO_ARRAY;
    return inSlices(stream, {
      shape: 'array',
      items: () => sliceOf(stream.entries({ ...range, expected: count }, reverse), 0, count),
      reply: (entry) => [replyOfEntry(entry)],
    });
  };
}
