/** The function libraries in the keyspace table: one line for each name. docs/internals/formats.md "Keyspace table". */
import { Buffer } from 'node:buffer';
import { overLimit } from '../errors.ts';
import { bytes, type Field, list, nodeId, number, structure, text, time } from '../wire/fields.ts';
import type { NamedLine } from './named-lines.ts';

/** Members exchange the whole table. A merge may exceed these limits, because it must drop nothing. */
export const LIBRARIES_BYTES_MAX = 8 * 1024 * 1024;
const LIBRARY_NAMES_MAX = 65_536;

/** Its definition lists the functions, so that a node finds them without running the code. */
export interface LibraryEntry extends NamedLine {
  /** Empty if the library was deleted. */
  readonly code: Uint8Array;
}

export type Libraries = ReadonlyMap<string, LibraryEntry>;

/** A view would keep the whole encoded table in memory. */
const code: Field<Uint8Array> = { ...bytes, read: (reader) => Buffer.from(reader.sized()) };

export const librariesField = list(
  structure<LibraryEntry>({ name: text, version: number, hybridTime: time, actor: nodeId, definition: text, code }),
);

/** Throws REPLICATION_KEYSPACE_LIMIT. A change that adds neither bytes nor names is never refused. */
export function withLibraries(before: Libraries, lines: readonly Omit<LibraryEntry, 'version'>[]): Libraries {
  const made = new Map(before);
  for (const line of lines) made.set(line.name, { ...line, version: (before.get(line.name)?.version ?? 0) + 1 });
  if (made.size > Math.max(LIBRARY_NAMES_MAX, before.size))
    throw overLimit(`there are ${LIBRARY_NAMES_MAX} library names, deleted ones included; use one of them again`);
  if (sizeOf(made) > Math.max(LIBRARIES_BYTES_MAX, sizeOf(before)))
    throw overLimit(`all function libraries together would have more than ${LIBRARIES_BYTES_MAX} bytes; delete some`);
  return made;
}

function sizeOf(libraries: Libraries): number {
  return [...libraries.values()].reduce((sum, line) => sum + line.code.length + line.definition.length, 0);
}
