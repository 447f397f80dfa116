/** A client as CLIENT LIST, CLIENT INFO and ACL LOG describe it. */
import { addressText } from '../../runtime/address.ts';
import { ClientRegistry } from '../../sessions/client-registry.ts';
import { Session } from '../../sessions/session.ts';
import type { DatabaseServices } from '../database.ts';

/** One line, with the fields and the order of Redis 7.4; what kvd does not have is 0. */
export function clientInfo(services: DatabaseServices, session: Session): string {
  const { clock } = services.runtime;
  const { host, port, sentinelPort } = services.config;
  const seconds = (sinceMs: number): number => Math.floor((clock.monotonicMs() - sinceMs) / 1000);
  const { queued, noEvict, noTouch, subscriber, blocked, tracker } = session;
  const isMonitor = session.clients.monitors.has(session);
  const flags = [
    isMonitor && 'O',
    subscriber?.isSubscribed && 'P',
    queued && 'x',
    blocked && 'b',
    tracker && 't',
    tracker?.isRedirectBroken && 'R',
    tracker?.options.mode === 'bcast' && 'B',
    noEvict && 'e',
    noTouch && 'T',
  ]
    .filter(Boolean)
    .join('');
  const { c, p, s } = subscriber?.names ?? {};
  const fields = [
    `id=${session.id}`,
    `addr=${session.address}`,
    `laddr=${addressText(host, session.sentinel === undefined ? port : sentinelPort)}`,
    'fd=0',
    `name=${session.name}`,
    `age=${seconds(session.createdMs)}`,
    `idle=${seconds(session.lastActiveMs)}`,
    `flags=${flags === '' ? 'N' : flags}`,
    `db=${session.database} sub=${c?.size ?? 0} psub=${p?.size ?? 0} ssub=${s?.size ?? 0}`,
    `multi=${queued?.commands.length ?? -1} watch=${session.watched.size}`,
    `qbuf=0 qbuf-free=0 argv-mem=0 multi-mem=${queued?.bytes ?? 0}`,
    'rbs=0 rbp=0 obl=0 oll=0 omem=0 tot-mem=0 events=r',
    `cmd=${session.lastCommand}`,
    `user=${session.userName} redir=${tracker?.options.redirect ?? -1}`,
    `resp=${session.protocol}`,
    `lib-name=${session.libraryName}`,
    `lib-ver=${session.libraryVersion}`,
  ];
  return fields.join(' ');
}

const NO_CLIENTS = new ClientRegistry<Session>();

/** For a client of which only the user is known. Client libraries need all fields to parse the line. */
export function detachedClientInfo(services: DatabaseServices, user: Session['user']): string {
  const session = new Session({ id: 0, clients: NO_CLIENTS, nowMs: services.runtime.clock.monotonicMs() });
  return clientInfo(services, Object.assign(session, { user, database: services.database }));
}
