/** What the MANIFEST's property bag says of a table, for the picker: counts that make a table worth rewriting. */
import { encodeReferences } from '../../blob/table-references.ts';
import { readUInt64LE } from '../../encoding/encoding.ts';
import * as properties from '../../sstable/properties.ts';
import type { TableMeta } from '../../version/version.ts';
import type { TableOutput } from '../job.ts';

type TableCounts = Pick<TableOutput, 'deletes' | 'rangeDeletes' | 'superseded' | 'dataBytes' | 'references'>;

/** The properties to record of a new table. Counts of zero are left out. */
export function factsOf({
  deletes,
  rangeDeletes,
  superseded = 0,
  dataBytes,
  references,
}: TableCounts): ReadonlyMap<string, Buffer> {
  const facts = new Map([[properties.PROPERTY_DATA_BYTES, properties.encodeNumber(dataBytes)]]);
  if (deletes > 0) facts.set(properties.PROPERTY_DELETES, properties.encodeNumber(deletes));
  if (rangeDeletes > 0) facts.set(properties.PROPERTY_RANGE_DELETES, properties.encodeNumber(rangeDeletes));
  if (superseded > 0) facts.set(properties.PROPERTY_SUPERSEDED, properties.encodeNumber(superseded));
  if (references !== undefined) facts.set(properties.PROPERTY_REFERENCES, encodeReferences(references));
  return facts;
}

/** Deletes, and entries that were kept for snapshots alone; 0 when it is not known. */
export function garbageOf(table: TableMeta): number {
  return (numberOf(table, properties.PROPERTY_DELETES) ?? 0) + (numberOf(table, properties.PROPERTY_SUPERSEDED) ?? 0);
}

/** Bytes of keys and values before compression; `undefined` when it is not known. */
export function dataBytesOf(table: TableMeta): number | undefined {
  return numberOf(table, properties.PROPERTY_DATA_BYTES);
}

export function rangeDeletesOfTable(table: TableMeta): number {
  return numberOf(table, properties.PROPERTY_RANGE_DELETES) ?? 0;
}

function numberOf(table: TableMeta, name: string): number | undefined {
  const value = table.properties.get(name);
  return value?.length === 8 ? readUInt64LE(value, 0) : undefined;
}
