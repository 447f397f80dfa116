/** What this process takes of the machine, and may take. */
import { readFileSync } from 'node:fs';
import type { ProcessUsage } from './runtime.ts';

export function nodeProcessUsage(threadBytes: number): ProcessUsage {
  const { user, system } = process.cpuUsage();
  const { rss, heapTotal, arrayBuffers } = process.memoryUsage();
  const memory = { residentBytes: rss, heapBytes: heapTotal, bufferBytes: arrayBuffers, threadBytes };
  return { processId: process.pid, ...memory, cpuUserUs: user, cpuSystemUs: system };
}

/** Files and connections that the process may have open at once (`ulimit -n`); `undefined` if the limit is unknown. */
export function nodeOpenFilesMax(): number | undefined {
  try {
    const soft = /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'latin1'))?.[1];
    return soft === undefined ? undefined : Number(soft);
  } catch {
    // This is not Linux. The report takes about 10 ms.
    const report = process.report.getReport() as { readonly userLimits?: Record<string, { readonly soft: unknown }> };
    const soft = Number(report.userLimits?.['open_files']?.soft);
    return Number.isSafeInteger(soft) ? soft : undefined;
  }
}
