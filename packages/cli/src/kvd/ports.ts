/** The default ports of a node, and whether the ports of a cluster are free before anything is started. */
import { createServer } from 'node:net';
import { ADMIN_PORT_OFFSET, defaultAdminPort, PEER_PORT_OFFSET, PORT_MAX } from '@kvd/node/internal/settings';
import { formatAddress } from '../address.ts';
import { CliError } from '../errors.ts';
import type { NodeSettings } from '../settings/settings.ts';

export { ADMIN_PORT_OFFSET, PEER_PORT_OFFSET, PORT_MAX };
export const SENTINEL_PORT_OFFSET = 19_000;

export function peerPortOf(settings: Pick<NodeSettings, 'port'> & Partial<Pick<NodeSettings, 'peer-port'>>): number {
  return settings['peer-port'] ?? settings.port + PEER_PORT_OFFSET;
}

/** The admin port of the first core; 0: none. */
export function adminPortOf({ port, 'admin-port': given }: NodeSettings): number {
  return given ?? defaultAdminPort(port);
}

export interface PortUse {
  readonly host: string;
  readonly port: number;
  /** Such as `RESP of node-2`. */
  readonly purpose: string;
}

/** Resolves to the code of the error that listening gives, or undefined when the port is free. */
function tryPort(host: string, port: number): Promise<string | undefined> {
  return new Promise((resolve) => {
    const server = createServer();
    server.on('error', (error: NodeJS.ErrnoException) => resolve(error.code ?? error.message));
    server.listen({ host, port, exclusive: true }, () => server.close(() => resolve(undefined)));
  });
}

export async function isFree({ host, port }: Pick<PortUse, 'host' | 'port'>): Promise<boolean> {
  return port <= PORT_MAX && (await tryPort(host, port)) === undefined;
}

/** Throws CliError CLI_PORT_IN_USE that names every taken port and the flag that changes it. */
export async function requireFreePorts(uses: readonly PortUse[], exampleFlag: string): Promise<void> {
  const taken: PortUse[] = [];
  for (const use of uses) {
    const error = await tryPort(use.host, use.port);
    if (error === 'EADDRINUSE') taken.push(use);
    else if (error !== undefined) throw cannotListen(use, error, '--port');
  }
  const [first, ...others] = taken;
  if (first === undefined) return;
  const more = others.length === 0 ? '' : `, and so are ${others.map(({ port }) => port).join(', ')}`;
  const remedy = `stop what runs there (another kvd?), or choose others with --port, for example ${exampleFlag}, and another --data (a directory keeps its ports)`;
  const subject = `port ${first.port} on ${first.host} (${first.purpose}) is taken${more}`;
  throw new CliError('CLI_PORT_IN_USE', `${subject}; ${remedy}`);
}

export function cannotListen({ host, port }: Pick<PortUse, 'host' | 'port'>, error: string, flag: string): CliError {
  return new CliError(
    'CLI_BAD_CONFIG',
    `cannot listen on ${formatAddress(host, port)}: ${error}; --host and ${flag} choose another`,
  );
}
