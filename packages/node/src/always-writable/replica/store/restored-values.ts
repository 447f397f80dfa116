/** Stores the values of RESTORE. A checksum only detects accidents, so all that other commands rely on is checked. */
import { Buffer } from 'node:buffer';
import type { KeyType } from '@kvd/replication';
import {
  asRefusal,
  BAD_DATA,
  formatDouble,
  readScore,
  type RedisValue,
  refuse,
  Refused,
  StringTooLarge,
  valueTooLarge,
} from '@kvd/redis';
import type { Transaction } from '../transactions/transaction.ts';
import { isPosition, positionBetween } from './list-positions.ts';
import { checkStored, storedOfElement } from './streams/conversion.ts';
import { type Content, type CopiedElement, mayCopy, writeContent } from './contents.ts';

const DEADLINE_MS_MAX = 2 ** 53 - 2;

/** Counts each element against the transaction's limits as it is decoded. Throws Refused. */
export function restoreContent(transaction: Transaction, key: Buffer, decoded: Content, deadlineMs?: number): void {
  const elements: CopiedElement[] = [];
  for (const element of checked(decoded, transaction.valueBytesMax)) {
    transaction.mayChange(elements.push(element));
    mayCopy(transaction, element.name, element.value);
  }
  if (elements.length === 0 || (decoded.type === 'string' && elements.length > 1)) throw new Refused(BAD_DATA);
  if (deadlineMs !== undefined && deadlineMs <= transaction.nowMs) transaction.delete(key);
  else writeContent(transaction, key, { type: decoded.type, elements }, deadlineMs);
}

/** Yields the elements that are valid, and throws Refused at the first that is not. */
export function* checked({ type, elements }: Content, valueBytesMax: number): Generator<CopiedElement> {
  try {
    for (const element of elements) {
      const sizeBytes = Math.max(element.name.length, element.value.length);
      if (sizeBytes > valueBytesMax) refuse(valueTooLarge(sizeBytes, valueBytesMax));
      checkElement(type, element);
      yield element;
    }
  } catch (error) {
    if (error instanceof StringTooLarge) refuse(valueTooLarge(error.sizeBytes, valueBytesMax));
    throw asRefusal(error);
  }
}

function checkElement(type: KeyType, { name, value, deadlineMs }: CopiedElement): void {
  if (type === 'zset') readScore(value, BAD_DATA);
  if (type === 'list' && !isPosition(name)) throw new Refused(BAD_DATA);
  if (type === 'stream') checkStored({ name, value });
  if (deadlineMs === undefined) return;
  const isValid = type === 'hash' && Number.isInteger(deadlineMs) && deadlineMs > 0 && deadlineMs <= DEADLINE_MS_MAX;
  if (!isValid) throw new Refused(BAD_DATA);
}

/** `mark` returns the unique bytes for the name of a list element or stream entry. */
export function* storedElements({ type, elements }: RedisValue, mark: () => Buffer): Generator<CopiedElement> {
  let position: Buffer | undefined;
  for (const element of elements()) {
    const { score, expiresAtMs } = element;
    const { name, value } = type === 'stream' ? storedOfElement(element, mark) : element;
    if (type === 'list') position = positionBetween(position, undefined, mark());
    const stored = score === undefined ? value : Buffer.from(formatDouble(score));
    yield { name: position ?? name, value: stored, deadlineMs: expiresAtMs };
  }
}
