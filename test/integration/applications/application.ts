/** What an application is, how its programs are run, and the table of docs/manual/reference/clients.md. */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';

const PROGRAMS = fileURLToPath(new URL('programs/', import.meta.url));
/** Debian's modules are for Debian's Python. */
export const PYTHON = '/usr/bin/python3';
const HEADER = '| application | what is run | database |';
const TIMEOUT_MS = 120_000;

/** One database through two different nodes. */
export interface Urls {
  readonly url: string;
  readonly otherUrl: string;
}

export interface Application {
  /** With the version that is tested. */
  readonly name: string;
  readonly does: string;
  /** The single-slot database that it needs. Absent: it works in any database. */
  readonly database?: number;
  /** Debian's package, and a command that succeeds where it is installed. */
  readonly needs?: { readonly debian: string; readonly probe: readonly string[] } | undefined;
  /** Rejects when the application does not behave as on Redis. */
  readonly run: (urls: Urls, programs: Programs) => Promise<void>;
}

export function isInstalled({ needs }: Pick<Application, 'needs'>): boolean {
  const [program, ...args] = needs?.probe ?? [];
  return program === undefined || spawnSync(program, args).status === 0;
}

export function npmName(name: string): string {
  const { devDependencies } = JSON.parse(readFileSync(new URL('package.json', import.meta.url), 'utf8'));
  return `${name} ${devDependencies[name]}`;
}

/** The processes of one run, and the file in which their jobs record themselves. */
export class Programs implements AsyncDisposable {
  /** All that they have printed. */
  output = '';
  readonly #directory = mkdtempSync(join(tmpdir(), 'kvd-application-'));
  readonly #ledger = join(this.#directory, 'ledger');
  readonly #children: ChildProcess[] = [];

  /** Runs the program to its end, and returns what it printed. */
  async run(command: readonly string[], url: string, otherUrl = url): Promise<string> {
    const { child, printed } = this.#spawn(command, url, otherUrl);
    const [code] = await once(child, 'close');
    if (code !== 0) throw new Error(`${command.join(' ')} ended with ${code}:\n${this.output.slice(-4000)}`);
    return printed();
  }

  /** Starts a program that runs until the end, and waits until it has printed `ready`. */
  async start(command: readonly string[], url: string, ready: string): Promise<void> {
    const { child, printed } = this.#spawn(command, url, url);
    await this.until(`${command[0]} is ready`, () => printed().includes(ready) || child.exitCode !== null);
    if (child.exitCode !== null) throw new Error(`${command.join(' ')} has ended:\n${printed()}`);
  }

  /** The number of each job that has run, once for each time. */
  get finished(): readonly number[] {
    return existsSync(this.#ledger) ? readFileSync(this.#ledger, 'utf8').split('\n').slice(0, -1).map(Number) : [];
  }

  async until(what: string, condition: () => boolean, patienceMs = TIMEOUT_MS): Promise<void> {
    for (const deadline = Date.now() + patienceMs; !condition(); await sleep(20)) {
      if (Date.now() > deadline) throw new Error(`timed out waiting until ${what}:\n${this.output.slice(-4000)}`);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const running = this.#children.filter(({ exitCode, signalCode }) => exitCode === null && signalCode === null);
    for (const { pid } of running) process.kill(-(pid as number), 'SIGKILL');
    await Promise.all(running.map((child) => once(child, 'exit')));
    rmSync(this.#directory, { recursive: true, force: true });
  }

  #spawn([program = '', ...args]: readonly string[], url: string, otherUrl: string) {
    const own = { REDIS_URL: url, OTHER_URL: otherUrl, LEDGER: this.#ledger };
    const python = { PYTHONDONTWRITEBYTECODE: '1', PYTHONUNBUFFERED: '1', C_FORCE_ROOT: '1' };
    const env = { ...process.env, ...own, ...python };
    // In a process group of its own, so that its children end with it.
    const child = spawn(program, args, { cwd: PROGRAMS, env, detached: true, stdio: ['ignore', 'pipe', 'pipe'] });
    let printed = '';
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (chunk) => {
        printed += chunk;
        this.output += chunk;
      });
    }
    this.#children.push(child);
    return { child, printed: () => printed };
  }
}

/** The page with its table made anew. */
export function withTable(page: string, applications: readonly Application[]): string {
  const rows = applications.map(
    ({ name, does, database }) =>
      `| ${name} | ${does} | ${database === undefined ? 'any' : 'consistent or single-slot'} |`,
  );
  const start = page.indexOf(HEADER);
  if (start === -1) throw new Error(`the page has no table that begins with ${HEADER}`);
  const table = [HEADER, '|---|---|---|', ...rows].join('\n');
  return `${page.slice(0, start)}${table}${page.slice(page.indexOf('\n\n', start))}`;
}
