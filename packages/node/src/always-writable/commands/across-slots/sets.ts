/**
 * SINTER, SINTERCARD and SDIFF on sets that are in different slots, or very large. The entry node scans
 * one set, and asks the coordinators of the others about each page of members. So the cost follows the size of that
 * set: the smallest for an intersection, the first for a difference.
 */
import { Buffer } from 'node:buffer';
import {
  errorOf,
  firstsOf,
  inSetOrder,
  REPLY_BYTES_MAX,
  type RespValue,
  readCardinality,
  setOf,
  TOO_LARGE_TO_COLLECT,
} from '@kvd/redis';
import type { Call } from '../../../database/database.ts';
import { bulkStrings, bytesOfReply, integers, numberAt } from '../../../database/encoded-replies.ts';
import { overLimit } from '../../../resources/error-reply.ts';
import { GATHERED_MAX, TOO_MANY_TO_GATHER } from '../../replica/transactions/transaction-limits.ts';
import { runOneThere } from '../at-coordinator.ts';
import { type Settled, scatter } from './scatter.ts';

const PAGE_MEMBERS = '1000';

export interface Filter {
  /** True: keep the members that are in all other sets. False: those that are in none. */
  readonly isIntersection: boolean;
  /** If set, the reply is the number of members, up to this limit. */
  readonly countLimit?: number | undefined;
}

export function filterAcrossSlots(call: Call, keys: readonly Buffer[], filter: Filter): void {
  const [first, ...rest] = keys as [Buffer, ...Buffer[]];
  const distinct = filter.isIntersection ? keys.filter(firstsOf()) : [first, ...rest.filter(firstsOf())];
  const counted = (sizes: readonly (Buffer | undefined)[], failed: RespValue | undefined): void => {
    if (failed !== undefined) return call.reply(failed);
    const sets = distinct.map((key, i) => ({ key, size: numberAt(sizes[i] as Buffer).value }));
    if (filter.isIntersection) sets.sort((left, right) => left.size - right.size);
    const [scanned, ...others] = sets as [(typeof sets)[number], ...typeof sets];
    if (scanned.size === 0) return call.reply(filter.countLimit === undefined ? setOf([]) : 0);
    const asked = others.filter(({ size }) => size > 0).map(({ key }) => key);
    scan(call, scanned.key, asked, filter);
  };
  const count = (i: number, settled: Settled<Buffer>): void => read(call, ['SCARD', distinct[i] as Buffer], settled);
  scatter(call.services.scheduler, distinct.length, count, counted, { mayRepeat: true });
}

function scan(call: Call, key: Buffer, others: readonly Buffer[], { isIntersection, countLimit }: Filter): void {
  const kept: Buffer[] = [];
  let [count, bytes] = [0, 0];
  let last: Buffer | undefined;
  const nextPage = (from: Buffer | string): void =>
    read(call, ['SSCAN', key, from, 'COUNT', PAGE_MEMBERS], (reply, failed) => {
      if (reply === undefined) return call.reply(failed as RespValue);
      const [cursor, ...page] = bulkStrings(reply) as [Buffer, ...Buffer[]];
      // The pages of a longer scan come in name order, but a scan may start again.
      const members = page.filter((member) => last === undefined || Buffer.compare(member, last) > 0);
      last = members.at(-1) ?? last;
      ask(cursor, members, 0);
    });
  const ask = (cursor: Buffer, members: readonly Buffer[], index: number): void => {
    const other = others[index];
    if (other === undefined || members.length === 0) return keep(cursor, members);
    read(call, ['SMISMEMBER', other, ...members], (reply, failed) => {
      if (reply === undefined) return call.reply(failed as RespValue);
      const found = integers(reply);
      const left = members.filter((_, i) => (found[i] === 1) === isIntersection);
      call.services.scheduler.later(() => ask(cursor, left, index + 1));
    });
  };
  const keep = (cursor: Buffer, members: readonly Buffer[]): void => {
    count += members.length;
    if (countLimit === undefined) {
      // Copied, because a view would keep its whole page in memory.
      for (const member of members) kept.push(Buffer.from(member));
      for (const member of members) bytes += member.length;
      if (count > GATHERED_MAX) return call.reply(overLimit(TOO_MANY_TO_GATHER));
      if (bytes > REPLY_BYTES_MAX) return call.reply(TOO_LARGE_TO_COLLECT);
    }
    if (String(cursor) !== '0' && count < (countLimit ?? Infinity))
      call.services.scheduler.later(() => nextPage(cursor));
    else call.reply(countLimit === undefined ? setOf(inSetOrder(kept)) : Math.min(count, countLimit));
  };
  nextPage('0');
}

/** Runs a read of one key at its coordinator, and gives the reply in RESP2. */
function read(call: Call, words: readonly (Buffer | string)[], settled: Settled<Buffer>): void {
  const args = words.map((word) => (typeof word === 'string' ? Buffer.from(word) : word));
  const what = { commands: [args], keys: [args[1] as Buffer], isReadOnly: true, protocol: 2 } as const;
  runOneThere(call, what, (reply) =>
    errorOf(reply) === undefined ? settled(bytesOfReply(reply)) : settled(undefined, reply),
  );
}

export function sintercardAcrossSlots(call: Call): void {
  const wanted = readCardinality(call.args);
  filterAcrossSlots(call, wanted.keys, { isIntersection: true, countLimit: wanted.limit });
}
