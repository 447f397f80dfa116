/** What `kvctl import` prints at its end, and its exit code. */
import { shown } from '../../../byte-text.ts';
import { EXIT_CODES } from '../../../exit-codes.ts';
import { formatTable, jsonBytesAs, printable } from '../../../output.ts';
import { type Output, print } from '../../context.ts';
import type { FollowCounts } from './follow/follower.ts';
import { idOf, type KeyName, type KeyProblem } from '../key-data.ts';
import type { LoadReport } from '../writing/loader.ts';
import type { Verification } from './verify.ts';

export interface ImportReport {
  /** For a dry run: the keys of the source. */
  readonly keys?: number;
  readonly copiedAgain?: readonly KeyProblem[];
  readonly load?: LoadReport;
  /** The function libraries that were imported. */
  readonly libraries?: number;
  readonly follow?: FollowCounts;
  readonly verification?: Verification | undefined;
  /** What is wrong besides single keys. */
  readonly problems: readonly string[];
}

const KEYS_SHOWN_MAX = 20;
const KEY_SHOWN_BYTES = 60;
const UNCERTAIN =
  'a node failed while the uncertain keys were written, and may add stale elements to them when it returns; once "kvctl status" succeeds, run the import with --verify-only';

const ROUNDED =
  'kvd has rounded numbers of the named documents, because it holds only 64-bit integers and doubles; to keep all digits, store such numbers as strings in the source';

export function printReport(report: ImportReport, context: Output): number {
  const { load, follow, verification } = report;
  const problems = [
    ...report.problems,
    ...(load?.uncertain.length ? [UNCERTAIN] : []),
    ...(load?.rounded?.length ? [ROUNDED] : []),
  ];
  const ok = problems.length + (load?.failed ?? 0) + (verification?.different ?? 0) === 0;
  const json = {
    ok,
    ...(load && { ...load, failures: load.failures.map(jsonOfKey), uncertain: load.uncertain.map(jsonOfKey) }),
    rounded: load?.rounded?.length ? load.rounded.map(jsonOfKey) : undefined,
    keys: report.keys,
    libraries: report.libraries || undefined,
    follow,
    copiedAgain: report.copiedAgain?.map(jsonOfKey),
    ...(verification && { ...verification, differences: verification.differences.map(jsonOfKey) }),
    problems,
  };
  const others = verification?.otherDatabases;
  const equal = `kvd and the source are equal${others === undefined ? '' : ' in the databases of the source'}`;
  const verdict = [
    ...(others ?? []).map((database) => `database ${database} was not compared, because only kvd has keys in it`),
    ...(ok && verification !== undefined ? [equal] : problems.map(printable)),
  ];
  const sections = [formatTable(countsOf(report)), keyTable(report), verdict].filter((lines) => lines.length > 0);
  print(
    context,
    json,
    sections.flatMap((lines, i) => (i === 0 ? lines : ['', ...lines])),
  );
  return ok ? EXIT_CODES.ok : EXIT_CODES.failed;
}

function jsonOfKey({ database, key, reason }: KeyName & { readonly reason?: string }): object {
  return { database, ...jsonBytesAs('key', key), reason };
}

function countsOf({
  keys,
  libraries,
  copiedAgain,
  load,
  follow,
  verification,
}: ImportReport): (readonly [string, string])[] {
  const counts = {
    'keys in the source': keys,
    'keys imported': load?.written,
    'of those, as tables': load?.bulk?.keys || undefined,
    'kept as they were': load?.kept || undefined,
    'already expired': load?.expired || undefined,
    'not imported': load?.failed,
    'function libraries': libraries || undefined,
    'writes followed': follow?.received,
    'keys compared': verification?.compared,
    'keys copied again': copiedAgain?.length || undefined,
    'keys that differ': verification?.different,
  };
  return Object.entries(counts).flatMap(([name, count]) => (count === undefined ? [] : [[name, String(count)]]));
}

function keyTable({ load, verification, copiedAgain = [] }: ImportReport): readonly string[] {
  const uncertain = load?.uncertain.map((name) => ({ ...name, reason: 'uncertain' })) ?? [];
  const copied = copiedAgain.map((name) => ({ ...name, reason: `copied again (${name.reason})` }));
  const byKey = new Map<string, KeyProblem>();
  for (const problem of [
    ...(load?.failures ?? []),
    ...(verification?.differences ?? []),
    ...(load?.rounded ?? []),
    ...uncertain,
    ...copied,
  ]) {
    if (!byKey.has(idOf(problem))) byKey.set(idOf(problem), problem);
  }
  if (byKey.size === 0) return [];
  const rows = [...byKey.values()].slice(0, KEYS_SHOWN_MAX).map(({ database, key, reason }) => {
    const name = shown(key.subarray(0, KEY_SHOWN_BYTES)) + (key.length > KEY_SHOWN_BYTES ? '…' : '');
    return [String(database), name, reason];
  });
  const more = byKey.size > rows.length ? ['and more; --json names them'] : [];
  return [...formatTable([['DATABASE', 'KEY', 'PROBLEM'], ...rows]), ...more];
}
