/** A stream's entries are a tree by ID, and its totals are the value of its key. stream-group.ts has the groups. */
import {
  ALL_IDS,
  BAD_DATA,
  type Entry,
  elementOfItem,
  endEntry,
  greater,
  type IdRange,
  itemOfElement,
  pack,
  type RdbElement,
  Refused,
  type Stream,
  type StreamId,
  type StreamItem,
  type Totals,
  textOfId,
} from '@kvd/redis';
import type { ChangeList } from '../history/change-list.ts';
import { keyOfAddress } from '../pages/addresses.ts';
import { binaryOf, bufferOf } from '../pages/binary.ts';
import { PagedCollection } from './collection.ts';
import { GROUPS, idAtEnd, nameOfId, namesOfIds, PagedGroup, saturated, unpacked } from './stream-group.ts';

/** The totals that were last written. Most commands on a busy stream find them here, and parse no numbers. */
let latest: { readonly text: string; readonly totals: Totals } | undefined;

export class PagedStream extends PagedCollection implements Stream {
  get exists(): boolean {
    return this.limits.keys.get(this.address) !== undefined;
  }

  get id(): string {
    return this.address;
  }

  get length(): number {
    return this.size;
  }

  get nowMs(): number {
    return this.limits.nowMs;
  }

  get totals(): Totals {
    const text = this.limits.keys.get(this.address)?.value;
    if (latest !== undefined && text === latest.text) return latest.totals;
    const [lastId = 0n, added = 0n, maxDeletedId = 0n] = text?.split(' ').map(BigInt) ?? [];
    return { lastId, added, maxDeletedId };
  }

  setTotals(totals: Totals): void {
    this.#writeTotals(totals);
    this.#logTotals();
  }

  #logTotals(): void {
    if (this.limits.log === undefined) return;
    const { lastId, added, maxDeletedId } = this.totals;
    const options = ['ENTRIESADDED', `${added}`, 'MAXDELETEDID', textOfId(maxDeletedId)];
    this.limits.log.add('XSETID', this.address, textOfId(lastId), ...options);
  }

  #writeTotals({ lastId, added, maxDeletedId }: Totals): void {
    latest = { text: `${lastId} ${added} ${maxDeletedId}`, totals: { lastId, added, maxDeletedId } };
    this.limits.keys.edit(this.address, 'stream').value = latest.text;
  }

  *entries(range: IdRange = ALL_IDS, reverse = false): Generator<Entry> {
    for (const [name, value] of this.elements.range({ ...namesOfIds(range), reverse, expected: range.expected }))
      yield { id: idAtEnd(name), fields: unpacked(value).rest() };
  }

  *ids(range: IdRange): Generator<StreamId> {
    for (const [name] of this.elements.range({ ...namesOfIds(range), expected: range.expected })) yield idAtEnd(name);
  }

  chooseId(least: StreamId): StreamId {
    return least;
  }

  add(id: StreamId, fields: readonly Buffer[]): void {
    const { added, maxDeletedId } = this.totals;
    this.elements.put(nameOfId(id), this.limits.stored(pack(fields)));
    this.#writeTotals({ lastId: id, added: saturated(added + 1n), maxDeletedId });
    this.limits.log?.addWords(['XADD', keyOfAddress(this.address), textOfId(id), ...fields.map(binaryOf)]);
  }

  delete(ids: readonly StreamId[], isTrim = false): number {
    const { totals } = this;
    const deleted = ids.filter((id) => this.elements.delete(nameOfId(id)));
    if (deleted.length === 0) return 0;
    if (!isTrim) this.#writeTotals({ ...totals, maxDeletedId: deleted.reduce(greater, totals.maxDeletedId) });
    if (this.limits.log !== undefined) this.#logDeleted(this.limits.log, deleted, isTrim);
    return deleted.length;
  }

  /** XDEL raises the highest deleted ID, which a trim does not. Only a trim with ACKED passes over entries. */
  #logDeleted(log: ChangeList, ids: readonly StreamId[], isTrim: boolean): void {
    if (isTrim && this.elements.rankOf(nameOfId(ids.reduce(greater))) === 0)
      return log.add('XTRIM', this.address, 'MAXLEN', String(this.size));
    // In Redis, XSETID cannot set that ID back to 0-0.
    if (isTrim && this.totals.maxDeletedId === 0n)
      return log.add('XTRIM', this.address, 'MAXLEN', String(this.size), 'ACKED');
    for (const id of ids) log.addElement('XDEL', this.address, textOfId(id));
    if (isTrim) this.#logTotals();
  }

  trim(most: number, minId: StreamId | undefined, round: (count: number) => number): number {
    const count = round(Math.min(most, minId === undefined ? this.size : this.elements.rankOf(nameOfId(minId))));
    if (count > 0) this.limits.log?.add('XTRIM', this.address, 'MAXLEN', String(this.size - count));
    this.removeEnds(count, 0);
    return count;
  }

  group(name: Buffer): PagedGroup | undefined {
    return this.tree(GROUPS).get(binaryOf(name)) === undefined ? undefined : new PagedGroup(this, name);
  }

  groups(): readonly PagedGroup[] {
    return this.limits.gather(this.tree(GROUPS).range()).map(([name]) => new PagedGroup(this, bufferOf(name)));
  }

  createGroup(name: Buffer, position: StreamId | '$', entriesRead: bigint): void {
    new PagedGroup(this, name).create(position, entriesRead);
  }

  *export(): Generator<RdbElement> {
    for (const item of this.#items()) yield elementOfItem(item);
  }

  import(element: RdbElement): void {
    const item = itemOfElement(element);
    if (!this.#fits(item)) throw new Refused(BAD_DATA);
    if (item.kind === 'entry') this.add(item.id, item.fields);
    else if (item.kind === 'counters') this.setTotals(item);
    else if (item.kind === 'group') this.createGroup(item.group, item.lastId, item.entriesRead);
    else if (item.kind === 'pending') this.group(item.group)?.setPending(item);
    else this.group(item.group)?.setConsumer(item.consumer, { activeAtMs: item.seenAtMs, ...item });
  }

  /** Whether an imported item agrees with those before it. */
  #fits(item: StreamItem): boolean {
    switch (item.kind) {
      case 'entry':
        return item.id > this.totals.lastId && item.fields.length > 0 && item.fields.length % 2 === 0;
      case 'counters':
        return item.lastId >= (endEntry(this, 'last')?.id ?? 0n);
      case 'group':
        return this.group(item.group) === undefined;
      case 'consumer':
        return this.group(item.group) !== undefined;
      case 'pending':
        return this.group(item.group)?.hasConsumer(item.consumer) === true;
    }
  }

  *#items(): Generator<StreamItem> {
    for (const each of this.groups()) {
      const { name: group, lastId, entriesRead } = each;
      yield { kind: 'group', group, lastId, entriesRead };
      for (const { name: consumer, ...times } of each.consumers())
        yield { kind: 'consumer', group, consumer, ...times };
      for (const pending of each.pending()) yield { kind: 'pending', group, ...pending };
    }
    for (const entry of this.entries()) yield { kind: 'entry', ...entry };
    yield { kind: 'counters', ...this.totals };
  }
}
