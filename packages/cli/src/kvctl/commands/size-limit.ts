/** The flags and the output of `kvctl database` for size limits. */
import type { Flags } from '../../command-line.ts';
import { CliError } from '../../errors.ts';
import { formatTable } from '../../output.ts';
import { formatSize, parseSize, SIZE_FORM } from '../../size.ts';

/** A smaller limit probably lacks its unit, and would evict nearly everything. */
const LIMIT_BYTES_MIN = 100_000;
const POLICY = /^(?:(?:allkeys-|volatile-)?(?:lru|lfu|random)|(?:volatile-)?ttl|noeviction|none|no)$/i;

export interface SizeLimit {
  readonly bytes: number;
  readonly maxBytes: number;
  readonly policy: string;
  readonly hits: number;
  readonly misses: number;
  readonly evictions: number;
}

type Database = Partial<SizeLimit> & { readonly database: number };

/** The options of KVD.DATABASE LIMIT. Throws CLI_BAD_USAGE. */
export function limitArguments(flags: Flags): readonly string[] {
  const [size, policy] = [flags['maxBytes'], flags['evict']] as readonly (string | undefined)[];
  if (policy !== undefined && !POLICY.test(policy))
    throw new CliError(
      'CLI_BAD_USAGE',
      '--evict takes lru, lfu or random for all keys; volatile-lru, volatile-lfu, volatile-random or ttl for keys with a time to live; or noeviction',
    );
  return [
    ...(size === undefined ? [] : ['MAXBYTES', String(bytesOf(size))]),
    ...(policy === undefined ? [] : ['POLICY', policy]),
  ];
}

function bytesOf(size: string): number {
  const bytes = /^(?:none|off|unlimited)$/i.test(size) ? 0 : parseSize(size);
  if (bytes === undefined || !Number.isSafeInteger(bytes))
    throw new CliError('CLI_BAD_USAGE', `--max-bytes takes ${SIZE_FORM}, or 0 for no limit`);
  if (bytes > 0 && bytes < LIMIT_BYTES_MIN)
    throw new CliError(
      'CLI_BAD_USAGE',
      `--max-bytes must be at least ${LIMIT_BYTES_MIN} bytes, not ${bytes}; add a unit, as in 50GiB`,
    );
  return bytes;
}

/** Undefined if the entry of KVD.DATABASE LIST has neither a limit nor a policy. */
export function sizeLimitIn({ bytes, maxBytes, policy, hits, misses, evictions }: SizeLimit): SizeLimit | undefined {
  return typeof bytes === 'number' ? { bytes, maxBytes, policy: String(policy), hits, misses, evictions } : undefined;
}

export function limitTable(databases: readonly Database[]): readonly string[] {
  const rows = databases.flatMap(({ database, bytes, maxBytes, policy, hits = 0, misses = 0, evictions }) => {
    if (bytes === undefined) return [];
    const ratio = hits + misses === 0 ? '-' : `${((100 * hits) / (hits + misses)).toFixed(1)} %`;
    const limit = maxBytes ? formatSize(maxBytes) : 'none';
    return [[database, formatSize(bytes), limit, policy, hits, ratio, evictions].map(String)];
  });
  const header = ['DATABASE', 'SIZE', 'LIMIT', 'POLICY', 'HITS', 'HIT RATIO', 'EVICTIONS'];
  return rows.length === 0 ? [] : ['', ...formatTable([header, ...rows])];
}

export function limitSummary({ database, maxBytes, policy }: Database): string {
  if (!maxBytes) return `database ${database} has no size limit, so no key is evicted`;
  const limited = `database ${database} is limited to ${formatSize(maxBytes)}`;
  if (policy === 'noeviction') return `${limited}; beyond that, writes get an OOM error (--evict lru makes it a cache)`;
  return `${limited}; beyond that, keys are evicted by ${policy}`;
}
