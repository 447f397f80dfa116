/** Records statistics when a command has its reply: its duration, whether it failed, and the slow log. */
import type { RunningCommand } from './running-command.ts';
import { errorOf, type RespValue } from '../resp/value.ts';
import type { NodeServices } from '../requests/services.ts';
import type { Session } from '../sessions/session.ts';

const SECRET_COMMANDS = new Set(['auth', 'hello', 'config|set']);

export function measure(entry: RunningCommand, session: Session, services: NodeServices): void {
  const nowMs = services.runtime.clock.monotonicMs();
  const elapsedMs = nowMs - entry.startedMs;
  const { times, slowLog, commandStats, commands } = session.clients;
  if (entry.ordered) commands.answered(elapsedMs, nowMs);
  const { name } = entry.resolved;
  if (name !== '') {
    if (entry.resolved.row === undefined) commandStats.reject(name);
    else commandStats.add(name, elapsedMs, errorOf(entry.value as RespValue) !== undefined);
  }
  if (slowLog.isSlow(elapsedMs)) noteSlow(entry, elapsedMs, session, services);
  if (!entry.ordered) times.other.observe(elapsedMs);
  else if (entry.writes) times.write.observe(elapsedMs);
  else times.read.observe(elapsedMs);
}

/** Passwords and unknown commands are not logged. */
function noteSlow(entry: RunningCommand, tookMs: number, session: Session, services: NodeServices): void {
  const { name, row } = entry.resolved;
  if (row === undefined || SECRET_COMMANDS.has(name)) return;
  const { address, name: clientName, clients } = session;
  clients.slowLog.note({ args: entry.args, tookMs, wallMs: services.nowMs(), address, clientName });
}
