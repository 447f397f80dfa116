/**
 * The changes that the source has made and kvd has not. Memory is bounded by forgetting detail: too many commands
 * become a copy of their key, and too many keys become a sweep of all databases.
 */
import type { Command } from '../../channel.ts';
import { idOf, type KeyName } from '../../key-data.ts';
import type { Effect } from './effects.ts';

/** A place in the replication stream of one node. */
export interface Position {
  readonly node: object;
  readonly offset: number;
}

export interface Change extends KeyName {
  node: object;
  /** The offset of the last command that cannot be replayed. If it is set, the key must be copied. */
  copyAt: number | undefined;
  /** The commands after that one. They are kept, because a copy that is under way may already include it. */
  commands: { readonly offset: number; readonly command: Command }[];
}

export interface BacklogLimits {
  readonly keysMax: number;
  readonly bytesMax: number;
}

const LIMITS: BacklogLimits = { keysMax: 500_000, bytesMax: 128 * 1024 * 1024 };
const ARGUMENT_OVERHEAD_BYTES = 128;

export class Backlog {
  readonly changes = new Map<string, Change>();
  /** When the first change arrived. */
  sinceMs: number | undefined;
  readonly #limits: BacklogLimits;
  #swept: Set<number> | 'all' = new Set();
  #commandBytes = 0;
  #keyBytes = 0;

  constructor(limits = LIMITS) {
    this.#limits = limits;
  }

  get hasSweep(): boolean {
    return this.#swept === 'all' || this.#swept.size > 0;
  }

  isSwept(database: number): boolean {
    return this.#swept === 'all' || this.#swept.has(database);
  }

  record(effect: Effect, { node, offset }: Position): void {
    this.sinceMs ??= Date.now();
    if (effect.kind === 'sweep') return this.#sweep(effect.databases);
    if (this.isSwept(effect.name.database)) return;
    const change = this.#changeOf(effect.name, node);
    // When a slot migrates, the order between the streams of its two nodes is unknown.
    if (effect.kind === 'copy' || change.node !== node || this.#commandBytes > this.#limits.bytesMax) {
      Object.assign(change, { node, copyAt: offset, commands: [] });
    } else {
      // A slice would keep the whole chunk of the stream in memory.
      const command = effect.command.map((arg) => (typeof arg === 'string' ? arg : Buffer.from(arg)));
      for (const arg of command) this.#commandBytes += arg.length + ARGUMENT_OVERHEAD_BYTES;
      change.commands.push({ offset, command });
    }
    if (this.changes.size > this.#limits.keysMax || this.#keyBytes > this.#limits.bytesMax) this.#sweep('all');
  }

  /** Drops what a copy of the key includes. The stream must have been recorded up to the copy's position. */
  copied(name: KeyName, { node, offset }: Position): void {
    const change = this.changes.get(idOf(name));
    if (change === undefined) return;
    if (change.node !== node) {
      change.copyAt = Infinity;
      return;
    }
    if ((change.copyAt ?? 0) <= offset) change.copyAt = undefined;
    change.commands = change.commands.filter((command) => command.offset > offset);
    if (change.copyAt === undefined && change.commands.length === 0) this.changes.delete(idOf(name));
  }

  #changeOf({ database, key }: KeyName, node: object): Change {
    const id = idOf({ database, key });
    let change = this.changes.get(id);
    if (change === undefined) {
      change = { database, key: Buffer.from(key), node, copyAt: undefined, commands: [] };
      this.changes.set(id, change);
      this.#keyBytes += 2 * key.length;
    }
    return change;
  }

  #sweep(databases: readonly number[] | 'all'): void {
    this.#swept = databases === 'all' || this.#swept === 'all' ? 'all' : new Set([...this.#swept, ...databases]);
    for (const [id, { database }] of this.changes) if (this.isSwept(database)) this.changes.delete(id);
  }
}
