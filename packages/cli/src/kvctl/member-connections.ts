/** A connection to each member of a cluster, at the address that the ring has for it. */
import { formatAddress } from '../address.ts';
import { CliError } from '../errors.ts';
import { type Connection, type ConnectionTarget, connect } from './connection.ts';
import { type MemberStatus, parseJson, parseMembers } from './replies.ts';

/**
 * The cores of a node share one port, which gives a new connection to the core that has fewest. So connections are
 * opened until each core has one, or until there are this many.
 */
const CONNECTIONS_PER_NODE_MAX = 512;

export async function membersOf(connection: Connection): Promise<readonly MemberStatus[]> {
  return parseMembers(parseJson(await connection.command('KVD.MEMBERS')));
}

export class MemberConnections implements Disposable {
  readonly #connections = new Map<string, Connection | CliError>();

  /**
   * Never rejects for a member that does not answer. `members`: as the node at `target` has reported them. `ids`: those
   * to connect to.
   */
  static async open(
    target: ConnectionTarget,
    members: readonly MemberStatus[],
    ids: readonly string[] = members.map(({ id }) => id),
  ): Promise<MemberConnections> {
    const made = new MemberConnections();
    const nodes = Map.groupBy(members, ({ host, port }) => formatAddress(host, port));
    await Promise.all([...nodes.values()].map((cores) => made.#openNode(target, cores, ids)));
    return made;
  }

  /** Runs `work` on the member's connection. Resolves to the error if the member or the work fails with a CliError. */
  async ask<Result>(id: string, work: (connection: Connection) => Promise<Result>): Promise<Result | CliError> {
    const connection =
      this.#connections.get(id) ?? new CliError('CLI_CANNOT_CONNECT', 'the other members cannot reach it');
    return connection instanceof CliError ? connection : work(connection).catch(asResult);
  }

  [Symbol.dispose](): void {
    for (const connection of this.#connections.values()) if (!(connection instanceof CliError)) connection.close();
  }

  async #openNode(target: ConnectionTarget, cores: readonly MemberStatus[], ids: readonly string[]): Promise<void> {
    const wanted = new Set(
      cores
        .filter(({ id, reachable, isLost }) => ids.includes(id) && reachable !== false && !isLost)
        .map(({ id }) => id),
    );
    // The address that the user gave is known to work, even through a tunnel. But it may be a load balancer's.
    let at: Pick<MemberStatus, 'host' | 'port'> = cores.some(({ isSelf }) => isSelf)
      ? target
      : (cores[0] as MemberStatus);
    const spare: Connection[] = [];
    let failure = new CliError('CLI_CANNOT_CONNECT', 'another member answers at its address');
    try {
      for (let i = 0; wanted.size > 0 && i < (cores.length === 1 ? 2 : CONNECTIONS_PER_NODE_MAX); i++) {
        const connection = await connect({ ...target, host: at.host, port: at.port });
        spare.push(connection);
        const self = (await membersOf(connection)).find(({ isSelf }) => isSelf)?.id ?? '';
        if (wanted.delete(self)) this.#connections.set(self, spare.pop() as Connection);
        if (!cores.some(({ id }) => id === self)) at = cores[0] as MemberStatus;
      }
    } catch (error) {
      failure = asResult(error);
    }
    for (const connection of spare) connection.close();
    for (const id of wanted) this.#connections.set(id, failure);
  }
}

export function asResult(error: unknown): CliError {
  if (error instanceof CliError) return error;
  throw error;
}
