/**
 * `kvd db repair DIR`: reports damage. With `--salvage` it copies all intact data to a new directory and reports what
 * was lost.
 */
import {
  isEngineFile,
  type Loss,
  NodeFileSystem,
  salvage,
  salvageNode,
  type SalvageReport,
  verifyDirectory,
} from '@kvd/node/engine';
import { pathToFileURL } from 'node:url';
import { CliError } from '../../errors.ts';
import { EXIT_CODES } from '../../exit-codes.ts';
import { formatTable } from '../../output.ts';
import { escapeBytes } from './bytes.ts';
import { formatSize } from '../../size.ts';
import {
  assertVacant,
  consistentEngines,
  type DatabaseContext,
  findDatabase,
  guarded,
  isOfNode,
  withoutSlash,
} from './database.ts';
import { problemsOf } from './verify.ts';

export function runRepair(context: DatabaseContext): Promise<number> {
  for (const path of context.json ? [] : consistentEngines(context.directory))
    context.terminal.err(`kvd: the consistent database in ${path} is left out; name that directory to repair it`);
  const { salvage: isAsked, into, inPlace } = context.flags;
  if (isAsked !== true && (into !== undefined || inPlace === true))
    throw new CliError('CLI_BAD_USAGE', '--into and --in-place say where to salvage: they need --salvage');
  if (isAsked !== true) return tellDamage(context);
  if (into === undefined && inPlace !== true)
    throw new CliError('CLI_BAD_USAGE', '--salvage needs --into DIRECTORY, or --in-place');
  return runSalvage(context, into === undefined ? undefined : String(into));
}

async function tellDamage({ directory, print }: DatabaseContext): Promise<number> {
  const path = findDatabase(directory);
  const report = await guarded(path, () => verifyDirectory(path));
  const problems = problemsOf(report);
  print({ directory: path, ok: problems.length === 0, salvaged: false, problems }, () => {
    if (problems.length === 0) return [`${path} is intact: there is nothing to repair`];
    return [
      ...formatTable([
        ['FILE', 'KIND', 'WHAT'],
        ...problems.map(({ file, kind, message }) => [file, kind ?? '', message]),
      ]),
      '',
      'Nothing was changed. If you can, restore the lost data from a backup or from the other nodes.',
      `To save the intact data:  kvd db repair ${directory} --salvage ${isOfNode(directory, path) ? '--in-place' : '--into NEW'}`,
    ];
  });
  return problems.length === 0 ? EXIT_CODES.ok : EXIT_CODES.damaged;
}

async function runSalvage(context: DatabaseContext, into: string | undefined): Promise<number> {
  const { directory } = context;
  const path = withoutSlash(findDatabase(directory));
  if (into !== undefined || !isOfNode(directory, path)) return salvageEngine(context, path, into);
  const { report, aside } = await guarded(directory, () => salvageNode(withoutSlash(directory), Date.now()));
  return tellSaved(context, { path, report, aside });
}

async function salvageEngine(context: DatabaseContext, path: string, into: string | undefined): Promise<number> {
  const { flags, extensions } = context;
  const target = into ?? `${path}.salvaged`;
  const aside = `${path}.damaged`;
  assertVacant(target, into === undefined ? '--in-place' : '--into');
  if (into === undefined) {
    assertVacant(aside, '--in-place');
    assertOnlyEngineFiles(path);
  }
  const mergeOperatorName =
    flags['mergeOperator'] === undefined ? {} : { mergeOperatorName: String(flags['mergeOperator']) };
  const engine = { extensionModules: extensions.map((file) => pathToFileURL(file).href), ...mergeOperatorName };
  const report = await guarded(path, async () => {
    const saved = await salvage(path, target, { engine });
    if (into === undefined) swap(path, target, aside);
    return saved;
  });
  return tellSaved(context, { path, report, into, aside });
}

/** A salvage in place moves the whole directory to where corrupt files are, which users delete. */
function assertOnlyEngineFiles(path: string): void {
  const [other] = new NodeFileSystem().readdir(path).filter((name) => name !== 'trash' && !isEngineFile(name));
  if (other !== undefined)
    throw new CliError(
      'CLI_BAD_USAGE',
      `${path} also has other files, such as ${other}, which --in-place would move away; use --into DIRECTORY. Nothing was changed`,
    );
}

interface Saved {
  readonly path: string;
  readonly report: SalvageReport;
  /** If absent, the repair is in place and the old files are moved `aside`. */
  readonly into?: string | undefined;
  readonly aside: string;
}

function tellSaved({ print, terminal, json }: DatabaseContext, { path, report, into, aside }: Saved): number {
  const place = into ?? path;
  print(
    { directory: path, salvaged: true, into: place, ...jsonOf(report), ...(into === undefined && { damaged: aside }) },
    () => lines(path, place, report),
  );
  if (into === undefined && !json) terminal.err(`kvd: the corrupt files are in ${aside}`);
  return report.losses.length === 0 ? EXIT_CODES.ok : EXIT_CODES.damaged;
}

function swap(path: string, target: string, aside: string): void {
  const fileSystem = new NodeFileSystem();
  try {
    fileSystem.rename(path, aside);
    fileSystem.rename(target, path);
  } catch (cause) {
    const message = `what was saved is in ${target}, but it could not take the place of ${path}: ${(cause as Error).message}`;
    throw new CliError('CLI_COMMAND_FAILED', message, { cause });
  }
}

function jsonOf({ losses, ...report }: SalvageReport) {
  return { ...report, losses: losses.map(lossJson) };
}

function lossJson({ file, error, after, upTo }: Loss) {
  const bound = (key: Buffer | undefined) => (key === undefined ? undefined : escapeBytes(key));
  return { file, code: error.code, kind: error.kind, after: bound(after), upTo: bound(upTo), message: error.message };
}

function lines(path: string, place: string, report: SalvageReport): readonly string[] {
  const { entries, bytes, tablesRead, manifestRead, logRecordsLost, losses } = report;
  const summary = formatTable([
    ['from', path],
    ['saved in', place],
    ['saved', `${entries} entries, ${formatSize(bytes)}, of ${tablesRead} tables and the logs`],
    [
      'manifest',
      manifestRead ? 'read' : 'lost: all tables and logs were used, so deleted and replaced values may be back',
    ],
    [
      'lost',
      losses.length === 0
        ? 'nothing'
        : `${losses.length} ${losses.length === 1 ? 'place' : 'places'}, ${logRecordsLost} log records after corruption`,
    ],
  ]);
  if (losses.length === 0) return summary;
  const rows = losses
    .map(lossJson)
    .map(({ file, kind, after, upTo, message }) => [
      ...[file, kind ?? '', `${after ?? 'the first key'} … ${upTo ?? 'the last key'}`, message],
    ]);
  return [
    ...summary,
    '',
    ...formatTable([['FILE', 'KIND', 'KEYS BETWEEN', 'WHAT'], ...rows]),
    '',
    'Between those keys values are missing, and older values or deleted keys may be back.',
  ];
}
