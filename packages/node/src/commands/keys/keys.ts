/** DEL UNLINK EXISTS TOUCH TYPE. */
import {
  type Consistency,
  type DeleteOperation,
  encodeSeen,
  isLive,
  type KeyType,
  seenIn,
  typeOfValue,
  type WriteOperation,
} from '@kvd/replication';
import { simple } from '../../resp/value.ts';
import type { Transaction } from '../../shard/transaction.ts';
import type { Call, CommandSpec } from '../command-spec.ts';
import {
  firstsOf,
  hasNoParts,
  keyProblem,
  operate,
  readRecord,
  readWinner,
  withConsistency,
  withEach,
} from '../common/records.ts';
import { scatter, type Settled } from '../common/scatter.ts';

const DELETE: DeleteOperation = Object.freeze({ type: 'delete', supersedes: 'held', answer: 'presence' });

/** Counts those that were there. A delete of an absent key writes nothing. */
function del(call: Call): void {
  const { args } = call;
  for (let i = 1; i < args.length; i++) {
    const problem = keyProblem(args[i] as Buffer);
    if (problem !== undefined) return call.reply(problem);
  }
  const isNew = firstsOf();
  scatter<boolean>(
    call.services.budget,
    args.length - 1,
    (index, settled) => {
      const key = args[index + 1] as Buffer;
      if (!isNew(key)) return settled(false);
      withEach(call, key, settled, (consistency) => deleteKey(call, consistency, key, settled));
    },
    (deleted, failed) => call.reply(failed ?? deleted.filter(Boolean).length),
  );
}

/**
 * If the coordinator finds nothing, R replicas are read before the client is answered. So a value that was written
 * while the coordinator was unreachable is deleted too, with the context that was read.
 */
function deleteKey(call: Call, consistency: Consistency, key: Buffer, settled: Settled<boolean>): void {
  operate(call, consistency, key, DELETE, (result, failed) => {
    if (result === undefined || result.applied || failed !== undefined) return settled(result?.applied, failed);
    readRecord(call, consistency, key, (record, unread) => {
      if (record === undefined || !isLive(record, call.services.nowMs())) return settled(false, unread);
      const seen: WriteOperation = { ...DELETE, supersedes: encodeSeen(seenIn(record)) };
      operate(call, consistency, key, seen, (again, unwritten) => settled(again?.applied, unwritten));
    });
  });
}

function exists(call: Call): void {
  const one = (index: number, settled: Settled<boolean>): void => {
    const key = call.args[index + 1] as Buffer;
    withEach(call, key, settled, (consistency) =>
      readType(call, consistency, key, (found, failed) => settled(found !== undefined, failed)),
    );
  };
  scatter<boolean>(
    call.services.budget,
    call.args.length - 1,
    one,
    (found, failed) => call.reply(failed ?? found.filter(Boolean).length),
    { mayRepeat: true },
  );
}

function type(call: Call): void {
  const key = call.args[1] as Buffer;
  withConsistency(call, key, (consistency) =>
    readType(call, consistency, key, (found, failed) => call.reply(failed ?? simple(found ?? 'none'))),
  );
}

/** Undefined: there is no such key. */
function readType(call: Call, consistency: Consistency, key: Buffer, settled: Settled<KeyType>): void {
  readWinner(call, consistency, key, (value, failed) => {
    const found = value && typeOfValue(value);
    if (found === undefined || found === 'string') return settled(found, failed);
    hasNoParts(call, consistency, key, (isGone) => settled(isGone ? undefined : found));
  });
}

function typeIn(transaction: Transaction, key: Buffer): KeyType | undefined {
  const found = transaction.typeOf(key);
  return found !== undefined && found !== 'string' && transaction.collection(key, found).size === 0 ? undefined : found;
}

const ALL_KEYS = { firstKey: 1, lastKey: -1, keyStep: 1 } as const;
const REMOVES = { ...ALL_KEYS, keyFlags: ['RM', 'delete'], group: 'generic', handler: del } as const;

const COUNTS = {
  arity: -2,
  flags: ['readonly', 'fast'],
  ...ALL_KEYS,
  keyFlags: ['RO'],
  local: true,
  group: 'generic',
  handler: exists,
  run: (transaction: Transaction, keys: readonly Buffer[]) =>
    keys.slice(1).filter((key) => typeIn(transaction, key) !== undefined).length,
} as const;

export const KEY_COMMANDS: readonly CommandSpec[] = [
  {
    name: 'del',
    arity: -2,
    flags: ['write'],
    ...REMOVES,
  },
  {
    name: 'unlink',
    arity: -2,
    flags: ['write', 'fast'],
    ...REMOVES,
  },
  {
    name: 'exists',
    ...COUNTS,
  },
  {
    name: 'touch',
    ...COUNTS,
  },
  {
    name: 'type',
    arity: 2,
    flags: ['readonly', 'fast'],
    firstKey: 1,
    lastKey: 1,
    keyStep: 1,
    keyFlags: ['RO'],
    local: true,
    group: 'generic',
    handler: type,
    run: (transaction, [, key]) => simple(typeIn(transaction, key as Buffer) ?? 'none'),
  },
];
