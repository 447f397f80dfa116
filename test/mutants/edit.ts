/** A change to the source that plants a bug. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

export interface Edit {
  readonly file: string;
  /** It must occur exactly once, so that a bug never stops being planted unnoticed when the source changes. */
  readonly find: string;
  readonly replace: string;
}

/** The source with the bug in it. */
export function planted(source: string, { file, find, replace }: Edit): string {
  const parts = source.split(find);
  if (parts.length === 2) return parts.join(replace);
  throw new Error(`${file}: the place for the bug occurs ${parts.length - 1} times, must once: ${find.trim()}`);
}

/** Changes the file in the copy of the tree at `directory`. */
export function plant(directory: string, edit: Edit): void {
  const path = join(directory, edit.file);
  writeFileSync(path, planted(readFileSync(path, 'utf8'), edit));
}
