/** The parts of the docs that benchmarks write. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { rootDirectory } from './places.ts';

/** Replaces the text between `<!-- bench NAME -->` and `<!-- end -->`. */
export function replaceFigures({ page, benchmark }: { page: string; benchmark: string }, figures: string): void {
  const marked = new RegExp(`(<!-- bench ${benchmark} -->\n).*?(<!-- end -->)`, 's');
  const path = join(rootDirectory, page);
  const text = readFileSync(path, 'utf8');
  if (!marked.test(text)) throw new Error(`${page} has no comments that match ${marked}`);
  writeFileSync(path, text.replace(marked, `$1\n${figures}\n\n$2`));
}
