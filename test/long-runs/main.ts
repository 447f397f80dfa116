/**
 * npm run campaign -- long-runs --minutes 60 [--only crash,sim] [--workers 1] [--piece 4]
 *
 * Runs the campaigns of the engine and the simulator in turn, in pieces, on seeds that were never used before, logs what they
 * explored in explored.jsonl, and prints the totals. Exit code 1 when anything was violated.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { appendFileSync, existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { rootDirectory } from '../tidy/sources.ts';
import { ofCampaign, ofSimulator, type Piece, readPieces } from './piece.ts';
import { totalsText } from './totals.ts';

const HELP = `npm run campaign -- long-runs [flags]
  --minutes M    how long, altogether (60)
  --only NAMES   of crash, faults, corrupt, metamorphic, kill, sim; with commas between them (all)
  --piece M      minutes of each piece (4)
  --workers W    processes of a piece (1)
  --from SEED    seeds from here on, when several run side by side (1000000)
  --totals       runs nothing, and prints the totals of the runs so far`;

/** Seeds below it are those of CI and of runs by hand. */
const FIRST_SEED = '1000000';
/** Who runs beside another begins so far from it. */
const APART = 1_000_000;
const PIECES = join(rootDirectory, 'test/long-runs/explored.jsonl');

const CAMPAIGN = 'packages/lsm/test/faults/run/main.ts';
/** By name: the program, and the flag that names its report. */
const PROGRAMS: Readonly<Record<string, { readonly args: readonly string[]; readonly report: string }>> = {
  crash: { args: [CAMPAIGN, 'crash', '--long'], report: '--json' },
  faults: { args: [CAMPAIGN, 'faults', '--long'], report: '--json' },
  corrupt: { args: [CAMPAIGN, 'corrupt', '--long'], report: '--json' },
  metamorphic: { args: [CAMPAIGN, 'metamorphic', '--long'], report: '--json' },
  kill: { args: [CAMPAIGN, 'kill', '--long'], report: '--json' },
  sim: { args: ['test/simulation/main.ts'], report: '--report' },
};

const flags = readFlags();
const endMs = performance.now() + flags.minutes * 60_000;
let violated = 0;
for (let i = 0; performance.now() < endMs; i++) {
  const piece = runPiece(flags.commands[i % flags.commands.length] as string);
  appendFileSync(PIECES, `${JSON.stringify(piece)}\n`);
  violated += piece.violations.length;
}
console.log(`${totalsText(readPieces(PIECES))}\n\n${violated} violations in this run`);
process.exitCode = violated === 0 ? 0 : 1;

function runPiece(command: string): Piece {
  const { args, report } = PROGRAMS[command] as (typeof PROGRAMS)[string];
  const folder = mkdtempSync(join(tmpdir(), 'kvd-long-run-'));
  const file = join(folder, 'report.json');
  const more = [
    '--minutes',
    `${flags.piece}`,
    '--workers',
    `${flags.workers}`,
    '--first-seed',
    `${freshSeed(command)}`,
  ];
  const commit = execFileSync('git', ['rev-parse', '--short=12', 'HEAD'], {
    cwd: rootDirectory,
    encoding: 'utf8',
  }).trim();
  spawnSync(process.execPath, ['--conditions=source', ...args, ...more, report, file], {
    cwd: rootDirectory,
    stdio: 'inherit',
  });
  if (!existsSync(file)) throw new Error(`${command} ended without a report; its output above says why`);
  const written = JSON.parse(readFileSync(file, 'utf8'));
  rmSync(folder, { recursive: true });
  const explored = command === 'sim' ? ofSimulator(written) : ofCampaign(written);
  const ended = `${new Date().toISOString().slice(0, 19)}Z`;
  return { command, date: ended.slice(0, 10), ended, commit, ...explored };
}

function freshSeed(command: string): number {
  const own = (piece: Piece): boolean =>
    piece.command === command && piece.firstSeed >= flags.from && piece.firstSeed < flags.from + APART;
  const used = existsSync(PIECES) ? readPieces(PIECES).filter(own) : [];
  return Math.max(flags.from, ...used.map(({ lastSeed }) => lastSeed + 1));
}

function readFlags() {
  const { values } = parseArgs({
    options: {
      minutes: { type: 'string', default: '60' },
      only: { type: 'string', default: Object.keys(PROGRAMS).join() },
      piece: { type: 'string', default: '4' },
      workers: { type: 'string', default: '1' },
      from: { type: 'string', default: FIRST_SEED },
      totals: { type: 'boolean', default: false },
      help: { type: 'boolean', short: 'h', default: false },
    },
  });
  if (values.help) {
    console.log(HELP);
    process.exit(0);
  }
  if (values.totals) {
    console.log(totalsText(readPieces(PIECES)));
    process.exit(0);
  }
  const commands = values.only.split(',');
  const unknown = commands.find((name) => !Object.hasOwn(PROGRAMS, name));
  if (unknown !== undefined) refuse(`--only: nothing is called '${unknown}'`);
  return {
    commands,
    minutes: whole('minutes', values.minutes),
    piece: whole('piece', values.piece),
    workers: whole('workers', values.workers),
    from: whole('from', values.from),
  };
}

function whole(name: string, text: string): number {
  const value = Number(text);
  return Number.isSafeInteger(value) && value > 0
    ? value
    : refuse(`--${name} is '${text}': it must be a whole number from 1 on`);
}

function refuse(problem: string): never {
  console.error(`long-runs: ${problem}\n${HELP}`);
  process.exit(2);
}
