/**
 * The protocol version of each member, for features that every member must know.
 *
 * The cluster's version is the lowest among its members. It is stored, and stands for each member that this node has not
 * reached since it started. So a feature stays available while a member is down, and stays refused while an old one is.
 * A node below the cluster's version may not join.
 */
import { Buffer } from 'node:buffer';
import { type Engine, WriteBatch } from '@kvd/lsm';
import { FAMILY, localKey } from '@kvd/replication';
import { PROTOCOL_VERSION_MAX, PROTOCOL_VERSION_MIN } from './handshake/protocol-version.ts';

/** On disk: docs/internals/formats.md "Node-local area". */
const KEY = localKey(FAMILY.nodeState, Buffer.from('cluster-version'));

export interface Feature {
  /** Completes "every member must support …". */
  readonly name: string;
  /** The first protocol version whose nodes all know it. */
  readonly version: number;
}

/** Older nodes cannot list, count or copy conflicts, and their tables may hold conflicts that lack index entries. */
export const CONFLICT_INDEX: Feature = { name: 'listing and copying siblings', version: 9 };

export class MemberVersions {
  readonly #engine: Pick<Engine, 'getSync' | 'commit'>;
  readonly #peers: () => readonly string[];
  readonly #announced = new Map<string, number>();
  readonly #isStored: boolean;
  #lowest: number;

  /** `peers` returns the other members, without those that are gone for good. */
  constructor(engine: Pick<Engine, 'getSync' | 'commit'>, peers: () => readonly string[]) {
    this.#engine = engine;
    this.#peers = peers;
    const stored = engine.getSync(KEY)?.[0];
    this.#isStored = stored !== undefined;
    this.#lowest = Math.max(stored ?? 0, PROTOCOL_VERSION_MIN);
    this.refresh();
  }

  /** The cluster's version. */
  get lowest(): number {
    return this.#lowest;
  }

  /** Whether a member is known to be below the version. A new directory knows only the members that it has met. */
  hasMemberBelow(version: number): boolean {
    return this.#lowest < version && (this.#isStored || this.#hasMetBelow(version));
  }

  #hasMetBelow(version: number): boolean {
    return this.#peers().some((id) => this.isBelow(id, version));
  }

  /** Whether the member has announced a lower version since this node started. */
  isBelow(member: string, version: number): boolean {
    return (this.#announced.get(member) ?? version) < version;
  }

  /** Another member knows that the cluster has reached the version. That holds for the members out of reach too. */
  raise(version: number): void {
    if (this.#lowest < version) this.#settle(this.#peers().map((id) => this.#announced.get(id) ?? version));
  }

  /** Called after each handshake. */
  note(member: string, version: number): void {
    this.#announced.set(member, version);
    this.refresh();
  }

  /** Called when the members have changed. */
  refresh(): void {
    this.#settle(this.#peers().map((id) => this.#versionOf(id)));
  }

  #settle(versions: readonly number[]): void {
    const lowest = Math.min(PROTOCOL_VERSION_MAX, ...versions);
    if (lowest === this.#lowest) return;
    this.#lowest = lowest;
    // If a crash loses this write, the next handshakes repeat it.
    this.#engine.commit(new WriteBatch().put(KEY, Buffer.of(lowest)), 'os', () => {});
  }

  /** The error for a client that uses the feature. Undefined if every member knows it. */
  refusalOf({ name, version }: Feature): string | undefined {
    if (this.#lowest >= version) return undefined;
    const reasons = this.#peers()
      .filter((id) => this.#versionOf(id) < version)
      .map((id) => (this.#announced.has(id) ? `${id} runs an older release` : `${id} has not reported its release`));
    return `ERR kvd: every member must support ${name}, but ${reasons.join(', and ')}; start all members with this release, and check with "kvctl status"`;
  }

  #versionOf(member: string): number {
    return this.#announced.get(member) ?? this.#lowest;
  }
}
