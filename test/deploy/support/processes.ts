/** Runs the programs that the deployment files are written for. */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { rootDirectory } from '../../tidy/sources.ts';

export type Variables = Readonly<Record<string, string | undefined>>;
export type CommandLine = readonly string[];

export interface Outcome {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

export function attempt([program = '', ...args]: CommandLine, variables: Variables = {}): Promise<Outcome> {
  const options = { cwd: rootDirectory, env: { ...process.env, ...variables }, maxBuffer: 2 ** 26 };
  return new Promise((resolve) => {
    execFile(program, args, options, (error, stdout, stderr) => {
      if (error === null) resolve({ code: 0, stdout, stderr });
      else resolve({ code: typeof error.code === 'number' ? error.code : -1, stdout, stderr: stderr || error.message });
    });
  });
}

/** Returns the standard output, and rejects unless the exit code is 0. */
export async function succeed(command: CommandLine, variables?: Variables): Promise<string> {
  const { code, stdout, stderr } = await attempt(command, variables);
  if (code !== 0) throw new Error(`${command.join(' ')} exited with ${code}:\n${stdout}${stderr}`);
  return stdout;
}

/** A process in the background. As in a container, its children are killed when it exits. */
export class Daemon {
  readonly exited: Promise<number | null>;
  readonly #child: ChildProcess;
  readonly #logFile: string;

  constructor([program = '', ...args]: CommandLine, logFile: string, variables: Variables = {}) {
    const log = openSync(logFile, 'a');
    const env = { ...process.env, ...variables };
    this.#logFile = logFile;
    this.#child = spawn(program, args, { cwd: '/', env, stdio: ['ignore', log, log], detached: true });
    closeSync(log);
    const killGroup = (): void => {
      try {
        process.kill(-this.pid, 'SIGKILL');
      } catch {
        // The group is empty.
      }
    };
    process.once('exit', killGroup);
    this.exited = once(this.#child, 'exit').then(([code]) => {
      process.off('exit', killGroup);
      killGroup();
      return code;
    });
  }

  get pid(): number {
    return this.#child.pid as number;
  }

  get log(): string {
    return readFileSync(this.#logFile, 'utf8');
  }

  stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<number | null> {
    this.#child.kill(signal);
    return this.exited;
  }
}

/** Stands in for a container network: `kvd-3` is a loopback address in a subnet that belongs to this process. */
const SUBNET = `127.${1 + (process.pid % 250)}.${(process.pid >> 8) % 250}`;

export function containerAddress(name: string): string {
  return `${SUBNET}.${1 + Number(/-(\d+)$/.exec(name)?.[1])}`;
}

/** Makes a Node.js program resolve container names. */
export const CONTAINER_NETWORK: Variables = {
  CONTAINER_SUBNET: SUBNET,
  NODE_OPTIONS: `--require "${fileURLToPath(new URL('container-names.cjs', import.meta.url))}"`,
};

/** TMPDIR for a container with a read-only root: unusable unless `translate` finds a mount at /tmp. */
export function temporaryDirectory(translate: (path: string) => string): string {
  return translate('/tmp/') === '/tmp/' ? '/dev/null' : translate('/tmp/');
}
