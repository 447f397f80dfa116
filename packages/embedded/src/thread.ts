/** The worker thread of one instance, as its host sees it. This side uses no timer, because a test may have replaced them. */
import { Worker } from 'node:worker_threads';
import { EmbeddedError } from './errors.ts';
import type { Calls, Plan, Request, WorkerMessage } from './messages.ts';

/** The space for short-lived objects. With more, a busy node is a little faster, and every instance is larger. */
const YOUNG_MB = 6;
const BUNDLED =
  "the files of kvd's thread are missing, probably because the package was bundled; leave it external, as with esbuild's --external:@kvd/embedded or serverExternalPackages in Next.js";
/** The flags with which Yarn's Plug'n'Play finds packages, and reads them from its zip files. */
const YARN_HOOKS = /(?:-r|--require|--import|--(?:experimental-)?loader)[= ](?:"[^"]*\.pnp\.[^"]*"|\S*\.pnp\.\S*)/g;

export class Thread {
  readonly #failed = Promise.withResolvers<Error>();
  readonly failed: Promise<Error> = this.#failed.promise;
  readonly #worker: Worker;
  readonly #exited: Promise<unknown>;
  #queue: Promise<unknown> = Promise.resolve();
  #answer: PromiseWithResolvers<unknown> | undefined;
  /** Why no call can run any more. */
  #end: EmbeddedError | undefined;

  /** Throws EMBEDDED_BUNDLED. */
  constructor(plan: Plan, log: ((line: string) => void) | undefined) {
    this.#worker = startWorker(plan);
    this.#worker.on('message', (message: WorkerMessage) => {
      if (message.kind === 'log') log?.(message.line);
      else if (message.kind === 'failed') this.#fail(message.message);
      else if (message.kind === 'result') this.#answer?.resolve(message.value);
      else this.#answer?.reject(new EmbeddedError(message.code, message.message));
    });
    this.#worker.on('error', (cause: Error) => this.#fail(`its thread has failed: ${cause.message}`, cause));
    this.#exited = new Promise((resolve) => this.#worker.once('exit', resolve)).then(() =>
      this.#fail('its thread has ended'),
    );
  }

  /** Runs after all earlier calls. */
  call<Name extends keyof Calls>(name: Name, argument?: Parameters<Calls[Name]>[0]): ReturnType<Calls[Name]> {
    const result = this.#queue.then(() => {
      if (this.#end !== undefined) throw this.#end;
      this.#answer = Promise.withResolvers();
      this.#worker.postMessage({ name, argument } satisfies Request);
      return this.#answer.promise;
    });
    this.#queue = result.catch(() => {});
    return result as ReturnType<Calls[Name]>;
  }

  /** Rejects only if the nodes were running, and could not stop cleanly. */
  close(): Promise<void> {
    const closed = this.call('close')
      .catch((error: EmbeddedError) => {
        if (error !== this.#end) throw error;
      })
      .finally(async () => {
        this.#end ??= new EmbeddedError('EMBEDDED_CLOSED', 'this kvd is closed; open another one');
        await Promise.all([this.#worker.terminate(), this.#exited]);
      });
    this.#queue = closed.catch(() => {});
    return closed;
  }

  #fail(why: string, cause?: Error): void {
    if (this.#end !== undefined) return;
    // A bundler leaves out the thread's file, or the files that it imports.
    const error = /MODULE_NOT_FOUND$/.test(`${(cause as NodeJS.ErrnoException | undefined)?.code}`)
      ? new EmbeddedError('EMBEDDED_BUNDLED', `${BUNDLED} (${cause?.message})`, { cause })
      : new EmbeddedError('EMBEDDED_FAILED', `kvd has stopped, because ${why}; open it again`, { cause });
    this.#end = error;
    // The port and the directory are free once the thread has ended.
    void this.#worker.terminate().then(() => {
      this.#answer?.reject(error);
      this.#failed.resolve(error);
    });
  }
}

function startWorker(plan: Plan): Worker {
  // A CommonJS bundle has no `import.meta`.
  if (!URL.canParse(import.meta.url)) throw new EmbeddedError('EMBEDDED_BUNDLED', BUNDLED);
  const hooks = [process.env['NODE_OPTIONS'], ...process.execArgv].join(' ').match(YARN_HOOKS) ?? [];
  // The host's other flags and variables could preload modules into the thread. Its output is never read.
  return new Worker(new URL('./thread/kvd-worker.js', import.meta.url), {
    ...{
      name: 'kvd',
      workerData: plan,
      execArgv: [],
      env: { NODE_OPTIONS: hooks.join(' ') },
      stdout: true,
      stderr: true,
    },
    resourceLimits: { maxYoungGenerationSizeMb: YOUNG_MB },
  });
}
