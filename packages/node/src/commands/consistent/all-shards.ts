/** The commands on a whole database that has several shards. Each shard answers for a moment of its own. */
import {
  type Command,
  errorOf,
  failure,
  OK,
  readScanOptions,
  Refused,
  replyTooLarge,
  type RespValue,
} from '@kvd/redis';
import { shardsOf } from '../../keyspaces/database-layout.ts';
import { type Call, derivedCall, type Handler } from '../command-spec.ts';
import { bulkStrings, bytesOfReply, isNothing, numberAt } from '../common/encoded-replies.ts';
import { checkFlushOptions } from '../keys/flush.ts';
import { askShard, encoded, flushProblem } from './requests.ts';

/** A cursor is this many times the shard, plus the shard's own cursor. */
export const CURSORS_PER_SHARD: number = 2 ** 32;
export const SCAN_COUNT_MAX = 10_000;
const KEYS_BYTES_MAX = 64 * 1024 * 1024;
const DBSIZE: Command = [Buffer.from('DBSIZE')];

/** Throws Refused. */
export function cursorOf(argument: Buffer | undefined): number {
  const cursor = String(argument);
  if (!/^\d{1,20}$/.test(cursor) || BigInt(cursor) >= 2n ** 64n) throw new Refused('ERR invalid cursor');
  return Number(cursor);
}

function shardCount({ services }: Call): number {
  return shardsOf(services.generation());
}

/** Waits for all shards. The client gets the first error. */
function askAll(call: Call, args: Command, done: (replies: readonly Buffer[]) => void): void {
  const [replies, shards]: [RespValue[], number] = [[], shardCount(call)];
  const reply = (value: RespValue): void => {
    if (replies.push(value) < shards) return;
    const error = replies.find((each) => errorOf(each) !== undefined);
    if (error === undefined) done(replies.map(bytesOfReply));
    else call.reply(error);
  };
  for (let shard = 0; shard < shards; shard++)
    askShard(derivedCall(call, { reply }), { shard, args }, (bytes) => reply(encoded(bytes)));
}

const dbsize: Handler = (call) =>
  askAll(call, DBSIZE, (counts) => call.reply(counts.reduce((sum, count) => sum + numberAt(count).value, 0)));

/** It first checks that all shards serve, so that an outage seldom leaves the database half emptied. */
const flushdb: Handler = (call) => {
  checkFlushOptions(call.args);
  const problem = flushProblem(call.services, call.args);
  if (problem !== undefined) return call.reply(problem);
  const reply = (error: RespValue): void =>
    call.reply(failure(`UNCERTAIN kvd: only some shards were emptied: ${errorOf(error)}`));
  const tagged = [call.args[0] as Buffer, Buffer.from(`${call.services.runtime.random.uint32()}`)];
  askAll(call, DBSIZE, () => askAll(derivedCall(call, { reply }), tagged, () => call.reply(OK)));
};

const keys: Handler = (call) => {
  const parts: Buffer[] = [];
  let [count, bytes] = [0, 0];
  const from = (shard: number): void => {
    if (bytes > KEYS_BYTES_MAX) return call.reply(replyTooLarge(KEYS_BYTES_MAX));
    if (shard >= shardCount(call)) return call.reply(encoded(Buffer.concat([Buffer.from(`*${count}\r\n`), ...parts])));
    askShard(call, { shard, args: call.args }, (reply) => {
      parts.push(reply.subarray(reply.indexOf('\n') + 1));
      [count, bytes] = [count + numberAt(reply).value, bytes + reply.length];
      from(shard + 1);
    });
  };
  from(0);
};

/** A page goes on into the next shards while they are small. */
const scan: Handler = (call) => {
  const first = cursorOf(call.args[1]);
  const wanted = Math.min(readScanOptions(call.args, 'keys').count, SCAN_COUNT_MAX);
  let found: readonly Buffer[] = [];
  const from = (shard: number, cursor: number): void => {
    if (shard >= shardCount(call)) return call.reply(['0', found]);
    if (found.length >= wanted) return call.reply([`${shard * CURSORS_PER_SHARD}`, found]);
    askShard(call, { shard, args: call.args.with(1, Buffer.from(`${cursor}`)) }, (page) => {
      const [next, ...names] = bulkStrings(page);
      found = found.concat(names);
      if (Number(next) === 0) from(shard + 1, 0);
      else call.reply([`${shard * CURSORS_PER_SHARD + Number(next)}`, found]);
    });
  };
  from(Math.floor(first / CURSORS_PER_SHARD), first % CURSORS_PER_SHARD);
};

const randomkey: Handler = (call) => {
  const [shards, first] = [shardCount(call), call.services.runtime.random.uint32()];
  const from = (tried: number): void =>
    askShard(call, { shard: (first + tried) % shards, args: call.args }, (key) =>
      isNothing(encoded(key)) && tried + 1 < shards ? from(tried + 1) : call.reply(encoded(key)),
    );
  from(0);
};

export const ON_ALL_SHARDS: Readonly<Record<string, Handler>> = { dbsize, flushdb, keys, randomkey, scan };
