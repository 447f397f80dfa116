/** Notes what a client with CLIENT TRACKING ON reads and writes. */
import type { Command } from '@kvd/redis';
import { isReadOnly, keysOf } from '../commands/command-spec.ts';
import { commandChain } from '../commands/command-table.ts';
import { textOf } from '../messaging/broker.ts';
import type { Tracker } from '../messaging/tracking/tracker.ts';
import type { RunningCommand } from './running-command.ts';

/**
 * Call it before the command starts, and call the result when it is answered. An invalidation in between is sent after
 * the reply, so the client never keeps a value that is not tracked. `queued`: the commands since MULTI.
 */
export function trackCommand(
  tracker: Tracker,
  { args, resolved, services: { tracking }, session, mayBlock }: RunningCommand,
  queued: Iterable<Command> = [],
): (() => void) | undefined {
  const { tracksReads } = tracker;
  const { name, spec } = resolved;
  if (session.queued === undefined && name !== 'multi' && !name.startsWith('client|')) tracker.isReversed = false;
  if (spec === undefined) return undefined;
  const [read, written] = [new Set<string>(), new Set<string>()];
  for (const [{ spec }, own] of Array.from(name === 'exec' ? queued : [args], (each) =>
    commandChain(each).slice(-1),
  ).flat()) {
    const isScript = spec.group === 'scripting';
    for (const key of keysOf(spec, own)) {
      if (tracksReads && (isScript || isReadOnly(spec))) read.add(textOf(key));
      if (isScript ? !isReadOnly(spec) : spec.flags.includes('write')) written.add(textOf(key));
    }
  }
  const trackReads = (): void => {
    for (const key of read) tracking.track(tracker, key);
    tracking.evict(session.clients.settings.trackedKeysMax);
  };
  trackReads();
  // Changes of a key are held back during a write to it, and a blocked one may never end.
  if (!mayBlock) for (const key of written) tracker.beginWrite(key);
  return () => {
    // Here an invalidation can overtake the reply.
    if (tracker.options.redirect !== 0 || mayBlock) trackReads();
    if (written.size === 0) return;
    tracking.invalidations.send();
    const stale = [...written].filter((key) => tracker.endWrite(key));
    tracking.invalidate(tracker, stale);
  };
}
