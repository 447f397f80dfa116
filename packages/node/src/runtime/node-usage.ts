/** What this process takes of the machine. */
import type { ProcessUsage } from './runtime.ts';

export function nodeProcessUsage(threadBytes: number): ProcessUsage {
  const { user, system } = process.cpuUsage();
  const { rss, heapTotal, arrayBuffers } = process.memoryUsage();
  const memory = { residentBytes: rss, heapBytes: heapTotal, bufferBytes: arrayBuffers, threadBytes };
  return { processId: process.pid, ...memory, cpuUserUs: user, cpuSystemUs: system };
}
