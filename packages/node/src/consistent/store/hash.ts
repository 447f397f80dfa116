/** Hashes and sets. Fields with a TTL are also in two more trees: by name with their deadline, and by deadline. */
import {
  BAD_DATA,
  type Element,
  type ExpireCondition,
  type Hash,
  NEVER_MS,
  type RdbElement,
  Refused,
  type Rest,
  type WriteResult,
} from '@kvd/redis';
import { mayExpire } from '@kvd/replication/internal';
import type { ChangeList } from '../history/change-list.ts';
import { type Binary, binaryOf, binaryOfNumber, bufferOf, NUMBER_BYTES, numberAt } from '../pages/binary.ts';
import { FIELDS_BY_DEADLINE } from '../pages/key-table.ts';
import { PagedMembers } from './collection.ts';
import { sumOf } from './sums.ts';

const DEADLINES = 1;

export class PagedHash extends PagedMembers<Buffer> implements Hash {
  protected decode(value: Binary): Buffer {
    return bufferOf(value);
  }

  get(name: Buffer): Buffer | undefined {
    const value = this.elements.get(binaryOf(name));
    return value === undefined ? undefined : this.limits.loaded(value);
  }

  lengthOf(name: Buffer): number | undefined {
    return this.elements.lengthOf(binaryOf(name));
  }

  put(name: Buffer, value: Buffer): boolean {
    const field = this.limits.stored(name);
    // As in Redis, adding a member again is no change for WATCH.
    if (this.type === 'set' && this.elements.get(field) !== undefined) return false;
    const stored = this.limits.stored(value);
    const isNew = this.elements.put(field, stored);
    if (!isNew) this.#persist(field);
    if (this.limits.log !== undefined) this.#logPut(this.limits.log, field, stored);
    return isNew;
  }

  #logPut(log: ChangeList, field: Binary, value: Binary): void {
    if (this.type === 'set') log.addElement('SADD', this.address, field);
    else log.addElement('HSET', this.address, field, value);
  }

  putAll(elements: Iterable<Element<Buffer>>): Rest<number> {
    const { limits } = this;
    return this.inBulk(
      elements,
      ({ name, value }) => [limits.stored(name), limits.stored(value)],
      this.#putSorted.bind(this),
    );
  }

  *#putSorted(values: ReadonlyMap<Binary, Binary>, names: readonly Binary[]): Rest<number> {
    const replaced: Binary[] = [];
    const { log } = this.limits;
    yield* this.elements.update(names, (name, before) => {
      const value = values.get(name) as Binary;
      if (before !== undefined) replaced.push(name);
      if (log !== undefined && (before === undefined || this.type === 'hash')) this.#logPut(log, name, value);
      return value;
    });
    if (this.type === 'set' || replaced.length === 0) return names.length - replaced.length;
    // As in Redis, writing a field's value again is a change for WATCH.
    const { roots } = this.limits.keys.edit(this.address, this.type);
    for (const field of roots[DEADLINES] === undefined ? [] : replaced) {
      this.#persist(field);
      yield 1;
    }
    return names.length - replaced.length;
  }

  remove(name: Buffer): boolean {
    const field = binaryOf(name);
    this.#persist(field);
    if (!this.elements.delete(field)) return false;
    this.limits.log?.addElement(this.type === 'set' ? 'SREM' : 'HDEL', this.address, field);
    return true;
  }

  increment(name: Buffer, delta: bigint | string): WriteResult {
    const field = this.limits.stored(name);
    const sum = sumOf(this.elements.get(field), delta);
    this.elements.put(field, sum);
    const { log } = this.limits;
    log?.add('HSET', this.address, field, sum);
    const deadlineMs = log && this.deadlineOf(name);
    if (deadlineMs !== undefined) log?.add('HPEXPIREAT', this.address, String(deadlineMs), 'FIELDS', '1', field);
    return { applied: true, value: bufferOf(sum) };
  }

  deadlineOf(name: Buffer): number | undefined {
    const deadline = this.tree(DEADLINES).get(binaryOf(name));
    return deadline === undefined ? undefined : numberAt(deadline, 0);
  }

  expire(name: Buffer, atMs: number, condition?: ExpireCondition): WriteResult {
    if (!this.has(name) || !mayExpire(this.deadlineOf(name), atMs, condition))
      return { applied: false, value: undefined };
    const field = binaryOf(name);
    this.#persist(field);
    if (atMs <= this.limits.expiredUntilMs) this.remove(name);
    else if (atMs === NEVER_MS) this.limits.log?.add('HPERSIST', this.address, 'FIELDS', '1', field);
    else {
      this.limits.log?.add('HPEXPIREAT', this.address, String(atMs), 'FIELDS', '1', field);
      this.tree(DEADLINES).put(field, binaryOfNumber(atMs));
      this.tree(FIELDS_BY_DEADLINE).put(binaryOfNumber(atMs) + field, '');
    }
    return { applied: true, value: undefined };
  }

  hasMoreExpiredThan(most: number): boolean {
    let count = 0;
    for (const _ of this.tree(FIELDS_BY_DEADLINE).range({ until: binaryOfNumber(this.limits.nowMs + 1) }))
      if (++count > most) return true;
    return false;
  }

  /** Removes up to `most` expired fields, the earliest first, and returns their number. */
  removeExpired(most: number): number {
    const { log } = this.limits;
    let count = 0;
    if (log !== undefined) log.cause = 'expired';
    for (const [name] of this.tree(FIELDS_BY_DEADLINE).range({ until: binaryOfNumber(this.limits.nowMs + 1) })) {
      this.remove(bufferOf(name.slice(NUMBER_BYTES)));
      if (++count >= most) break;
    }
    if (log !== undefined) log.cause = 'write';
    return count;
  }

  *export(): Generator<RdbElement> {
    for (const element of this.members()) {
      const expiresAtMs = this.deadlineOf(element.name);
      yield expiresAtMs === undefined ? element : { ...element, expiresAtMs };
    }
  }

  import({ name, value, expiresAtMs }: RdbElement): void {
    if (!this.put(name, value) || !Number.isSafeInteger(expiresAtMs ?? 0)) throw new Refused(BAD_DATA);
    if (expiresAtMs !== undefined) this.expire(name, expiresAtMs);
  }

  #persist(field: Binary): void {
    if (this.limits.keys.get(this.address)?.roots[DEADLINES] === undefined) return;
    const deadline = this.tree(DEADLINES).remove(field);
    if (deadline !== undefined) this.tree(FIELDS_BY_DEADLINE).remove(deadline + field);
  }
}
