/**
 * The memory limit of the Amazon ECS task that the process runs in. With cgroups v2, a container cannot see the group of
 * its task, so the limit comes from the task metadata endpoint.
 */
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { json } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { CliError } from '../errors.ts';

const VARIABLE = 'ECS_CONTAINER_METADATA_URI_V4';
/** The endpoint limits its rate of requests, and may not know a container that has only just started. */
const ATTEMPTS = 3;
const TIMEOUT_MS = 1000;
const PAUSE_MS = 250;

/** Infinity outside ECS, and in a task without a limit. An error is returned, because the caller may not need the limit. */
export async function ecsTaskLimitBytes(
  environment: NodeJS.ProcessEnv,
  timeoutMs: number = TIMEOUT_MS,
): Promise<number | CliError> {
  const endpoint = environment[VARIABLE];
  if (!endpoint) return Infinity;
  for (let attempt = 1; ; attempt++) {
    const signal = AbortSignal.timeout(timeoutMs);
    try {
      return limitBytesOf(await getJson(`${endpoint}/task`, signal));
    } catch (cause) {
      if (attempt === ATTEMPTS) {
        const why = signal.aborted ? `no answer within ${timeoutMs} ms` : (cause as Error).message;
        return new CliError('CLI_CANNOT_START', `cannot read the ECS task's memory limit from ${VARIABLE} (${why})`, {
          cause,
        });
      }
    }
    await sleep(PAUSE_MS);
  }
}

async function getJson(url: string, signal: AbortSignal): Promise<unknown> {
  // The global agent may use a proxy, which cannot reach the endpoint.
  const request = get(url, { agent: false, signal });
  try {
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    if (response.statusCode !== 200) throw new Error(`HTTP status ${response.statusCode}`);
    return await json(response);
  } finally {
    request.destroy();
  }
}

/** `Limits.Memory` is in MiB. It is absent or 0 if the task has no limit. */
function limitBytesOf(metadata: unknown): number {
  const task = metadata as { readonly TaskARN?: unknown; readonly Limits?: { readonly Memory?: unknown } } | null;
  const memory = task?.Limits?.Memory;
  if (typeof memory === 'number' && memory > 0) return memory * 2 ** 20;
  if (typeof task?.TaskARN === 'string' && (memory ?? 0) === 0) return Infinity;
  throw new Error('the answer is not the metadata of a task');
}
