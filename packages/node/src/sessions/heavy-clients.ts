/** The connections that have lately asked most of this node, for KVD.HOT and the metrics. */
import type { Session } from './session.ts';

const NAME_LENGTH_MAX = 128;

export interface HeavyClient {
  readonly id: number;
  readonly address: string;
  readonly name: string;
  readonly user: string;
  readonly database: number;
  /** The name of its latest command. */
  readonly command: string;
  /** In the units of resources/client-usage.ts. */
  readonly costPerSecond: number;
}

/** The heaviest first. */
export function heavyClients(sessions: Iterable<Session>, nowMs: number, count: number): readonly HeavyClient[] {
  return Array.from(sessions, (session) => ({ session, costPerSecond: Math.floor(session.usage.perSecond(nowMs)) }))
    .filter(({ costPerSecond }) => costPerSecond > 0)
    .sort((a, b) => b.costPerSecond - a.costPerSecond)
    .slice(0, count)
    .map(({ session: { id, address, name, userName: user, database, lastCommand: command }, costPerSecond }) => ({
      id,
      address,
      name: name.slice(0, NAME_LENGTH_MAX),
      user,
      database,
      command,
      costPerSecond,
    }));
}
