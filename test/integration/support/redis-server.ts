/** A redis-server of its own for a test, with nothing on disk unless the test asks for it. */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { freeBasePort } from './free-ports.ts';

/** The version line; undefined when it is not installed. */
export function redisServerVersion(program = 'redis-server'): string | undefined {
  const { status, stdout } = spawnSync(program, ['--version'], { encoding: 'utf8' });
  return status === 0 ? stdout.trim() : undefined;
}

export class RedisServer {
  readonly port: number;
  readonly #child: ChildProcess;

  private constructor(port: number, child: ChildProcess) {
    this.port = port;
    this.#child = child;
  }

  /** Resolves once it takes connections. */
  static async start(extraSettings: readonly string[] = [], program = 'redis-server'): Promise<RedisServer> {
    const port = await freeBasePort(1);
    const settings = ['--port', `${port}`, '--bind', '127.0.0.1', '--save', '', '--appendonly', 'no'];
    const child = spawn(program, [...settings, ...extraSettings], { stdio: ['ignore', 'pipe', 'inherit'] });
    await new Promise<void>((resolve, reject) => {
      let printed = '';
      child.stdout?.on('data', (chunk: Buffer) => {
        printed += chunk.toString('latin1');
        if (printed.includes('Ready to accept connections')) resolve();
      });
      child.once('error', reject).once('exit', () => reject(new Error(`redis-server did not start: ${printed}`)));
    });
    return new RedisServer(port, child);
  }

  async stop(): Promise<void> {
    const ended = new Promise((resolve) => this.#child.once('exit', resolve));
    this.#child.kill('SIGKILL');
    await ended;
  }
}

/**
 * The server that differential tests compare kvd with. kvd replies as Redis 7.4, which REDIS_74_SERVER names. Without it
 * they use a redis-server 7.0 on the PATH, and leave out what has changed since.
 */
export function referenceServer(): { readonly program: string; readonly is74: boolean; readonly isPresent: boolean } {
  const named = process.env['REDIS_74_SERVER'];
  const program = named || 'redis-server';
  const version = redisServerVersion(program) ?? '';
  const is74 = version.includes('v=7.4.');
  if (named && !is74) throw new Error(`REDIS_74_SERVER must name a redis-server 7.4, but ${named} is not one`);
  return { program, is74, isPresent: is74 || version.includes('v=7.0.') };
}
