/**
 * Rewrites checkpoints as one that has each record once. BackupReader finds the same keys in it, since it would merge
 * the records in the same way. Indexes, hashes, flushed generations and the members' own state are left out.
 */
import { Buffer } from 'node:buffer';
import { Engine, type FileSystem } from '@kvd/lsm';
import { directoryImage, type FileImage, SPLICE_OPERATOR } from '@kvd/lsm/internal';
import { encodeRecord, FAMILY, KeyspaceTable, storageKey } from '@kvd/replication';
import { afterPrefix, bufferOf } from '../../consistent/pages/binary.ts';
import { loadKeyspaces, TABLE_KEY } from '../../cluster/keyspaces/registry.ts';
import { MERGE_OPERATOR } from '../../always-writable/replica/records/slot-sums.ts';
import { MergedRecords } from './merged-records.ts';

const TABLE_SIZE_BYTES = 7 * 2 ** 20;
export const ENGINE_OPTIONS = {
  ...{ readOnly: true, leakWarningMs: 0 },
  ...{ memtableSizeBytes: 2 ** 16, blockCacheSizeBytes: 2 ** 20, openTablesSizeBytes: 2 ** 22 },
} as const;

type Entries = Generator<readonly [key: Buffer, value: Buffer]>;

/**
 * The directories hold checkpoints of members, or one of a consistent database, of which `prefixes` may choose shards.
 * Throws as the engine does.
 */
export async function* compactCheckpoint(
  kind: 'members' | 'consistent',
  directories: readonly string[],
  fileSystem: FileSystem,
  prefixes: readonly string[] = [''],
): AsyncGenerator<FileImage> {
  const mergeOperatorName = kind === 'members' ? MERGE_OPERATOR : SPLICE_OPERATOR;
  const engines: Engine[] = [];
  try {
    for (const directory of directories)
      engines.push(await Engine.open(directory, { ...ENGINE_OPTIONS, mergeOperatorName }, { fileSystem }));
    const entries = kind === 'members' ? mergedEntries(engines) : entriesUnder(engines[0] as Engine, prefixes);
    yield* directoryImage(entries, { mergeOperatorName, tableSizeBytes: TABLE_SIZE_BYTES });
  } finally {
    await Promise.all(engines.map((engine) => engine.close()));
  }
}

function* mergedEntries(engines: readonly Engine[]): Entries {
  const table = engines.reduce((merged, engine) => merged.merge(loadKeyspaces(engine)), KeyspaceTable.EMPTY);
  using records = new MergedRecords(engines, table);
  for (let address = records.address; address !== undefined; address = records.address) {
    const record = records.takeEncoded(address);
    yield [storageKey(address, FAMILY.records), Buffer.isBuffer(record) ? record : encodeRecord(record)];
  }
  // The node-local area sorts after all slots.
  yield [TABLE_KEY, table.encode()];
}

function* entriesUnder(engine: Engine, prefixes: readonly string[]): Entries {
  for (const prefix of prefixes.toSorted()) {
    using cursor = engine.cursor(prefix === '' ? {} : { gte: bufferOf(prefix), lt: bufferOf(afterPrefix(prefix)) });
    while (cursor.next()) yield [cursor.key, cursor.value];
  }
}
