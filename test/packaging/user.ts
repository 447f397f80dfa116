/** Runs programs as a user does outside the clone: with the machine's own Node.js and npm, and none of npm's variables. */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { delimiter } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';

/** Settings that say how to reach the registry, which the user's shell may hold. */
const REGISTRY_SETTING = /^npm_config_(registry|cache|userconfig|cafile|.*proxy)$/;
const isOfScript = (name: string): boolean =>
  name === 'INIT_CWD' || (name.startsWith('npm_') && !REGISTRY_SETTING.test(name));

/** A program that takes longer hangs. It is killed, so that the check fails with its name and output. */
const TIME_LIMIT = { timeout: 900_000, killSignal: 'SIGKILL' } as const;

export class User {
  readonly folder: string;
  readonly #environment: NodeJS.ProcessEnv;

  /** `programs`: folders that come first on the user's PATH. */
  constructor(folder: string, programs: readonly string[] = []) {
    this.folder = folder;
    const path = (process.env['PATH'] ?? '').split(delimiter).filter((each) => !each.includes('node_modules'));
    const inherited = Object.entries(process.env).filter(([name]) => !isOfScript(name));
    this.#environment = {
      ...Object.fromEntries(inherited),
      PATH: [...programs, ...path].join(delimiter),
      npm_config_audit: 'false',
      npm_config_fund: 'false',
      npm_config_prefer_offline: 'true',
    };
  }

  /** Returns the output of both streams, and throws with it if the program fails. */
  async run(program: string, ...args: readonly string[]): Promise<string> {
    const options = { cwd: this.folder, env: this.#environment, maxBuffer: 2 ** 26, ...TIME_LIMIT };
    const { stdout, stderr } = await promisify(execFile)(program, args, options).catch((error) => {
      throw new Error(`${error.message}\n${error.stdout}`);
    });
    return `${stdout}${stderr}`.trim();
  }

  /** Resolves when the program has printed `line`. */
  async start(line: string, program: string, ...args: readonly string[]): Promise<ChildProcess> {
    const child = spawn(program, args, {
      cwd: this.folder,
      env: this.#environment,
      stdio: ['ignore', 'pipe', 'inherit'],
      ...TIME_LIMIT,
    });
    await once(child, 'spawn');
    const printed: string[] = [];
    await new Promise<void>((resolve, reject) => {
      createInterface({ input: child.stdout }).on('line', (text) => (text === line ? resolve() : printed.push(text)));
      child.once('close', () => reject(new Error(`${program} ended before "${line}":\n${printed.join('\n')}`)));
    });
    return child;
  }
}
