/** One unit of Redis's suite against a node: driver.tcl in a process of its own, and what it tells of each test. */
import { spawn } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';

const DRIVER = fileURLToPath(new URL('./driver.tcl', import.meta.url));
/** The longest tests of the suite take two minutes on a small machine. */
const SILENCE_MS = 400_000;

export interface TestOutcome {
  readonly name: string;
  readonly status: 'passed' | 'failed' | 'left-out';
  /** Why it failed or was left out, in the words of the suite. */
  readonly detail: string;
}

/** A folder that looks like the suite's own, in which tests may write. The checkout stays as it is. */
export class Workplace {
  readonly path = mkdtempSync(join(tmpdir(), 'kvd-redis-suite-'));

  constructor(suite: string) {
    const tests = join(resolve(suite), 'tests');
    mkdirSync(join(this.path, 'tests/tmp'), { recursive: true });
    for (const name of readdirSync(tests)) {
      if (name !== 'tmp') symlinkSync(join(tests, name), join(this.path, 'tests', name));
    }
  }

  remove(): void {
    rmSync(this.path, { recursive: true, force: true });
  }
}

export interface UnitRun {
  readonly workplace: Workplace;
  readonly port: number;
  /** As the suite calls it: `unit/type/hash`. */
  readonly unit: string;
  /** The names of the tests to leave out. */
  readonly skipped: readonly string[];
}

/** All tests of the unit, those that were left out among them. What went wrong outside of any test is a failed one. */
export async function runUnit({ workplace, port, unit, skipped }: UnitRun): Promise<readonly TestOutcome[]> {
  const driver = spawn('tclsh', [DRIVER, `${port}`, unit, ...skipped], {
    cwd: workplace.path,
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  const ended = new Promise<number | null>((done) => driver.once('close', done));
  const outcomes: TestOutcome[] = [];
  let underWay = 'before the first test';
  let isSilent = false;
  const kill = (): void => {
    isSilent = true;
    driver.kill('SIGKILL');
  };
  let watchdog = setTimeout(kill, SILENCE_MS);
  let complaints = '';
  driver.stderr.setEncoding('utf8').on('data', (text: string) => {
    complaints += text;
  });
  for await (const line of createInterface({ input: driver.stdout })) {
    clearTimeout(watchdog);
    watchdog = setTimeout(kill, SILENCE_MS);
    const [, status, name = '', detail = ''] = /^(testing|passed|failed|left-out) x(\w*) x(\w*)$/.exec(line) ?? [];
    if (status === 'testing') underWay = textOf(name);
    else if (status !== undefined)
      outcomes.push({ status: status as TestOutcome['status'], name: textOf(name), detail: saidBy(textOf(detail)) });
  }
  const code = await ended;
  clearTimeout(watchdog);
  // Under the test's own name, a reason for that test would hide that the rest of the unit has not run.
  const name = `The unit ended early (${underWay})`;
  if (isSilent) outcomes.push({ status: 'failed', name, detail: `no reply in ${SILENCE_MS / 1000} s` });
  else if (code !== 0) outcomes.push({ status: 'failed', name, detail: `the driver ended: ${complaints}` });
  return outcomes;
}

/** Saves what the suite reported, not the verdict, so that a later run judges it by the expectations of that day. */
export function saveOutcomes(directory: string, unit: string, outcomes: readonly TestOutcome[]): void {
  mkdirSync(directory, { recursive: true });
  writeFileSync(outcomesPath(directory, unit), JSON.stringify(outcomes, undefined, 1));
}

/** `undefined` if the unit has not been saved. */
export function loadOutcomes(directory: string, unit: string): readonly TestOutcome[] | undefined {
  const path = outcomesPath(directory, unit);
  return existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) : undefined;
}

function outcomesPath(directory: string, unit: string): string {
  return join(directory, `${unit.replaceAll('/', '-')}.json`);
}

/** Of an error that no assertion has made, the suite cuts off the beginning, and tells it whole above the lines that led to it. */
function saidBy(detail: string): string {
  const [said = '', ...trace] = detail.split('\n    while executing');
  return trace.length === 0 ? said : (said.split('\n').at(-1) ?? said);
}

function textOf(hexadecimal: string): string {
  return Buffer.from(hexadecimal, 'hex').toString();
}
