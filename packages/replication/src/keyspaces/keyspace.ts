/**
 * Which keyspace a key is in: that of the longest prefix set, else the default one. What is found here is worked out once
 * per table, and one keyspace is one object, so that callers can remember things by it.
 */
import { Buffer } from 'node:buffer';
import type { KeyspaceEntry } from './entry.ts';
import type { ConflictRule, KeyspaceSettings } from './settings.ts';

/** The settings that hold for some keys: those of their prefix, over those of the default keyspace. */
export interface Keyspace {
  /** Empty: the default keyspace. */
  readonly prefix: Uint8Array;
  /** The version of the prefix's entry. 0: nothing was set. */
  readonly version: number;
  readonly settings: KeyspaceSettings;
  readonly rule: ConflictRule;
}

const NO_PREFIX = Buffer.alloc(0);
const NOTHING_SET: Keyspace = Object.freeze({ prefix: NO_PREFIX, version: 0, settings: {}, rule: 'siblings' });

export class KeyspaceIndex {
  /** For keys that no prefix takes. */
  readonly default: Keyspace;
  readonly hasPrefixes: boolean;
  /** Some keyspace has the rule `lww`. */
  readonly hasLww: boolean;
  /** Keyspaces by first byte, longest prefix first. A lookup allocates nothing and skips most prefixes at once. */
  readonly #byFirst: (Keyspace[] | undefined)[] = [];

  constructor(entries: readonly KeyspaceEntry[]) {
    const set = entries.filter(({ settings }) => settings !== undefined);
    const base = set.find(({ prefix }) => prefix.length === 0);
    this.default = base === undefined ? NOTHING_SET : keyspaceOf(base, {});
    const prefixes = set.filter(({ prefix }) => prefix.length > 0);
    prefixes.sort((a, b) => b.prefix.length - a.prefix.length);
    const keyspaces = prefixes.map((entry) => keyspaceOf(entry, this.default.settings));
    for (const keyspace of keyspaces) (this.#byFirst[keyspace.prefix[0] as number] ??= []).push(keyspace);
    this.hasPrefixes = keyspaces.length > 0;
    this.hasLww = [this.default, ...keyspaces].some(({ rule }) => rule === 'lww');
  }

  of(key: Uint8Array): Keyspace {
    const candidates = key.length === 0 ? undefined : this.#byFirst[key[0] as number];
    if (candidates !== undefined) for (const each of candidates) if (beginsWith(key, each.prefix)) return each;
    return this.default;
  }
}

function beginsWith(key: Uint8Array, prefix: Uint8Array): boolean {
  if (key.length < prefix.length) return false;
  for (let at = 1; at < prefix.length; at++) if (key[at] !== prefix[at]) return false;
  return true;
}

function keyspaceOf(entry: KeyspaceEntry, base: KeyspaceSettings): Keyspace {
  const settings: KeyspaceSettings = { ...base, ...entry.settings };
  return Object.freeze({ prefix: entry.prefix, version: entry.version, settings, rule: settings.rule ?? 'siblings' });
}
