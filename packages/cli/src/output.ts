/** Printers: tables for people, JSON for programs. Pure; a Terminal shows what they make. */
import { type Buffer, isUtf8 } from 'node:buffer';

/** Columns padded to their widest cell. Control characters are shown, not sent. */
export function formatTable(rows: readonly (readonly string[])[]): readonly string[] {
  const cells = rows.map((row) => row.map(printable));
  const widths = (cells[0] ?? []).map((_, column) => Math.max(...cells.map((row) => row[column]?.length ?? 0)));
  return cells.map((row) =>
    row
      .map((cell, column) => cell.padEnd(widths[column] ?? 0))
      .join('  ')
      .trimEnd(),
  );
}

/** Like `formatTable`, but shows an absent cell as `-`, and leaves out a column whose cells are all absent. */
export function formatSparseTable(heading: readonly string[], rows: (string | undefined)[][]): readonly string[] {
  const isUsed = (_: unknown, column: number): boolean => rows.some((row) => row[column] !== undefined);
  return formatTable([heading, ...rows].map((row) => row.map((cell) => cell ?? '-').filter(isUsed)));
}

/** Bytes as text when they are valid UTF-8, else as base64: JSON has no bytes, and a value must survive the round trip. */
export function jsonBytes(bytes: Buffer): { readonly value: string } | { readonly valueBase64: string } {
  return isUtf8(bytes) ? { value: bytes.toString('utf8') } : { valueBase64: bytes.toString('base64') };
}

/** Like `jsonBytes`, under another name: `{ key }` or `{ keyBase64 }`. */
export function jsonBytesAs(name: string, bytes: Buffer): Readonly<Record<string, string>> {
  const json = jsonBytes(bytes);
  return 'value' in json ? { [name]: json.value } : { [`${name}Base64`]: json.valueBase64 };
}

/** A name that another node reports must not steer the terminal. */
export function printable(text: string): string {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: control characters are what this removes.
  return text.replace(/[\u0000-\u001f\u007f-\u009f]/g, '\uFFFD');
}
