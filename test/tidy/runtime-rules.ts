/** Which files may touch the outside world, or a library. Each rule returns one line for each breach. */
import { packageOf, type SourceFile } from './sources.ts';

/** The only files that may touch clock, chance, sockets, files or the process. */
export const SEAMS: readonly string[] = [
  'packages/client/src/runtime.ts',
  'packages/embedded/src/thread.ts',
  'packages/embedded/src/worker/main.ts',
  'packages/embedded/src/worker/storage.ts',
  'packages/lsm/src/file-system/node-directory-lock.ts',
  'packages/lsm/src/file-system/node-file-system.ts',
  'packages/lsm/src/file-system/node-file.ts',
  'packages/lsm/src/file-system/node-page-cache.ts',
  'packages/lsm/src/runtime/node-cgroups.ts',
  'packages/lsm/src/runtime/node-random.ts',
  'packages/lsm/src/runtime/node-thread-priority.ts',
  'packages/lsm/src/runtime/node-heap-flags.ts',
  'packages/lsm/src/runtime/node-timers.ts',
  'packages/lsm/src/task-runner/worker-runner.ts',
  'packages/lsm/src/task-runner/lsm-worker.ts',
  'packages/node/src/runtime/real/node-certificates.ts',
  'packages/node/src/runtime/real/node-tls.ts',
  'packages/node/src/runtime/real/node-tls-buffers.ts',
  'packages/node/src/runtime/real/node-tls-trial.ts',
  'packages/node/src/runtime/real/node-http.ts',
  'packages/node/src/runtime/real/node-log.ts',
  'packages/redis/src/lua/system.ts',
  'packages/node/src/runtime/node-mac.ts',
  'packages/node/src/runtime/real/node-network.ts',
  'packages/node/src/runtime/real/node-socket.ts',
  'packages/node/src/runtime/real/node-random.ts',
  'packages/node/src/runtime/real/node-timers.ts',
  'packages/node/src/runtime/real/node-event-loop.ts',
  'packages/node/src/runtime/real/node-allocator.ts',
  'packages/node/src/runtime/real/node-spare-memory.ts',
  'packages/node/src/runtime/real/node-cpu.ts',
  'packages/node/src/runtime/real/node-garbage.ts',
  'packages/node/src/runtime/real/node-compiler.ts',
  'packages/node/src/runtime/real/real-runtime.ts',
];

const FORBIDDEN_GLOBALS: readonly (readonly [pattern: RegExp, what: string])[] = [
  [/\bDate\.now\b|\bnew Date\b|\bDate\(/, 'the wall clock'],
  [/\bperformance\.(?:now|timeOrigin)\b|\bprocess\.hrtime\b/, 'the monotonic clock'],
  [/(?<![.\w#])(?:setTimeout|setInterval|setImmediate|queueMicrotask)\s*\(/, 'a timer'],
  [/\bMath\.random\b|(?<![.\w#])crypto\.\w+/, 'chance'],
  [/(?<![.\w#])process\.\w+/, 'the process'],
  [/(?:await|return|=|void)\s+fetch\(|\bnew (?:WebSocket|Worker)\b/, 'the outside world'],
];

/** Clock, chance, sockets, files and the process only in the seams. The command line is outside the simulated world. */
export function checkSeams(sources: readonly SourceFile[]): string[] {
  const core = sources.filter(({ path }) => packageOf(path) !== 'cli' && !SEAMS.includes(path));
  return core.flatMap(impureGlobals);
}

function impureGlobals({ path, code }: SourceFile): string[] {
  const found = FORBIDDEN_GLOBALS.flatMap(([pattern, what]) => {
    const match = pattern.exec(code);
    return match === null ? [] : [`${path}: touches ${what} (${match[0]}) outside the runtime`];
  });
  return found;
}

/** Each library of others stands behind one file of a package, so that it can be replaced there. */
export function checkLibraries(sources: readonly SourceFile[]): string[] {
  const importers = new Map<string, string[]>();
  for (const { path, imports } of sources) {
    for (const specifier of new Set(imports.filter(isLibrary))) {
      const key = `${packageOf(path)}: ${specifier}`;
      importers.set(key, [...(importers.get(key) ?? []), path]);
    }
  }
  const many = [...importers].filter(([, paths]) => paths.length > 1);
  return many.map(([library, paths]) => `${library} is imported by ${paths.join(' and ')}`);
}

function isLibrary(specifier: string): boolean {
  return !/^(?:\.|node:|@kvd\/)/.test(specifier);
}
