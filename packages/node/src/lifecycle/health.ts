/** The health that a node reports to operators and to the other members. */
import type { EngineStats } from '@kvd/lsm';
import { NOT_FILLED } from '../background/fill-watch.ts';
import type { Running } from './node-context.ts';

/** Returns the current health, and passes it to the membership protocol. */
export function reportHealth({ driver, engine, clusterState, fillWatch, damageRepair, failure }: Running): string {
  if (driver === undefined) return 'OK';
  const ofCopies = clusterState?.isWaiting ? NOT_FILLED : fillWatch?.health(damageRepair?.healing);
  const ofData = ofCopies ?? damageRepair?.health();
  const health = failure === undefined ? healthOf(engine?.stats(), ofData) : 'FAILED';
  driver.membership.setHealth(health);
  return health;
}

/** Reports the most serious problem first: while copies are being filled, it is dangerous to stop another node. */
function healthOf(engine: EngineStats | undefined, ofData: string | undefined): string {
  if (ofData?.startsWith('FILLING')) return ofData;
  // On a full disk the engine's background work fails too.
  if (engine?.state === 'full' || engine?.space.isLow) return 'READ_ONLY';
  return engine?.degraded === undefined ? (ofData ?? 'OK') : 'DEGRADED';
}
