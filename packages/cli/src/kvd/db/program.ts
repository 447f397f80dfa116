/** `kvd db`: inspects and repairs engine directories while no node uses them. Each subcommand has its own file. */
import { type Command, Option, typedFlags, withChoices } from '../../command-line.ts';
import { localPath } from '../../input-files.ts';
import type { Terminal } from '../../terminal.ts';
import type { DatabaseContext } from './database.ts';

type Run = (context: DatabaseContext) => Promise<number>;
type Add = (usage: string, summary: string, help: Help) => Command;

interface Help {
  readonly examples: readonly string[];
  /** What a reader should know before running it. */
  readonly notes: string;
}

const GROUP_HELP = `
DIR is a directory of the engine, or the data directory of a node, whose engine is in "engine".
The directory must not be in use: stop the node, or look at a copy.

Exit codes: 0 done, 1 failed, 2 wrong usage, 6 no database there, in use, of a newer version or not accessible, 7 corruption found.
"kvd db <command> --help" shows the flags and examples of one command.`;

export function addDatabaseCommands(program: Command, terminal: Terminal): void {
  const group = program.command('db').description("inspect and repair a node's files, or any directory of @kvd/lsm");
  group.helpOption('--help', 'show this help').addHelpText('after', GROUP_HELP);
  const add: Add = (usage, summary, { examples, notes }) =>
    group
      .command(usage)
      .description(summary)
      .argument('<dir>', "directory of the engine, or a node's data directory")
      .option('--json', 'print JSON')
      .helpOption('--help', 'show this help')
      .addHelpText('after', `\n${notes}\n\nExamples:\n${examples.map((line) => `  ${line}`).join('\n')}`);
  const run = (command: Command, load: () => Promise<Run>) =>
    command.action(async (directory: string) => {
      terminal.exitCode = await (await load())(contextOf(command, localPath(directory), terminal));
    });
  addLooking(add, run);
  addChanging(add, run);
}

type Runner = (command: Command, load: () => Promise<Run>) => void;

function addLooking(add: Add, run: Runner): void {
  const stat = add('stat', 'show its tables, levels and logs', {
    notes: 'Reads CURRENT, the MANIFEST and the logs, opens no engine and changes nothing.',
    examples: [
      'kvd db stat data/node-1',
      'kvd db stat data/node-1 --tables',
      'kvd db stat data/node-1 --json | jq .levels',
    ],
  }).option('--tables', 'every table with its first and last key');
  run(stat, async () => (await import('./stat.ts')).runStat);

  const verify = add('verify', 'read every byte and report all corruption', {
    notes:
      'Checks CURRENT, the MANIFEST, every log, and of every table all checksums, the order and number of entries.\nChanges nothing. Exit code 7 if anything is corrupt.',
    examples: ['kvd db verify data/node-1', 'kvd db verify backup --json > report.json || echo corrupted'],
  });
  run(verify, async () => (await import('./verify.ts')).runVerify);

  const dump = add('dump', 'print the entries in the order of their keys', {
    notes:
      'A line for each: key, tab, value; bytes that are not printable ASCII as \\xHH, a backslash doubled. With --json a line of\nJSON for each. Changes nothing.',
    examples: [
      'kvd db dump data/node-1 --decode | less',
      'kvd db dump store --keys-only | head',
      "kvd db dump store --prefix 'user:' --limit 10",
      "kvd db dump store --prefix '\\x00\\x01'",
    ],
  })
    .option('--keys-only', 'no values')
    .option('--prefix <bytes>', 'only keys that begin with this; escapes as in the output')
    .option('--limit <number>', 'stop after this many entries')
    .option('--decode', "decode a node's entries: slot, database, key, values")
    .addOption(extensionOption());
  run(dump, async () => (await import('./dump.ts')).runDump);
}

function addChanging(add: Add, run: Runner): void {
  const compact = add('compact', 'rewrite all tables, to free the space of deleted data', {
    notes: 'Temporarily needs as much free space as the tables take. It may be killed at any moment: nothing is lost.',
    examples: ['kvd db compact data/node-1'],
  }).addOption(extensionOption());
  run(compact, async () => (await import('./compact.ts')).runCompact);

  const repair = add('repair', 'report what can be recovered from a corrupt directory; --salvage recovers it', {
    notes:
      'Without --salvage nothing is written. With it, the intact data is copied to a new directory and the losses are reported.\nA node whose data has other replicas does not need this: start it, and it repairs itself.',
    examples: [
      'kvd db repair store                              # what would be saved, what is lost',
      'kvd db repair store --salvage --into store.new   # store stays as it is',
      'kvd db repair store --salvage --in-place         # store.damaged keeps the old files',
      'kvd db repair data/node-1 --salvage --in-place   # a node that has the only replica',
    ],
  })
    .option('--salvage', 'recover the data; needs --into or --in-place')
    .addOption(
      new Option('--into <directory>', 'a new directory for what is saved').argParser(localPath).conflicts('inPlace'),
    )
    .option('--in-place', 'put what is saved where DIR was; the old files stay beside it')
    .option('--merge-operator <name>', 'the merge operator of the directory, in case the MANIFEST is lost')
    .addOption(extensionOption());
  run(repair, async () => (await import('./repair.ts')).runRepair);

  const bench = add('bench', 'fill a new directory and read it, and report throughput and latencies', {
    notes:
      'DIR must be missing or empty, and stays when it is done. Percentiles are of single operations, in milliseconds.',
    examples: ['kvd db bench /tmp/bench', 'kvd db bench /mnt/disk/bench --entries 1000000 --writers 50'],
  })
    .option('--entries <number>', 'how many (default: 100000)')
    .option('--value-bytes <number>', 'size of a value (default: 100)')
    .option('--writers <number>', 'concurrent writes (default: 1)')
    .addOption(
      withChoices(
        new Option('--durability <degree>', 'how durable a write is when it is acknowledged (default: sync)'),
        [...['memory', 'os', 'interval', 'sync']],
      ),
    );
  run(bench, async () => (await import('./bench.ts')).runBench);
}

function extensionOption(): Option {
  const all = (file: string, before: readonly string[] = []) => [...before, localPath(file)];
  const text = 'module with the merge operator or compaction filter it was written with; may be repeated';
  return new Option('--extension <file>', text).argParser(all);
}

function contextOf(command: Command, directory: string, terminal: Terminal): DatabaseContext {
  const flags = typedFlags(command);
  const json = flags['json'] === true;
  const print: DatabaseContext['print'] = (value, lines) => {
    if (json) terminal.out(JSON.stringify(value));
    else for (const line of lines()) terminal.out(line);
  };
  const extensions = (flags['extension'] as readonly string[] | undefined) ?? [];
  return { directory, flags, json, terminal, print, extensions, isWatched: terminal.isWatched === true && !json };
}
