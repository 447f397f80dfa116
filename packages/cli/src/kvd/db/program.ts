/** `kvd db`: inspects and repairs engine directories while no node uses them. Each subcommand has its own file. */
import { Argument, type Command, Option, typedFlags, withChoices } from '../../command-line.ts';
import { expandHome } from '../../input-files.ts';
import { formatJson } from '../../output.ts';
import type { Terminal } from '../../terminal.ts';
import type { DatabaseContext } from './context.ts';

type Run = (context: DatabaseContext) => Promise<number>;
type Add = (usage: string, summary: string, help: Help) => Command;

interface Help {
  readonly examples: readonly string[];
  /** What a reader should know before running it. */
  readonly notes: string;
}

const GROUP_HELP = `
DIR is a directory of the engine, or the data directory of a node, whose engine is in "engine".
No command takes a directory that is in use: stop the node, or look at a copy.

Exit codes: 0 done, 1 failed, 2 wrong usage, 6 no database there, in use, of a newer version or not accessible, 7 damage found.
"kvd db <command> --help" shows the flags and examples of one command.`;

export function addDatabaseCommands(program: Command, terminal: Terminal): void {
  const group = program.command('db').description("look at and mend a node's files, or any directory of @kvd/lsm");
  group.helpOption('--help', 'print what can be asked for').addHelpText('after', GROUP_HELP);
  const add: Add = (usage, summary, { examples, notes }) =>
    group
      .command(usage)
      .description(summary)
      .addArgument(new Argument('<dir>', "directory of the engine, or a node's data directory"))
      .addOption(new Option('--json', 'print JSON'))
      .helpOption('--help', 'print what can be asked for')
      .addHelpText('after', `\n${notes}\n\nExamples:\n${examples.map((line) => `  ${line}`).join('\n')}`);
  const run = (command: Command, load: () => Promise<Run>) =>
    command.action(async (directory: string) => {
      terminal.exitCode = await (await load())(contextOf(command, expandHome(directory), terminal));
    });
  addLooking(add, run);
  addChanging(add, run);
}

type Runner = (command: Command, load: () => Promise<Run>) => void;

function addLooking(add: Add, run: Runner): void {
  const stat = add('stat', 'what is in it: tables, levels, logs', {
    notes: 'Reads CURRENT, the MANIFEST and the logs, opens no engine and changes nothing.',
    examples: [
      'kvd db stat data/node-1',
      'kvd db stat data/node-1 --tables',
      'kvd db stat data/node-1 --json | jq .levels',
    ],
  }).addOption(new Option('--tables', 'every table with its first and last key'));
  run(stat, async () => (await import('./stat.ts')).runStat);

  const verify = add('verify', 'read every byte and tell all that is damaged', {
    notes:
      'Checks CURRENT, the MANIFEST, every log, and of every table all checksums, the order and number of entries.\nChanges nothing. Exit code 7 when anything is damaged.',
    examples: ['kvd db verify data/node-1', 'kvd db verify backup --json > report.json || echo damaged'],
  });
  run(verify, async () => (await import('./verify.ts')).runVerify);

  const dump = add('dump', 'print the entries in the order of their keys', {
    notes:
      'A line for each: key, tab, value; bytes that are no printable ASCII as \\xHH, a backslash doubled. With --json a line of\nJSON for each. Changes nothing.',
    examples: [
      'kvd db dump data/node-1 --decode | less',
      'kvd db dump store --keys-only | head',
      "kvd db dump store --prefix 'user:' --limit 10",
      "kvd db dump store --prefix '\\x00\\x01'",
    ],
  })
    .addOption(new Option('--keys-only', 'no values'))
    .addOption(new Option('--prefix <bytes>', 'only keys that begin with this; escapes as in the output'))
    .addOption(new Option('--limit <number>', 'stop after so many'))
    .addOption(new Option('--decode', "show a node's entries as what they mean: slot, database, key, values"))
    .addOption(extensionOption());
  run(dump, async () => (await import('./dump.ts')).runDump);
}

function addChanging(add: Add, run: Runner): void {
  const compact = add('compact', 'rewrite all tables, so that deleted data gives its room back', {
    notes: 'Needs as much free room as the tables take, for a while. It may be killed at any moment: nothing is lost.',
    examples: ['kvd db compact data/node-1'],
  }).addOption(extensionOption());
  run(compact, async () => (await import('./compact.ts')).runCompact);

  const repair = add('repair', 'tell what of a damaged directory can be saved, and with --salvage save it', {
    notes:
      'Without --salvage nothing is written. With it all that is whole goes into a new directory, and what was lost is told.\nA node whose data others hold too needs none of this: start it, and it heals.',
    examples: [
      'kvd db repair store                              # what would be saved, what is lost',
      'kvd db repair store --salvage --into store.new   # store stays as it is',
      'kvd db repair store --salvage --in-place         # store.damaged keeps the old files',
      'kvd db repair data/node-1 --salvage --in-place   # a node that alone has its data',
    ],
  })
    .addOption(new Option('--salvage', 'do it; with --into or --in-place'))
    .addOption(
      new Option('--into <directory>', 'a new directory for what is saved').argParser(expandHome).conflicts('inPlace'),
    )
    .addOption(new Option('--in-place', 'put what is saved where DIR was; the old files stay beside it'))
    .addOption(new Option('--merge-operator <name>', 'that it was written with, should the MANIFEST be lost'))
    .addOption(extensionOption());
  run(repair, async () => (await import('./repair.ts')).runRepair);

  const bench = add('bench', 'fill a new directory and read it, and tell throughput and latencies', {
    notes:
      'DIR must be missing or empty, and stays when it is done. Percentiles are of single operations, in milliseconds.',
    examples: [
      'kvd db bench /tmp/bench',
      'kvd db bench /mnt/disk/bench --entries 1000000 --durability sync --writers 50',
    ],
  })
    .addOption(new Option('--entries <number>', 'how many (default: 100000)'))
    .addOption(new Option('--value-bytes <number>', 'size of a value (default: 100)'))
    .addOption(new Option('--writers <number>', 'writes under way at a time (default: 1)'))
    .addOption(
      withChoices(new Option('--durability <degree>', 'where a write is when it counts (default: os)'), [
        ...['memory', 'os', 'interval', 'sync'],
      ]),
    );
  run(bench, async () => (await import('./bench.ts')).runBench);
}

function extensionOption(): Option {
  const all = (file: string, before: readonly string[] = []) => [...before, expandHome(file)];
  const text = 'module with the merge operator or compaction filter it was written with; may be given again';
  return new Option('--extension <file>', text).argParser(all);
}

function contextOf(command: Command, directory: string, terminal: Terminal): DatabaseContext {
  const flags = typedFlags(command);
  const json = flags['json'] === true;
  const print: DatabaseContext['print'] = (value, lines) => {
    if (json) terminal.out(formatJson(value));
    else for (const line of lines()) terminal.out(line);
  };
  return { directory, flags, json, terminal, print };
}
