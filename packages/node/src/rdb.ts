/** `@kvd/node/rdb`: Redis's RDB files and DUMP payloads. It loads nothing else of the node. */
export {
  type ByteSource,
  buildDumpPayload,
  checkRdb,
  elementOfItem,
  itemOfElement,
  type RdbElement,
  type RdbLibrary,
  type RdbSummary,
  type RdbValue,
  readDumpPayload,
  readRdb,
  replayable,
  type StreamId,
  type StreamItem,
  StringTooLarge,
  streamId,
  textOfId,
  UNKNOWN_COUNT,
  type ValueType,
} from '@kvd/redis/rdb';
export { NodeError } from './errors.ts';
