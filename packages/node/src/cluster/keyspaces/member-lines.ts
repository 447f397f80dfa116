/**
 * What each member says about itself in the keyspace table. Every member stores these lines, so they also hold while
 * their author is down. The lines of a node that has left, or was declared lost, do not count.
 *
 * Only its author writes a line. If the table has another text than the author wants, as after a restart or from an
 * earlier disk, the author corrects it.
 */
import type { KeyspaceTable } from '@kvd/replication';
import type { Ring } from '@kvd/ring';
import type { KeyspaceRegistry, TableChange } from './registry.ts';
import type { SpreadDone } from './spread.ts';

/** On disk and on the wire: a line is the cluster setting `subject/member`. */
export type Subject = 'closed' | 'protection';

/** The words of each member that has any. */
export function memberWords(table: KeyspaceTable, ring: Ring, subject: Subject): ReadonlyMap<string, string[]> {
  const words = new Map<string, string[]>();
  for (const { id, isLost } of ring.members) {
    const text = table.clusterSettings.get(`${subject}/${id}`)?.definition;
    if (text && !isLost) words.set(id, text.split(' '));
  }
  return words;
}

export interface OwnLineDependencies {
  readonly registry: Pick<KeyspaceRegistry, 'self' | 'table' | 'onChange'>;
  /** Changes the table here and at all members that can be reached. */
  readonly change: (change: TableChange, done: SpreadDone) => void;
}

/** This node's line on one subject. */
export class OwnLine {
  readonly #deps: OwnLineDependencies;
  readonly #name: string;
  readonly #words: () => readonly (string | number)[];

  constructor(dependencies: OwnLineDependencies, subject: Subject, words: () => readonly (string | number)[]) {
    this.#deps = dependencies;
    this.#name = `${subject}/${dependencies.registry.self}`;
    this.#words = words;
    dependencies.registry.onChange(() => this.correct());
  }

  /** Stores the current words, and sends the table to the other members. */
  publish(done: SpreadDone): void {
    const name = this.#name;
    const write: TableChange = (table, stamp) =>
      table.withClusterSetting({ ...stamp, name, definition: this.#words().join(' ') });
    this.#deps.change(write, done);
  }

  /** Publishes the line unless the table has it already. */
  correct(): void {
    const stored = this.#deps.registry.table.clusterSettings.get(this.#name)?.definition ?? '';
    if (stored !== this.#words().join(' ')) this.publish(() => {});
  }
}
