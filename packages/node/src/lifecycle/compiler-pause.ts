/**
 * Decides when V8's slowest compiler leaves a CPU limit below one core to the requests (runtime/real/node-compiler.ts).
 * Each reason must end even if the load does not, because a node serves about a fifth less without that compiler's code.
 */
import type { Placement } from '../cluster/placement.ts';
import type { Scheduler } from '../resources/scheduler.ts';

interface Parts {
  readonly scheduler: Pick<Scheduler, 'clients'>;
  readonly placement: Pick<Placement, 'ring'>;
}

/** It waits when requests begin to queue up, and during a membership change, whose next step would outdate its code again. */
export function mustCompilerWait(parts: Parts | undefined, nowMs: number): boolean {
  if (parts === undefined) return false;
  const { clients } = parts.scheduler;
  return clients.cores < 1 && (clients.relief(nowMs) < 1 || parts.placement.ring.change?.state === 'moving');
}
