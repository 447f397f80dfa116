/** `kvctl`: talks to a node over the Redis protocol. Every command with its flags and examples; what it does is in commands/. */
import { type Command, createProgram, Option, typedFlags } from '../command-line.ts';
import type { Terminal } from '../terminal.ts';
import { packageVersion } from '../version.ts';
import { addBackup } from './commands/backup.ts';
import { addBench } from './commands/bench.ts';
import { addCluster } from './commands/cluster/cluster.ts';
import { runHints } from './commands/cluster/hints.ts';
import { runMembers } from './commands/cluster/members.ts';
import { runLocate, runRing } from './commands/cluster/ring.ts';
import { addConflicts } from './commands/conflicts.ts';
import { addDatabase } from './commands/database.ts';
import { runExplain } from './commands/explain.ts';
import { addExport } from './commands/export.ts';
import { runGet } from './commands/get.ts';
import { addHistory } from './commands/history.ts';
import { runHot } from './commands/hot.ts';
import { addImport } from './commands/import.ts';
import { addKeyspace } from './commands/keyspace.ts';
import { runDel, runPut, valueToPut } from './commands/put.ts';
import { addRestore } from './commands/restore.ts';
import { addScan } from './commands/scan.ts';
import { runStatus } from './commands/status.ts';
import { addTop } from './commands/top.ts';
import { addCompletion } from './completion.ts';
import { addCommonFlags, describeDatabaseFlag, type KvctlBuilder, withConnection } from './context.ts';
import { type Environment, namedDatabase } from './target.ts';

const DESCRIPTION = 'Talks to a kvd cluster through one of its nodes.';
const EXIT_HELP = `
Exit codes: 0 done, 1 the cluster answered with an error or is unhealthy, 2 wrong usage, 3 no such key, 4 no node answers,
7 a backup is corrupt.
"kvctl <command> --help" shows the flags and examples of one command.`;

export function createKvctlProgram(terminal: Terminal, environment: Environment = {}): Command {
  const program = createProgram({ name: 'kvctl', description: DESCRIPTION, version: packageVersion() }, terminal);
  addCommonFlags(program).addHelpText('after', EXIT_HELP);
  const builder: KvctlBuilder = {
    program,
    terminal,
    environment,
    add: (usage, summary, examples) =>
      addCommonFlags(program.command(usage).description(summary))
        .helpOption('--help', 'show this help')
        .addHelpText('after', `\nExamples:\n${examples.map((line) => `  ${line}`).join('\n')}`),
    run: (command, body) => withConnection(command, { terminal, environment }, body),
  };
  addKeyCommands(builder);
  addLookingCommands(builder);
  addScan(builder);
  addConflicts(builder);
  addClusterCommands(builder);
  addCluster(builder);
  addKeyspace(builder);
  addDatabase(builder);
  addHistory(builder);
  addTop(builder);
  addBackup(builder);
  addRestore(builder);
  addImport(builder);
  addExport(builder);
  addBench(builder);
  addCompletion(builder);
  return program;
}

function addKeyCommands({ add, run, terminal }: KvctlBuilder): void {
  const get = add('get <keys...>', 'print the values of keys', [
    'kvctl get greeting',
    'kvctl get user:1 user:2 --r 3      # a line for each key, read from three replicas',
    'kvctl get greeting --siblings      # every value that no other has replaced, and the context',
    'kvctl -p 7380 get greeting --local # what this one node holds',
    'kvctl get logo --raw > logo.png    # the bytes alone',
  ])
    .option('--local', "read only this node's replica")
    .option('--r <number>', 'replicas that must answer (default: as the keyspace says)')
    .addOption(new Option('--raw', 'print only the bytes of the value, without a newline').conflicts('siblings'))
    .option('--siblings', 'all values of the key, and their context');
  get.action((keys: readonly string[]) => run(get, (context, flags) => runGet(context, keys, flags)));

  const put = add('put <key> [value]', 'write a value', [
    'kvctl put greeting hello',
    'kvctl put session:1 abc --expire 30m',
    'kvctl put logo --stdin < logo.png       # any bytes',
    'kvctl put -- key --value               # after "--" nothing is a flag',
    'kvctl put cart apples --concurrent      # a second value beside what is there',
    'kvctl put cart both --context "$TOKEN"  # TOKEN as "kvctl get cart --siblings" printed it',
  ])
    .alias('set')
    .option('--context <token>', 'replace only the values that were read with this context token')
    .addOption(new Option('--concurrent', 'replace nothing: make a sibling on purpose').conflicts('context'))
    .option('--stdin', 'take the value from standard input, byte for byte')
    .option('--expire <duration>', 'lifetime: 500ms, 10s, 30m, 12h, 7d');
  put.action(async (key: string, typed: string | undefined) => {
    const value = await valueToPut(typed, typedFlags(put)['stdin'] === true, terminal);
    await run(put, (context, flags) => runPut(context, { key, value }, flags));
  });

  const del = add('del [keys...]', 'delete keys', [
    'kvctl del greeting',
    'kvctl del user:1 user:2',
    "kvctl del --match 'session:*'  # counts the keys, and asks",
    'kvctl del cart --context "$TOKEN"',
  ])
    .option('--match <pattern>', 'delete the keys that match this pattern, as in SCAN')
    .option('--yes', 'with --match: do not ask')
    .option('--context <token>', 'delete only the values that were read with this context token');
  del.action((keys: readonly string[]) => run(del, (context, flags) => runDel(context, keys, flags)));
}

/** Adds the commands that show where a key is and what was done for it. */
function addLookingCommands({ add, run, environment }: KvctlBuilder): void {
  const locate = add('locate <key>', 'show which nodes store a key', [
    'kvctl locate greeting',
    'kvctl locate greeting --json',
  ]);
  locate.action((key: string) => run(locate, (context) => runLocate(context, key)));

  const hot = add('hot', 'show the most requested keys and slots', ['kvctl hot', 'kvctl hot --count 3 --json']).option(
    '--count <number>',
    'keys and slots that are shown (default: 10)',
  );
  describeDatabaseFlag(hot, 'show only the keys of this database (KVCTL_DATABASE, or the URL; default: all databases)');
  hot.action(() => run(hot, (context, flags) => runHot(context, flags, namedDatabase(flags, environment))));

  const explain = add('explain <command> [key] [args...]', 'run a command and show its trace', [
    'kvctl explain GET greeting',
    'kvctl explain SET greeting hello',
    'kvctl explain --json GET greeting',
    'kvctl explain -- INCRBY visits -1',
  ]);
  explain.action((command: string, key: string | undefined, args: readonly string[]) =>
    run(explain, (context) => runExplain(context, command, key, args)),
  );
}

function addClusterCommands({ add, run }: KvctlBuilder): void {
  const status = add('status', 'show the health of the cluster, its problems and how to fix them', [
    'kvctl status',
    'kvctl status --json',
    'kvctl status > /dev/null || echo "not well"',
  ]);
  status.action(() => run(status, runStatus));
  const members = add('members', 'list the members as this node sees them', ['kvctl members', 'kvctl members --json']);
  members.action(() => run(members, runMembers));
  const ring = add('ring', "show each member's share of the slots", ['kvctl ring', 'kvctl ring --runs']).option(
    '--runs',
    'print every run of slots with its owners too',
  );
  ring.action(() => run(ring, (context, flags) => runRing(context, flags['runs'] === true)));
  const hints = add('hints', 'list the hints that this node keeps for absent members', [
    'kvctl hints',
    'kvctl hints --json',
  ]);
  hints.action(() => run(hints, runHints));
}
