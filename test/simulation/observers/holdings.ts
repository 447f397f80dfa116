/** What one machine holds, as far as it has been committed, and what of it is on its disk. */
import type { Engine } from '@kvd/lsm';
import { VersionVector } from '@kvd/replication';
import { HeldTable } from './held-table.ts';

interface Pending {
  readonly order: number;
  readonly address: string;
  readonly context: VersionVector;
  /** The key of the hint that it is in; undefined: it is a record. */
  readonly hint: string | undefined;
  /** It is in a logged decision, and not in the records yet. */
  readonly isLogged?: true;
}

/** Addresses are latin1 texts of their bytes. */
export class Holdings {
  readonly node: number;
  /** Contexts of hints known to be on the disk, by address and the hint's key: gone when the hint is removed. */
  readonly durableHints = new Map<string, Map<string, VersionVector>>();
  /** Of records: these must be there after a restart. */
  readonly durableRecords = new Map<string, VersionVector>();
  /** Of the records in logged decisions. Those of a decision that was acknowledged become records, also after a restart. */
  readonly durableLogged = new Map<string, VersionVector>();
  readonly table: HeldTable;
  pending: Pending[] = [];
  /** Bits of the disk have turned over: what is on it may be unreadable. */
  isCorrupt = false;
  /** Of the process that runs on it. */
  engine: Engine | undefined;

  constructor(node: number) {
    this.node = node;
    this.table = new HeldTable(node);
  }

  settle(order: number): void {
    this.table.settle(order);
    let count = 0;
    for (const { order: at, address, context, hint, isLogged } of this.pending) {
      if (at > order) break;
      if (hint === undefined) joinInto(isLogged ? this.durableLogged : this.durableRecords, address, context);
      else this.keepHint(address, hint, context);
      count++;
    }
    this.pending.splice(0, count);
  }

  keepHint(address: string, hint: string, context: VersionVector): void {
    const hints = this.durableHints.get(address) ?? new Map<string, VersionVector>();
    hints.set(hint, context);
    this.durableHints.set(address, hints);
  }

  /** A hint is being removed: it was delivered. */
  dropHint(address: string, hint: string): void {
    this.durableHints.get(address)?.delete(hint);
    this.pending = this.pending.filter((pending) => pending.hint !== hint);
  }

  /** They are given up: of slots that others own, or of a database that was emptied. */
  dropRecords(isDropped: (address: string) => boolean): void {
    for (const held of [this.durableRecords, this.durableLogged])
      for (const address of held.keys()) if (isDropped(address)) held.delete(address);
    this.pending = this.pending.filter(({ address, hint }) => hint !== undefined || !isDropped(address));
  }

  /** Whether all that the context covers of the record is on this disk, or more. */
  holds(address: string, context: VersionVector): boolean {
    let held = this.durableRecords.get(address) ?? VersionVector.EMPTY;
    if (held.includes(context)) return true;
    held = held.join(this.durableLogged.get(address) ?? VersionVector.EMPTY);
    for (const hint of this.durableHints.get(address)?.values() ?? []) held = held.join(hint);
    return held.includes(context);
  }

  /** The commit was not taken. */
  refuse(order: number): void {
    this.table.refuse(order);
    this.pending = this.pending.filter((pending) => pending.order !== order);
  }
}

export function joinInto(map: Map<string, VersionVector>, address: string, context: VersionVector): void {
  map.set(address, (map.get(address) ?? VersionVector.EMPTY).join(context));
}
