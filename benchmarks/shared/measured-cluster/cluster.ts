/** Three nodes whose turns are measured, and clients for them. */
import { type ChildProcess, fork } from 'node:child_process';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { heapFlags, MAX_MEMORY_BYTES } from '@kvd/node/memory-shares';
import { Redis } from 'ioredis';
import { profilesDirectory } from '../places.ts';

const NODES = 3;
const program = fileURLToPath(new URL('measured-node.ts', import.meta.url));

export class MeasuredCluster {
  readonly #directory: string;
  readonly #port: number;
  readonly #isProfiled: boolean;
  readonly #nodes: ChildProcess[] = [];

  constructor(options: { readonly directory: string; readonly port: number; readonly isProfiled: boolean }) {
    this.#directory = options.directory;
    this.#port = options.port;
    this.#isProfiled = options.isProfiled;
  }

  async start(): Promise<void> {
    await Promise.all(Array.from({ length: NODES }, (_, i) => this.startNode(i)));
  }

  /** `index` counts from 0. */
  async startNode(index: number): Promise<void> {
    const port = this.#port + index;
    const members = Array.from({ length: NODES }, (_, i) => `node-${i + 1}=127.0.0.1:${this.#port + i}`);
    const config = {
      id: `node-${index + 1}`,
      port,
      adminPort: 0,
      dataDirectory: join(this.#directory, `node-${index + 1}`),
      initialMembers: members.join(','),
      logLevel: 'error',
    };
    const profile = this.#isProfiled ? ['--cpu-prof', `--cpu-prof-dir=${profilesDirectory}`] : [];
    const execArgv = [
      '--conditions=source',
      '--disable-warning=ExperimentalWarning',
      ...heapFlags(MAX_MEMORY_BYTES, process.versions.v8),
      ...profile,
    ];
    const child = fork(program, [JSON.stringify(config)], { execArgv });
    this.#nodes[index] = child;
    await heard(child);
  }

  async stopNode(index: number): Promise<void> {
    const child = this.#nodes[index] as ChildProcess;
    const gone = new Promise((resolve) => child.once('exit', resolve));
    child.send('stop');
    await gone;
  }

  /** Nothing is left of it but its name. The node must not run. */
  loseDisk(index: number): void {
    rmSync(join(this.#directory, `node-${index + 1}`), { recursive: true, force: true });
  }

  async stop(): Promise<void> {
    await Promise.all(this.#nodes.map((_, index) => this.stopNode(index)));
  }

  /** Of each node, the processor time of the longest turn since the last question, ms. */
  longestTurns(): Promise<readonly number[]> {
    return Promise.all(
      this.#nodes.map(async (child) => {
        const answer = heard(child);
        child.send('longest');
        return Number(await answer);
      }),
    );
  }

  /** `isOrdinary`: greets as ioredis does by itself, with INFO. */
  client(index = 0, isOrdinary = false): Redis {
    const options = isOrdinary ? {} : { enableReadyCheck: false };
    return new Redis({ port: this.#port + index, host: '127.0.0.1', ...options });
  }
}

function heard(child: ChildProcess): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const ended = (code: number | null): void => reject(new Error(`a node ended with exit code ${code}`));
    child.once('exit', ended);
    child.once('message', (message) => {
      child.off('exit', ended);
      resolve(message);
    });
  });
}
