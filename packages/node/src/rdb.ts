/** `@kvd/node/rdb`: Redis's RDB files and DUMP payloads. It loads nothing else of the node. */
export type { ByteSource, RdbElement, RdbEntry, RdbLibrary, RdbSummary, RdbValue, ValueType } from '@kvd/redis/rdb';
export { buildDumpPayload, checkRdb, readDumpPayload, readRdb, StringTooLarge } from '@kvd/redis/rdb';
export type { StreamId, StreamItem } from '@kvd/redis/rdb';
export { elementOfItem, itemOfElement, replayable, streamId, textOfId, UNKNOWN_COUNT } from '@kvd/redis/rdb';
export { NodeError } from './errors.ts';
