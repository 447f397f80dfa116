/**
 * Who may change users, functions and settings next. It is a ticket lock, and its state is in the keyspace table: each
 * member has one line, which only it writes. This file has the rules, and ordered-changes.ts runs them.
 *
 *   idle ─► waiting: a lower ticket is ahead ─► claiming ─► the change and `idle` are stored in one table
 *
 * - A member has its turn once a majority has stored its claim, and their tables show no other claim. Two majorities share
 *   a member, so of two claimants at least one sees the other. The one with the higher ticket steps back.
 * - Whoever sees a member idle again also has its change.
 * - A member that does not move on is passed: another one revokes all tickets up to that member's. A change that was made
 *   with a revoked ticket may or may not count, and its author finds that out from the majority that stores it.
 * - A ticket is a hybrid time above all earlier tickets, and it stamps the change. So a change that arrives late loses
 *   against the changes of those who have passed it.
 */
import type { HybridTime, KeyspaceStamp, KeyspaceTable } from '@kvd/replication';

/** On disk and on the wire: the cluster setting `turn/member` has the state, the ticket and `revokedUntil`. */
const PREFIX = 'turn/';

export interface Turn {
  readonly member: string;
  readonly state: 'idle' | 'waiting' | 'claiming';
  readonly ticket: HybridTime;
  /** The highest ticket that this member has ever revoked. */
  readonly revokedUntil: HybridTime;
}

function turnsIn(table: KeyspaceTable): readonly Turn[] {
  return [...table.clusterSettings.values()]
    .filter(({ name }) => name.startsWith(PREFIX))
    .map(({ name, definition }) => {
      const [state, ticket, revokedUntil] = definition.split(' ');
      const member = name.slice(PREFIX.length);
      return { member, state: state as Turn['state'], ticket: Number(ticket), revokedUntil: Number(revokedUntil) };
    });
}

export function turnOf(table: KeyspaceTable, member: string): Turn {
  return turnsIn(table).find((turn) => turn.member === member) ?? { member, state: 'idle', ticket: 0, revokedUntil: 0 };
}

/** Changes the line of the stamp's actor. */
export function withTurn(table: KeyspaceTable, stamp: KeyspaceStamp, change: Partial<Turn>): KeyspaceTable {
  const { member, state, ticket, revokedUntil } = { ...turnOf(table, stamp.actor), ...change };
  const definition = `${state} ${ticket} ${revokedUntil}`;
  return table.withClusterSetting({ ...stamp, name: PREFIX + member, definition });
}

export function isRevoked(table: KeyspaceTable, ticket: HybridTime): boolean {
  return turnsIn(table).some(({ revokedUntil }) => ticket <= revokedUntil);
}

export function nextTicket(table: KeyspaceTable, now: HybridTime): HybridTime {
  return Math.max(now, ...turnsIn(table).map(({ ticket, revokedUntil }) => Math.max(ticket, revokedUntil) + 1));
}

/** The members that go first: those that claim, and then those that wait with a lower ticket. */
export function turnsAhead(table: KeyspaceTable, own: Pick<Turn, 'member' | 'ticket'>): readonly Turn[] {
  const isAhead = (turn: Turn): boolean =>
    turn.state === 'claiming' || (turn.state === 'waiting' && compareTickets(turn, own) < 0);
  const rank = ({ state }: Turn): number => Number(state !== 'claiming');
  return turnsIn(table)
    .filter((turn) => turn.member !== own.member && isAhead(turn) && !isRevoked(table, turn.ticket))
    .sort((a, b) => rank(a) - rank(b) || compareTickets(a, b));
}

/** What the member must announce. It keeps claiming beside a claim with a higher ticket, which steps back or ends. */
export function stateFor(table: KeyspaceTable, own: Pick<Turn, 'member' | 'ticket'>): Turn['state'] {
  return turnsAhead(table, own).some((turn) => compareTickets(turn, own) < 0) ? 'waiting' : 'claiming';
}

function compareTickets(a: Pick<Turn, 'member' | 'ticket'>, b: Pick<Turn, 'member' | 'ticket'>): number {
  return a.ticket - b.ticket || (a.member < b.member ? -1 : 1);
}
