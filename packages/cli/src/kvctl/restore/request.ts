/** What a restore is asked to do, and what it reads from. */
import type { BackupReader } from '@kvd/node/backup';

/** A key is selected if any of the three lists has it. All keys are if the lists are empty. */
export interface KeySelection {
  readonly database: number | undefined;
  readonly keys: readonly Buffer[];
  readonly prefixes: readonly Buffer[];
  readonly patterns: readonly Buffer[];
  /** With --part: the slots that this run reads, both ends included. */
  readonly slots?: Readonly<Record<'from' | 'to', number>> | undefined;
}

export interface RestoreOptions {
  readonly id: string | undefined;
  /** `--before` as it was typed. A time such as `20m` means another moment in each run. */
  readonly before: string | undefined;
  readonly beforeMs: number | undefined;
  readonly selection: KeySelection;
  /** The database to write to. The selection then names the one to read. */
  readonly into: number | undefined;
  readonly replaces: boolean;
  readonly withUsers: boolean;
  /** Restores only the value that GET returned of a key with siblings. */
  readonly dropsSiblings: boolean;
  readonly keepsLayout: boolean;
  readonly allowsIncomplete: boolean;
  readonly isDryRun: boolean;
}

export interface RestoreSource {
  readonly kind: 'backup' | 'flush';
  readonly id: string;
  readonly timeMs: number;
  /** No two have keys of the same database. */
  readonly readers: readonly BackupReader[];
  /** Has the cluster's settings. A flush removes none. */
  readonly settings?: BackupReader;
  /** Lines that say how the source was chosen, and what it may lack. */
  readonly remarks: readonly string[];
  /** Called before the first change to the cluster, and again if no key is left to write. */
  readonly onProgress?: (state: 'begun' | 'finished') => void;
}

export function selectsAllKeys({ keys, prefixes, patterns }: KeySelection): boolean {
  return keys.length + prefixes.length + patterns.length === 0;
}

export function needsScan({ keys, prefixes, patterns }: KeySelection): boolean {
  return keys.length === 0 || prefixes.length + patterns.length > 0;
}

export function isWhole({ selection }: Pick<RestoreOptions, 'selection'>): boolean {
  return selectsAllKeys(selection) && selection.database === undefined;
}

/** Only the first part changes layouts and settings. A second change of a layout would empty the database again. */
export function isLaterPart({ selection }: RestoreOptions): boolean {
  return (selection.slots?.from ?? 0) > 0;
}
