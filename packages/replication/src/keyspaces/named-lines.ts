/** Merges and orders the lines of the keyspace table that have a name: users, function libraries and cluster settings. */
import type { HybridTime } from '../clocks/hybrid-clock.ts';
import type { ByteReader } from '../wire/encoding.ts';
import { type Field, list, nodeId, number, structure, text, time } from '../wire/fields.ts';
import type { NodeId } from '../wire/messages.ts';

export interface NamedLine {
  readonly name: string;
  /** One more than that of the line which the change was made over. */
  readonly version: number;
  readonly hybridTime: HybridTime;
  readonly actor: NodeId;
  /** '' after a deletion. The line stays, so that the deletion reaches every member. */
  readonly definition: string;
}

export const namedLinesField: Field<readonly NamedLine[]> = list(
  structure<NamedLine>({ name: text, version: number, hybridTime: time, actor: nodeId, definition: text }),
);

type Lines<Line> = ReadonlyMap<string, Line>;

/** Returns `mine` itself if the other adds nothing. */
export function mergeLines<Line extends NamedLine>(mine: Lines<Line>, theirs: Lines<Line>): Lines<Line> {
  const later = [...theirs].filter(([name, line]) => isLater(line, mine.get(name)));
  return later.length === 0 ? mine : new Map([...mine, ...later]);
}

function isLater(line: NamedLine, other: NamedLine | undefined): boolean {
  if (other === undefined) return true;
  const field = (['version', 'hybridTime', 'actor', 'definition'] as const).find((name) => line[name] !== other[name]);
  return field !== undefined && line[field] > other[field];
}

export function sortedLines<Line extends NamedLine>(lines: Lines<Line>): readonly Line[] {
  return [...lines.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
}

export function readLines<Line extends NamedLine>(
  reader: ByteReader,
  field: Field<readonly Line[]>,
  what: string,
): Lines<Line> {
  const lines = field.read(reader);
  if (lines.some(({ name }, i) => i > 0 && name <= (lines[i - 1] as Line).name))
    reader.fail(`${what} that do not ascend`);
  return new Map(lines.map((line) => [line.name, line]));
}
