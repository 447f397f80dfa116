/** GET MGET MSET STRLEN GETRANGE SUBSTR. */
import { Buffer } from 'node:buffer';
import { refuse, wrongArity } from '../errors.ts';
import { NOTHING, OK } from '../resp/value.ts';
import { type DataCommand, noElements, type Read, readFamily, type Run, runFamily } from '../command.ts';
import { int64Of } from '../arguments/arguments.ts';
import { LongRead } from '../long-read.ts';
import type { KeyReader, Store, StringView } from '../store.ts';
import { EMPTY_STRING, viewOfBytes } from './parts.ts';

const PIECE_BYTES = 256 * 1024;

const get: Read = (reader, args) => reader.stringOf(args[1] as Buffer) ?? null;
const strlen: Read = (reader, args) => reader.lengthOf?.(args[1] as Buffer) ?? viewOf(reader, args).length;

const getrange: Read = (reader, args) => {
  const [view, from, until] = rangeOf(reader, args);
  return view.slice(from, until);
};

/** The same two commands on a store, whose string may be too large for the memory. */
const getInPieces: Run = (store, args) => {
  if (store.strings === undefined) return get(store, args);
  const view = store.strings.view(args[1] as Buffer);
  return view === undefined ? null : replyWith(store, view, 0, view.length);
};
const getrangeInPieces: Run = (store, args) =>
  store.strings === undefined ? getrange(store, args) : replyWith(store, ...rangeOf(store, args));

function viewOf(reader: KeyReader, args: readonly Buffer[]): StringView {
  if (reader.strings === undefined) return viewOfBytes(reader.stringOf(args[1] as Buffer) ?? NOTHING);
  return reader.strings.view(args[1] as Buffer) ?? EMPTY_STRING;
}

/**
 * GETRANGE includes both ends, and counts a negative position from the end. As in Redis, a position before the value
 * means its start, and a range beyond its end is cut off.
 */
function rangeOf(reader: KeyReader, args: readonly Buffer[]): readonly [StringView, from: number, until: number] {
  const [first, last, view] = [int64Of(args[2]), int64Of(args[3]), viewOf(reader, args)];
  if (first < 0n && last < 0n && first > last) return [view, 0, 0];
  const place = (at: bigint): number => Math.max(0, Number(at) + (at < 0n ? view.length : 0));
  const until = Math.min(place(last) + 1, view.length);
  return [view, Math.min(place(first), until), until];
}

function replyWith(store: Store, view: StringView, from: number, until: number): ReturnType<Run> {
  if (until - from > store.valueBytesMax && store.isLoneRead) return inPieces(view, from, until);
  store.budget.borrow(until - from);
  return view.slice(from, until);
}

function inPieces(view: StringView, from: number, until: number): LongRead<Buffer> {
  function* items(): Generator<Buffer> {
    yield Buffer.from(`$${until - from}\r\n`);
    for (let at = from; at < until; at += PIECE_BYTES) yield view.slice(at, Math.min(until, at + PIECE_BYTES));
    yield Buffer.from('\r\n');
  }
  const count = 2 + Math.ceil((until - from) / PIECE_BYTES);
  return new LongRead({ shape: 'one', count, items, reply: (bytes) => [{ kind: 'encoded', bytes }] });
}

export const mget: Read = (reader, args) => args.slice(1).map((key) => reader.peek(key) ?? null);

const mset: Run = (store, args) => {
  if (args.length % 2 === 0) refuse(wrongArity('mset'));
  for (let i = 1; i < args.length; i += 2) store.write.set(args[i] as Buffer, args[i + 1] as Buffer);
  return OK;
};

const STRING = { group: 'string', elementsOf: noElements } as const;
const READS = { ...STRING, flags: ['readonly', 'fast'], keyFlags: ['RO', 'access'] } as const;
const reads = readFamily(READS);
const writes = runFamily({ ...STRING, flags: ['write', 'denyoom'], keyFlags: ['OW', 'update'] });

export const STRING_COMMANDS: readonly DataCommand[] = [
  { ...reads('get', 2, get), run: getInPieces },
  { ...reads('getrange', 4, getrange, { flags: ['readonly'] }), run: getrangeInPieces },
  { ...reads('substr', 4, getrange, { flags: ['readonly'] }), run: getrangeInPieces },
  reads('strlen', 2, strlen, { keyFlags: ['RO'], needsNoValue: true }),
  reads('mget', -2, mget, { lastKey: -1 }),
  writes('mset', -3, mset, { lastKey: -1, keyStep: 2 }),
];
