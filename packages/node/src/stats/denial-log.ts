/** The latest failed logins and denied commands of one node, for ACL LOG. Equal ones within a minute share an entry. */
const ENTRIES_MAX = 128;
const GROUPED_MS = 60_000;

export interface Denied {
  readonly reason: 'auth' | 'command' | 'key' | 'channel' | 'database';
  readonly context: 'toplevel' | 'multi' | 'lua';
  readonly object: string;
  readonly user: string;
}

export interface DenialEntry extends Denied {
  readonly id: number;
  readonly count: number;
  /** `name=value` pairs, as in CLIENT INFO. */
  readonly client: string;
  readonly createdMs: number;
  readonly updatedMs: number;
}

export class DenialLog {
  /** Commands that were denied since the node started. */
  commands = 0;
  /** Since CONFIG RESETSTAT. */
  readonly byReason = new Map<Denied['reason'], number>();
  /** The latest comes first. */
  #entries: readonly DenialEntry[] = [];
  #nextId = 0;

  note(denied: Denied, client: string, nowMs: number): void {
    if (denied.reason !== 'auth') this.commands++;
    this.byReason.set(denied.reason, (this.byReason.get(denied.reason) ?? 0) + 1);
    const fields = ['reason', 'context', 'object', 'user'] as const;
    const known = this.#entries.find(
      (entry) => nowMs - entry.updatedMs < GROUPED_MS && fields.every((field) => entry[field] === denied[field]),
    );
    const first = known ?? { ...denied, id: this.#nextId++, count: 0, createdMs: nowMs };
    const others = this.#entries.filter((entry) => entry !== known).slice(0, ENTRIES_MAX - 1);
    this.#entries = [{ ...first, count: first.count + 1, client, updatedMs: nowMs }, ...others];
  }

  latest(count: number): readonly DenialEntry[] {
    return this.#entries.slice(0, count);
  }

  clear(): void {
    this.#entries = [];
  }
}
