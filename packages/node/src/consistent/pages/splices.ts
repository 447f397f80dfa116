/**
 * Describes a changed record as edits of its stored bytes, for the engine's merge operator `kvd.splice`. A new element then
 * costs a few bytes for each page above it. The offsets follow the layout of record-codec.ts.
 */
import { SPLICE_MARK } from '@kvd/lsm/internal';
import type { Binary } from './binary.ts';
import type { KeyRecord, Page, PagedRecord } from './records.ts';

/** A shorter record is written whole, because a read may have to collect its splices from several tables. */
const BYTES_MIN = { withPages: 128, alone: 1024 };
/** Pages above this size hold one large element, and belong in a blob file. */
const PAGE_BYTES_MAX = 4096;

/** Whether a change of this record is worth a splice. */
export function isSpliced(record: PagedRecord | null | undefined): record is Page | KeyRecord {
  if (record?.kind === 'page') return record.bytes <= PAGE_BYTES_MAX;
  if (record?.kind !== 'key' || record.roots.length === 0) return false;
  const { bytes } = record.roots[0] as Page;
  return bytes <= PAGE_BYTES_MAX && (record.objectId !== 0 || bytes >= BYTES_MIN.alone);
}

/** Undefined if it would not save half of the record. */
export function spliceOf(before: Page | KeyRecord, after: PagedRecord): Binary | undefined {
  if (!isSpliced(after)) return undefined;
  const script = new Script();
  if (before.kind === 'page' && after.kind === 'page') {
    script.keep(1);
    editPage(script, before, after);
  } else if (before.kind === 'key' && after.kind === 'key' && before.type === after.type) {
    if (before.roots.length !== after.roots.length) return undefined;
    script.keep(2);
    script.replace(fieldsOf(before), fieldsOf(after));
    for (const [tree, root] of before.roots.entries()) editPage(script, root, after.roots[tree] as Page);
    script.replace(tailOf(before), tailOf(after));
  }
  return script.finish();
}

class Script {
  #edits: Binary = '';
  #count = 0;
  /** Since the last edit. */
  #kept = 0;
  #keptInAll = 0;

  keep(bytes: number): void {
    this.#kept += bytes;
    this.#keptInAll += bytes;
  }

  replace(before: Binary, after: Binary): void {
    if (before === after) return this.keep(before.length);
    this.#edits += varint(this.#kept) + varint(before.length) + varint(after.length) + after;
    this.#count++;
    this.#kept = 0;
  }

  finish(): Binary | undefined {
    if (this.#keptInAll < Math.max(BYTES_MIN.withPages, this.#edits.length)) return undefined;
    return String.fromCharCode(SPLICE_MARK) + varint(this.#count) + this.#edits + varint(this.#kept);
  }
}

function editPage(script: Script, before: Page, after: Page): void {
  script.replace(
    varint(before.height) + varint(before.names.length),
    varint(after.height) + varint(after.names.length),
  );
  editNumbers(script, numbersOf(before), numbersOf(after));
  script.replace(varint(before.bytes), varint(after.bytes));
  editStrings(script, before.names, after.names);
  editStrings(script, before.values, after.values);
}

/** The numbers that describe a page's items. */
function numbersOf({ height, names, values, children, counts }: Page): readonly number[] {
  const numbers: number[] = [];
  for (let i = 0; i < names.length; i++) {
    if (height === 0) numbers.push((names[i] as Binary).length, (values[i] as Binary).length);
    else numbers.push((names[i] as Binary).length, children[i] as number, counts[i] as number);
  }
  return numbers;
}

/** Keeps the common beginning and end, and replaces what lies between. */
function editNumbers(script: Script, before: readonly number[], after: readonly number[]): void {
  let [first, end, afterEnd, headBytes, tailBytes] = [0, before.length, after.length, 0, 0];
  for (; first < end && first < afterEnd && before[first] === after[first]; first++)
    headBytes += varintBytes(before[first] as number);
  for (; first < end && first < afterEnd && before[end - 1] === after[afterEnd - 1]; afterEnd--)
    tailBytes += varintBytes(before[--end] as number);
  script.keep(headBytes);
  script.replace(before.slice(first, end).map(varint).join(''), after.slice(first, afterEnd).map(varint).join(''));
  script.keep(tailBytes);
}

/** Like `editNumbers`. */
function editStrings(script: Script, before: readonly Binary[], after: readonly Binary[]): void {
  let [first, end, afterEnd, headBytes, tailBytes] = [0, before.length, after.length, 0, 0];
  for (; first < end && first < afterEnd && before[first] === after[first]; first++)
    headBytes += (before[first] as Binary).length;
  for (; first < end && first < afterEnd && before[end - 1] === after[afterEnd - 1]; afterEnd--)
    tailBytes += (before[--end] as Binary).length;
  script.keep(headBytes);
  script.replace(before.slice(first, end).join(''), after.slice(first, afterEnd).join(''));
  script.keep(tailBytes);
}

/** The bytes between a key's type and its roots. */
function fieldsOf({ deadlineMs = 0, value, objectId, lastPage, roots }: KeyRecord): Binary {
  return varint(deadlineMs) + varint(value.length) + value + varint(objectId) + varint(lastPage) + varint(roots.length);
}

function tailOf({ elementBytes }: KeyRecord): Binary {
  return elementBytes === undefined ? '' : varint(elementBytes);
}

function varint(value: number): Binary {
  return value < 0x80
    ? String.fromCharCode(value)
    : String.fromCharCode((value % 0x80) | 0x80) + varint(Math.floor(value / 0x80));
}

function varintBytes(value: number): number {
  return value < 0x80 ? 1 : 1 + varintBytes(Math.floor(value / 0x80));
}
