/** Checks the format of a data directory before the command line writes a pid file or takes a lock in it. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { FORMAT_FILE, parseFormat } from '@kvd/node/internal';

/** Throws NodeError NODE_NEWER_FORMAT. */
export function refuseNewerFormat(directory: string): void {
  let text: string;
  try {
    text = readFileSync(join(directory, FORMAT_FILE), 'latin1');
  } catch {
    // The file is optional. Opening the data reports a directory that cannot be read.
    return;
  }
  parseFormat(text, directory);
}
