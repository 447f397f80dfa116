/** Notes what a client with CLIENT TRACKING ON reads and writes. */
import { type Command, nameOf, spells } from '@kvd/redis';
import { isReadOnly, keysOf } from '../database/command-traits.ts';
import type { CommandTable } from '../database/database.ts';
import { textOf } from '../messaging/broker.ts';
import type { Tracker } from '../messaging/tracking/tracker.ts';
import { some } from '../resources/packed-list.ts';
import type { RunningCommand } from './running-command.ts';

interface Accesses {
  readonly read: Set<string>;
  readonly written: Set<string>;
  /** True if the reads include a script, which may read further keys. */
  hasScript: boolean;
}

/**
 * Tracks the keys of a command for CLIENT TRACKING. Call this function before the command starts, and call the returned
 * function when the command is answered. An invalidation between the two calls is sent after the reply, so the client
 * never caches a value that is not tracked. `queued` holds the commands since MULTI.
 */
export function trackCommand(entry: RunningCommand, queued: Iterable<Command> = []): (() => void) | undefined {
  const { args, resolved, session } = entry;
  const { name, spec } = resolved;
  const { tracker } = session;
  const commands = spec === undefined ? [] : name === 'exec' ? queued : [args];
  const answered = tracker && trackAccesses(tracker, entry, commands);
  if (name !== 'exec' || !some(commands, isTrackingCommand)) return answered;
  return () => {
    answered?.();
    invalidateReads(entry, commands);
  };
}

function trackAccesses(
  tracker: Tracker,
  { resolved: { name }, services: { commandTable, tracking }, session, order }: RunningCommand,
  commands: Iterable<Command>,
): () => void {
  const { read, written, hasScript } = accessesOf(commandTable, commands, (command) => {
    tracker.isReversed ||= reversesDefault(tracker, command);
    return tracker.tracksReads;
  });
  // As in Redis, CLIENT CACHING lasts for one command or transaction, and other subcommands of CLIENT do not count.
  const isInTransaction = name === 'multi' || (session.queued !== undefined && name !== 'discard');
  if (!isInTransaction && !name.startsWith('client|')) tracker.isReversed = false;
  tracking.track(tracker, read);
  if (hasScript) tracker.scriptReads.add(read);
  // Invalidations of a key are held back during a write to it. Blocking writes are excluded, because they may never
  // end.
  if (order !== 'blocking') for (const key of written) tracker.beginWrite(key);
  return () => {
    tracker.scriptReads.delete(read);
    // With a redirect or a blocking command, an invalidation can overtake the reply, so the keys are tracked again.
    if (tracker.options.redirect !== 0 || order === 'blocking') tracking.track(tracker, read);
    if (written.size === 0) return;
    tracking.invalidations.send();
    const stale = [...written].filter((key) => tracker.endWrite(key));
    tracking.invalidate(tracker, stale);
  };
}

/** Collects the keys that the commands read and write. Calls `tracksReads` for each command, in order. */
function accessesOf(
  table: CommandTable,
  commands: Iterable<Command>,
  tracksReads: (command: Command) => boolean,
): Accesses {
  const accesses: Accesses = { read: new Set(), written: new Set(), hasScript: false };
  for (const command of commands) {
    const isTracked = tracksReads(command);
    for (const [{ spec }, own] of table.chain(command).slice(-1)) {
      const isScript = spec.group === 'scripting';
      accesses.hasScript ||= isTracked && isScript;
      for (const key of keysOf(spec, own)) {
        if (isTracked && (isScript || isReadOnly(spec))) accesses.read.add(textOf(key));
        if (isScript ? !isReadOnly(spec) : spec.flags.includes('write')) accesses.written.add(textOf(key));
      }
    }
  }
  return accesses;
}

/**
 * Invalidates the keys that a transaction has read. CLIENT TRACKING in a transaction takes effect only after the
 * transaction's reads, so those keys may have changed unnoticed.
 */
function invalidateReads(
  { services: { commandTable, tracking }, session: { tracker } }: RunningCommand,
  commands: Iterable<Command>,
): void {
  if (tracker === undefined) return;
  const { read, hasScript } = accessesOf(commandTable, commands, () => true);
  if (read.size > 0 || hasScript) tracker.client.invalidate(hasScript ? null : [...read]);
  // An invalidation that is redirected to another connection may overtake the reply, so the keys are tracked again.
  if (tracker.options.redirect !== 0 && tracker.options.mode !== 'bcast') tracking.track(tracker, read);
}

function isClientCommand(command: Command, subcommand: string): boolean {
  return command.length > 2 && spells(command[0] as Buffer, 'client') && spells(command[1] as Buffer, subcommand);
}

function isTrackingCommand(command: Command): boolean {
  return isClientCommand(command, 'tracking');
}

function reversesDefault({ options: { mode } }: Tracker, command: Command): boolean {
  if (!isClientCommand(command, 'caching')) return false;
  return mode === 'optin' ? nameOf(command[2]) === 'yes' : mode === 'optout' && nameOf(command[2]) === 'no';
}
