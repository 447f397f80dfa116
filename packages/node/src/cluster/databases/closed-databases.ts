/**
 * A database is closed to writes while its layout changes, so that it stays empty between the count and the flush.
 *
 * Each member lists the databases that it has closed, and only that member opens them again. It does so after it has
 * stored the new layout, so whoever sees a database open also knows its layout. If the member crashes in between, the
 * database stays closed until the member is back, has left or is declared lost.
 */
import { DATABASES, type KeyspaceTable } from '@kvd/replication';
import type { Ring } from '@kvd/ring';
import type { Placement } from '../placement.ts';
import { memberWords, OwnLine, type OwnLineDependencies } from '../keyspaces/member-lines.ts';
import type { KeyspaceRegistry } from '../keyspaces/registry.ts';
import type { SpreadDone } from '../keyspaces/spread.ts';

/** By database: the member that has closed it. Undefined if it is open. */
export type Closers = readonly (string | undefined)[];

/** The closers of all databases, in an array that is kept current. */
export function followClosers(keyspaces: KeyspaceRegistry, placement: Placement): Closers {
  const closers = new Array<string | undefined>(DATABASES);
  const refresh = (table: KeyspaceTable, ring: Ring): void => {
    closers.fill(undefined);
    for (const [member, databases] of memberWords(table, ring, 'closed'))
      for (const database of databases) closers[Number(database)] = member;
  };
  keyspaces.onChange(() => refresh(keyspaces.table, placement.ring));
  placement.onChange(({ after }) => refresh(keyspaces.table, after));
  refresh(keyspaces.table, placement.ring);
  return closers;
}

export function whyClosed(closer: string): string {
  return `${closer} is changing the layout of the database; if it is down, start it`;
}

/** The databases that this node has closed. Each `close` needs one `open`. */
export class ClosedDatabases {
  readonly #databases: number[] = [];
  readonly #line: OwnLine;

  constructor(dependencies: OwnLineDependencies) {
    this.#line = new OwnLine(dependencies, 'closed', () => this.#databases);
  }

  /** Opens what an earlier process has left closed. */
  start(): void {
    this.#line.correct();
  }

  close(database: number, done: SpreadDone): void {
    this.#databases.push(database);
    this.#line.publish(done);
  }

  open(database: number, done: SpreadDone): void {
    this.#databases.splice(this.#databases.indexOf(database), 1);
    this.#line.publish(done);
  }
}
