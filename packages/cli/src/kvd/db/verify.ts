/** `kvd db verify DIR`: reads every byte, changes nothing, and lists all corruption. */
import { basename } from 'node:path';
import { type DirectoryVerifyReport, verifyDirectory } from '@kvd/node/engine';
import { EXIT_CODES } from '../../exit-codes.ts';
import { formatTable } from '../../output.ts';
import { formatSize } from '../../size.ts';
import { consistentEngines, type DatabaseContext, findDatabase, guarded, isOfNode } from './database.ts';
import { watchBytes } from './watch.ts';

type Verified = readonly [path: string, report: DirectoryVerifyReport];

export async function runVerify({ directory, print, terminal, json, isWatched }: DatabaseContext): Promise<number> {
  const path = findDatabase(directory);
  const report = await verify(path, isWatched);
  const others: Verified[] = [];
  for (const each of consistentEngines(directory)) others.push([each, await verify(each, isWatched)]);
  const [corrupt] = [[path, report] as const, ...others].find(([, { problems }]) => problems.length > 0) ?? [];
  const consistent = others.length > 0 && { consistent: others.map((each) => jsonOf(...each)) };
  print({ ...jsonOf(path, report), ok: corrupt === undefined, ...consistent }, () => [
    ...lines(path, report),
    ...others.flatMap((each) => ['', ...lines(...each)]),
  ]);
  if (corrupt === undefined) return EXIT_CODES.ok;
  const heals = isOfNode(directory, path)
    ? 'start the node: it repairs itself if other nodes have its data. If none has, '
    : '';
  const toRepair = corrupt === path ? directory : corrupt;
  if (!json) terminal.err(`kvd: ${corrupt} is corrupt; ${heals}"kvd db repair ${toRepair}" shows what can be saved`);
  return EXIT_CODES.damaged;
}

function verify(path: string, isWatched: boolean): Promise<DirectoryVerifyReport> {
  const watch = watchBytes(isWatched);
  return guarded(path, () =>
    verifyDirectory(path, { onProgress: ({ bytesRead, bytesTotal }) => watch.update(bytesRead, bytesTotal) }),
  ).finally(watch.stop);
}

export function problemsOf({ problems }: DirectoryVerifyReport) {
  return problems.map(({ file, error }) => ({
    ...{ file: basename(file), code: error.code, kind: error.kind, offset: error.offset, message: error.message },
  }));
}

function jsonOf(directory: string, report: DirectoryVerifyReport): object {
  return { directory, ok: report.problems.length === 0, ...report, problems: problemsOf(report) };
}

function lines(path: string, report: DirectoryVerifyReport): readonly string[] {
  const { tables, entries, bytesRead, logs, entriesInLogs, bytesTruncated } = report;
  const summary = formatTable([
    ['directory', path],
    ['tables', `${tables}, ${formatSize(bytesRead)}, ${entries} entries`],
    ['logs', `${logs}, with ${entriesInLogs} ${entriesInLogs === 1 ? 'entry' : 'entries'}`],
    ...(bytesTruncated === 0
      ? []
      : [['unfinished', `${formatSize(bytesTruncated)} of an unacknowledged write`] as const]),
    ['errors', report.problems.length === 0 ? 'none' : `${report.problems.length} found`],
  ]);
  if (report.problems.length === 0) return summary;
  const rows = problemsOf(report).map(({ file, code, kind, offset, message }) => [
    ...[file, code, kind ?? '', offset === undefined ? '' : String(offset), message],
  ]);
  return [...summary, '', ...formatTable([['FILE', 'CODE', 'KIND', 'OFFSET', 'WHAT'], ...rows])];
}
