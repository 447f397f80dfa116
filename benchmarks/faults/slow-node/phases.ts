/** The faults of the third node, in the order in which they run. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Service } from '../../shared/processes.ts';
import { type Cluster, SLOW_SYNC_MS } from './cluster.ts';

export const PAUSE_MS = 6000;
const STUTTER = { runningMs: 50, periodMs: 300 };

export interface Phase {
  readonly name: string;
  readonly title: string;
  /** A phase that must run directly before this one. All other phases begin with a healthy cluster. */
  readonly follows?: string;
  readonly needsProxy?: boolean;
  /** Runs beside the load. */
  fault(cluster: Cluster, durationMs: number): Promise<void>;
}

export const PHASES: readonly Phase[] = [
  { name: 'healthy', title: 'healthy', fault: async () => {} },
  {
    name: 'stuttering',
    title: `runs ${STUTTER.runningMs} ms in every ${STUTTER.periodMs}`,
    async fault({ third }, durationMs) {
      for (const endMs = performance.now() + durationMs; performance.now() < endMs; await sleep(STUTTER.runningMs))
        await pause(third, STUTTER.periodMs - STUTTER.runningMs);
    },
  },
  { name: 'paused', title: `paused for ${PAUSE_MS / 1000} s`, fault: ({ third }) => pause(third, PAUSE_MS) },
  {
    name: 'slow-disk',
    title: `syncs take ${SLOW_SYNC_MS} ms`,
    async fault(cluster, durationMs) {
      cluster.setSlowSyncs(true);
      await sleep(durationMs);
      cluster.setSlowSyncs(false);
    },
  },
  { name: 'killed', title: 'killed', fault: async ({ third }) => third.signal('SIGKILL') },
  { name: 'returning', title: 'returning', follows: 'killed', fault: (cluster) => cluster.restartThird() },
  {
    name: 'dropped',
    title: 'packets dropped',
    needsProxy: true,
    async fault(cluster, durationMs) {
      cluster.dropPackets(true);
      await sleep(durationMs);
      cluster.dropPackets(false);
    },
  },
];

export async function pause(service: Service, durationMs: number): Promise<void> {
  service.signal('SIGSTOP');
  await sleep(durationMs);
  service.signal('SIGCONT');
}
