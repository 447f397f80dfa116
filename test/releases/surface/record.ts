/**
 * Adds the public surface of this checkout, or of the one that is named, to surface.txt. It never removes an entry.
 *
 *   node --conditions=source test/releases/surface/record.ts [CHECKOUT]
 */
import { writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { readEntries, SUPERSEDED_FILE, SURFACE_FILE, surfaceOf, THIS_CHECKOUT } from './surface.ts';

const HEADER = `# Everything that a release of kvd has offered. Entries are added by surface/record.ts and never removed.
# surface/type-entries.ts explains the notation of the exports.`;

const before = readEntries(SURFACE_FILE);
const superseded = new Set(readEntries(SUPERSEDED_FILE));
const offered = await surfaceOf(resolve(process.argv[2] ?? THIS_CHECKOUT));
const entries = [...new Set([...before, ...offered.filter((entry) => !superseded.has(entry))])].sort();
writeFileSync(SURFACE_FILE, `${[HEADER, ...entries].join('\n')}\n`);
console.log(`${entries.length - before.length} entries added, ${entries.length} in all`);
