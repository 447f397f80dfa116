/** Loads the keys that commands name, so that their waits for the disk overlap. The commands report any error. */
import { overlapReads } from '@kvd/lsm/internal';
import type { Command } from '@kvd/redis';
import type { CommandTable } from '../../database/database.ts';
import { keysNamed, specOf, unwrapped } from '../../database/executor/internal-commands.ts';
import { KEY_BYTES_MAX } from '../../settings/config.ts';
import type { Partition } from '../log/replica-storage.ts';
import { HEADER_ADDRESS, keyAddress, pageAddress } from '../pages/addresses.ts';
import { bufferOf } from '../pages/binary.ts';
import type { RecordCache } from '../pages/record-cache.ts';
import { type Header, isPagedString, type KeyRecord } from '../pages/records.ts';
import type { Transaction } from '../protocol.ts';

const KEYS_MAX = 1024;

export interface KeyPrefetch {
  readonly partition: Partition;
  readonly cache: RecordCache;
  readonly commandTable: CommandTable;
}

/** The keys' records go into the record cache. Then the first part of each large string goes into the page cache. */
export function prefetchKeys(
  { partition: { engine, prefix }, cache, commandTable }: KeyPrefetch,
  commands: Iterable<Command>,
  done: () => void,
): void {
  const named: { readonly key: Buffer; readonly needsValue: boolean }[] = [];
  for (const command of commands) {
    const needsValue = !specOf(commandTable, unwrapped(command))?.needsNoValue;
    for (const key of keysNamed(commandTable, command))
      if (key.length <= KEY_BYTES_MAX && named.length < KEYS_MAX) named.push({ key, needsValue });
    if (named.length === KEYS_MAX) break;
  }
  const parts: Buffer[] = [];
  const read = (index: number): boolean => {
    const { key, needsValue } = named[index] as (typeof named)[number];
    const generation = (cache.get(HEADER_ADDRESS) as Header | undefined)?.generation ?? 0;
    const address = keyAddress(generation, key);
    if (!cache.tryLoad(address)) return false;
    const record = cache.get(address) as KeyRecord | undefined;
    const first = needsValue && record !== undefined && isPagedString(record) && record.roots[0]?.children[0];
    if (typeof first === 'number')
      parts.push(bufferOf(prefix + pageAddress(generation, (record as KeyRecord).objectId, 0, first)));
    return true;
  };
  overlapReads(engine, {
    count: named.length,
    read,
    done: () => (parts.length === 0 ? done() : engine.prefetch(parts, done)),
  });
}

export function* commandsOf(transactions: Iterable<Pick<Transaction, 'commands'>>): Generator<Command> {
  for (const { commands } of transactions) yield* commands;
}
