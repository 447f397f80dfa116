/** `@kvd/redis/rdb`: Redis's RDB files and DUMP payloads. It loads nothing else of the package. */
export { FormatError } from '../errors.ts';
export { readDumpPayload } from './dump-payload.ts';
export { buildDumpPayload } from './writing/payload-builder.ts';
export type { ByteSource } from './rdb-cursor.ts';
export {
  BadDocument,
  isCollectionType,
  typeOfName,
  type RdbElement,
  type RdbValue,
  StringTooLarge,
  type ValueType,
} from './rdb-format.ts';
export { checkRdb, libraryOfCode, type RdbLibrary, type RdbSummary, readRdb } from './rdb-reader.ts';
export { type DocumentElement, elementOfDocument, mayChangeAsText } from './rdb-json.ts';
export * from './stream-elements.ts';
export { chunksOf, commandsToAdd, stringCommands } from './value-commands.ts';
export { formatDouble as textOfScore } from '../resp/encoder.ts';
export { Glob } from '../arguments/glob.ts';
export { NotInTarget, type RdbTarget, rdbTargetOf } from './writing/rdb-targets.ts';
export { RdbWriter } from './writing/rdb-writer.ts';
