/** MONITOR: streams the commands that this node accepts from clients, and the commands that their scripts call. */
import { OK, simple } from '@kvd/redis';
import type { CommandSpec, DatabaseServices } from '../../database/database.ts';
import { mayMonitor } from '../../database/rights/authorization.ts';
import { joined, MONITORED_ARGUMENTS_MAX, quoted } from '../../database/scripts/monitored-script.ts';
import type { Session } from '../../sessions/session.ts';
import type { Granted } from '../grants.ts';
import { family } from '../spec-builders.ts';

type Services = Granted<'observers'>;

/**
 * Sends a client's command to the clients that run MONITOR. As in Redis, administrative commands are left out, and
 * credentials are hidden.
 */
export function showToMonitors(services: DatabaseServices, session: Session, args: readonly Buffer[]): void {
  const chain = services.commandTable.chain(args);
  const [last, own] = chain.at(-1) ?? [];
  // Do not show an unknown command that follows a prefix such as KVD.WITH, because the command may be a mistyped AUTH.
  if (last === undefined || own === undefined || last.spec.behind !== undefined || last.spec.flags.includes('admin'))
    return;
  const shown = args.slice(0, MONITORED_ARGUMENTS_MAX).map(quoted);
  const at = args.length - own.length;
  const credentialsAt =
    last.name === 'auth' ? at : shown.findIndex((word) => last.name === 'hello' && /^"auth"$/i.test(word));
  if (credentialsAt >= 0) shown.fill('"(redacted)"', credentialsAt + 1);
  // A client does not see its own RESET. Redis shows a command after it has run, when RESET has already ended that
  // client's monitoring.
  const monitors = [...session.clients.monitors].filter((monitor) => monitor !== session || last.name !== 'reset');
  push(services, monitors, [`[${session.database} ${session.address}] ${joined(shown, args.length)}`]);
}

function push(services: DatabaseServices, monitors: Iterable<Session>, lines: readonly string[]): void {
  const time = (services.nowMs() / 1000).toFixed(6);
  for (const monitor of monitors)
    if (mayMonitor(services, monitor)) for (const line of lines) monitor.push(simple(`${time} ${line}`));
}

const admin = family({
  flags: ['admin', 'noscript', 'loading', 'stale'],
  group: 'server',
  outermost: true,
  alone: true,
});

export const MONITOR_COMMAND: CommandSpec<Services> = admin('monitor', 1, ({ services, session, reply }) => {
  const { monitors } = session.clients;
  if (!session.isClientGone) monitors.add(session);
  services.scriptBridge.onMonitored = (lines) => push(services, monitors, lines);
  services.runtime.log('info', 'monitor-started', { client: session.described });
  reply(OK);
});
