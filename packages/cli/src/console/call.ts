/** What an API request runs with, and how it asks other members. */
import { CliError } from '../errors.ts';
import { type Connection, type ConnectionTarget, isForbidden } from '../kvctl/connection.ts';
import { asResult, MemberConnections, membersOf } from '../kvctl/member-connections.ts';
import type { MemberStatus } from '../kvctl/replies.ts';
import type { Credentials, Input } from './input.ts';

const MEMBER_TIMEOUT_MS = 2000;

export interface Call {
  /** To this node, as the user, in the database of the request. */
  readonly connection: Connection;
  readonly input: Input;
  readonly credentials: Credentials | undefined;
  /** The same user and database, for the client ports of other members. */
  remote(): ConnectionTarget;
}

export interface MemberAnswer<Result> {
  readonly member: string;
  readonly result?: Result;
  readonly error?: string;
}

/** A member that fails has an `error` in its answer. Rejects if the user lacks the right. */
export async function askMembers<Result>(
  { connection, remote }: Call,
  members: readonly MemberStatus[],
  work: (connection: Connection) => Promise<Result>,
): Promise<readonly MemberAnswer<Result>[]> {
  // The other cores of this node are also dialled at the ring's address, which is the one in its certificate.
  const all = (await membersOf(connection)).map((member) => ({ ...member, isSelf: false }));
  const wanted = members.filter(({ isSelf }) => !isSelf).map(({ id }) => id);
  using others = await MemberConnections.open({ ...remote(), timeoutMs: MEMBER_TIMEOUT_MS }, all, wanted);
  return await Promise.all(
    members.map(async ({ id: member, isSelf }) => {
      const result = await (isSelf ? work(connection).catch(asResult) : others.ask(member, work));
      if (isForbidden(result)) throw result;
      return result instanceof CliError ? { member, error: result.message.replace(/;.*/, '') } : { member, result };
    }),
  );
}
