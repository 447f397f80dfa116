/** What an example of a library is, and the table of docs/internals/tested-libraries.md that is made of them. */
import { readFileSync } from 'node:fs';

/** Where two nodes listen for clients; of a single Redis, twice the same. */
export interface Server {
  readonly port: number;
  readonly otherPort: number;
}

/** A use of a library as its own documentation teaches it. */
export interface Example {
  /** Its name on npm; `redis-py`. */
  readonly library: string;
  /** A cell of the table, as `note` is. */
  readonly does: string;
  /** Words of the error that it ends with on kvd. Absent: it works. */
  readonly failsWith?: string;
  /** It works where nodes were started with `--transactions per-slot`. */
  readonly worksPerSlot?: true;
  /** What to know; where it fails, what to do instead. */
  readonly note: string;
  /** Rejects when an answer is not that of Redis. */
  readonly run: (server: Server) => Promise<void>;
}

/** Of Debian's python3-redis. */
export const REDIS_PY_VERSION = '4.3.4';
const KNOWN_AS: Readonly<Record<string, string>> = { redis: 'node-redis' };
const HEADER = '| library | what is run | outcome | notes |';

const dependenciesOf = (manifest: string): Readonly<Record<string, string>> =>
  JSON.parse(readFileSync(new URL(manifest, import.meta.url), 'utf8')).devDependencies;
const versions: Readonly<Record<string, string>> = {
  ...dependenciesOf('older-versions/package.json'),
  ...dependenciesOf('../../../package.json'),
  'redis-py': REDIS_PY_VERSION,
};

/** The page with its table made anew. */
export function withTable(page: string, examples: readonly Example[]): string {
  const rows = examples.map(({ library, does, failsWith, worksPerSlot, note }) => {
    const unlessPerSlot = worksPerSlot === undefined ? '' : '; works with `--transactions per-slot`';
    const outcome = failsWith === undefined ? 'works' : `\`${failsWith}\`${unlessPerSlot}`;
    return `| ${KNOWN_AS[library] ?? library} ${versions[library]} | ${does} | ${outcome} | ${note} |`;
  });
  const start = page.indexOf(HEADER);
  if (start === -1) throw new Error(`the page has no table that begins with ${HEADER}`);
  const table = [HEADER, '|---|---|---|---|', ...rows].join('\n');
  return `${page.slice(0, start)}${table}${page.slice(page.indexOf('\n\n', start))}`;
}
