/** Writes several strings as the siblings of one key, for RENAME, COPY, MOVE and `KVD.LOAD SIBLINGS`. */
import { Buffer } from 'node:buffer';
import { NOTHING, Refused } from '@kvd/redis';
import { deadlineMsOf, hasSeveralTypes, valuesToCopy } from '@kvd/replication';
import { HAS_SEVERAL_TYPES, refusalOfSiblings } from '../../../database/executor/internal-commands.ts';
import { putWith } from '../../../database/executor/key-operations.ts';
import type { Transaction } from '../transactions/transaction.ts';
import { mayCopy } from './contents.ts';

export interface Sibling {
  readonly value: Buffer;
  readonly deadline: number | undefined;
}

/** The siblings of an existing key, with the one that GET returns last. Undefined unless the key has a conflict. */
export function siblingsOf(transaction: Transaction, key: Buffer): readonly Sibling[] | undefined {
  const record = transaction.recordOf(key);
  if (record === undefined || record.values.length === 1) return undefined;
  return valuesToCopy(record, transaction.nowMs)?.map((sibling) => {
    mayCopy(transaction, NOTHING, sibling.bytes);
    return { value: Buffer.from(sibling.bytes), deadline: deadlineMsOf(sibling) };
  });
}

/** Throws Refused if a copy of the key would lack a sibling of another type. */
export function checkHasOneType(transaction: Transaction, key: Buffer): void {
  const record = transaction.recordOf(key);
  if (record !== undefined && hasSeveralTypes(record, transaction.nowMs) && transaction.keepsSiblings(key))
    throw new Refused(HAS_SEVERAL_TYPES);
}

/** Throws Refused if the key would keep only one of several siblings. */
export function checkKeepsSiblings(transaction: Transaction, key: Buffer): void {
  if (!transaction.keepsSiblings(key)) throw new Refused(refusalOfSiblings('a keyspace with the rule lww'));
}

/** Replaces whatever the key held. GET returns the last sibling. */
export function writeSiblings(transaction: Transaction, key: Buffer, siblings: readonly Sibling[]): void {
  for (const [i, { value, deadline }] of siblings.entries()) {
    const expiry = deadline === undefined ? {} : { deadline };
    transaction.change(
      key,
      i === 0 ? putWith(value, expiry) : { type: 'put', value, supersedes: 'nothing', ...expiry },
    );
  }
}
