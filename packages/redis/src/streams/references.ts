/** XDELEX and XACKDEL, and the policies for deleting an entry that consumer groups still refer to. */
import { countOf, optionName } from '../arguments/arguments.ts';
import type { Run } from '../command.ts';
import { Refused, SYNTAX } from '../errors.ts';
import { ID_MAX, type StreamId } from '../rdb/stream-elements.ts';
import type { Group, Stream } from '../store.ts';
import { idOf } from './ids.ts';

/** KEEPREF leaves the entry pending, DELREF acknowledges it, and ACKED keeps an entry that any group still needs. */
export type Policy = 'KEEPREF' | 'DELREF' | 'ACKED';

const REPLY = { missing: -1, deleted: 1, kept: 2 } as const;

export function isPolicy(option: string): option is Policy {
  return option === 'KEEPREF' || option === 'DELREF' || option === 'ACKED';
}

export class References {
  /** The policy keeps all later entries. */
  readonly lastReleasable: StreamId = ID_MAX;
  readonly #stream: Stream;
  readonly #policy: Policy;
  readonly #groups: readonly Group[];

  constructor(stream: Stream, policy: Policy) {
    this.#stream = stream;
    this.#policy = policy;
    this.#groups = policy === 'KEEPREF' ? [] : stream.groups();
    // While a group has late entries, any entry before its position may be one of them.
    for (const { lastId, hasLate } of policy === 'ACKED' ? this.#groups : [])
      if (hasLate || lastId < this.lastReleasable) this.lastReleasable = hasLate ? 0n : lastId;
  }

  /** Applies the policy. Returns false if the entry has to stay. */
  release(id: StreamId): boolean {
    this.#stream.limits.passes(this.#groups.length);
    if (this.#policy === 'ACKED')
      return id <= this.lastReleasable && this.#groups.every((group) => group.pendingAt(id) === undefined);
    for (const group of this.#groups) group.acknowledge(id);
    return true;
  }

  /** Like `release` for each of the ascending IDs, which must not exceed `lastReleasable`. It needs no lookup for each. */
  *releaseEach(ids: Iterable<StreamId>): Generator<readonly [id: StreamId, isReleased: boolean]> {
    const cursors = this.#policy === 'ACKED' ? this.#groups.map((group) => new PendingCursor(group)) : undefined;
    try {
      for (const id of ids) yield [id, cursors ? !cursors.some((cursor) => cursor.has(id)) : this.release(id)];
    } finally {
      for (const cursor of cursors ?? []) cursor.close();
    }
  }
}

/** Walks the pending entries of a group beside the entries of its stream. */
class PendingCursor {
  readonly #group: Group;
  #ids: Iterator<StreamId> | undefined;
  /** The least pending ID that has not been passed. Above ID_MAX if there is none. */
  #next: StreamId = -1n;

  constructor(group: Group) {
    this.#group = group;
  }

  /** The IDs must ascend from call to call. */
  has(id: StreamId): boolean {
    if (this.#next < id && this.#ids !== undefined) this.#step(this.#ids);
    if (this.#next < id) {
      this.close();
      this.#step((this.#ids = this.#group.pendingIds({ first: id, last: ID_MAX })[Symbol.iterator]()));
    }
    return this.#next === id;
  }

  close(): void {
    this.#ids?.return?.();
  }

  #step(ids: Iterator<StreamId>): void {
    this.#group.stream.limits.passes(1);
    this.#next = ids.next().value ?? ID_MAX + 1n;
  }
}

/** Reads `[policy] IDS count id …`, in any order. */
function readDeletion(
  args: readonly Buffer[],
  from: number,
): { readonly policy: Policy; readonly ids: readonly Buffer[] } {
  let policy: Policy | undefined;
  let ids: readonly Buffer[] | undefined;
  for (let i = from; i < args.length; i++) {
    const option = optionName(args[i]);
    if (isPolicy(option) && policy === undefined) policy = option;
    else if (option === 'IDS' && i + 1 < args.length) {
      const count = countOf(args[++i], 1n, 'ERR Number of IDs must be a positive integer');
      if (i + count >= args.length) throw new Refused('ERR The `numids` parameter must match the number of arguments');
      ids = args.slice(i + 1, i + 1 + count);
      i += count;
    } else throw new Refused(SYNTAX);
  }
  if (ids === undefined) throw new Refused(SYNTAX);
  return { policy: policy ?? 'KEEPREF', ids };
}

/** XDELEX key [policy] IDS count id …. */
export const xdelex: Run = (store, args) => {
  const [stream, { policy, ids }] = [store.collection(args[1] as Buffer, 'stream'), readDeletion(args, 2)];
  if (!stream.exists) return ids.map(() => REPLY.missing);
  const references = new References(stream, policy);
  return ids.map((argument) => {
    const id = idOf(argument);
    if (!references.release(id)) return REPLY.kept;
    return stream.delete([id]) > 0 ? REPLY.deleted : REPLY.missing;
  });
};

/** XACKDEL key group [policy] IDS count id …. */
export const xackdel: Run = (store, args) => {
  const [stream, { policy, ids }] = [store.collection(args[1] as Buffer, 'stream'), readDeletion(args, 3)];
  const group = stream.group(args[2] as Buffer);
  if (group === undefined) return ids.map(() => REPLY.missing);
  const references = new References(stream, policy);
  return ids.map((argument) => {
    const id = idOf(argument);
    if (!group.acknowledge(id)) return REPLY.missing;
    if (!references.release(id)) return REPLY.kept;
    stream.delete([id]);
    return REPLY.deleted;
  });
};
