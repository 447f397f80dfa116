/**
 * Checks that the ports of a node are free before its data is opened. So a start that fails on a port leaves no new
 * data directory behind. A port that is taken after the check is detected when the node listens.
 */
import type { NodeConfig } from '../settings/config.ts';
import type { Network } from '../runtime/runtime.ts';
import { listenError as clientListenError } from '../clients/server.ts';
import { listenError as peerListenError } from '../peers/transport.ts';

type Ports = Pick<Required<NodeConfig>, 'host' | 'port' | 'peerPort' | 'sentinelPort'>;

/** Rejects with NODE_PORT_IN_USE or NODE_LISTEN, in the words with which the node itself would be refused. */
export async function checkPorts(network: Network, { host, port, peerPort, sentinelPort }: Ports): Promise<void> {
  // Check the client port first, because people know it. If another node runs there, all of its ports are taken.
  await tryPort(network, host, port, (error) => clientListenError(error, host, port));
  await tryPort(network, host, peerPort, (error) => peerListenError(error, { host, port: peerPort }));
  if (sentinelPort === 0) return;
  await tryPort(network, host, sentinelPort, (error) =>
    clientListenError(error, host, sentinelPort, '--sentinel-port'),
  );
}

function tryPort(network: Network, host: string, port: number, explain: (error: Error) => Error): Promise<void> {
  return new Promise((resolve, reject) => {
    network.listen(
      { host, port },
      (socket) => {
        socket.handle({ data: () => {}, closed: () => {} });
        socket.destroy();
      },
      (error, listener) => {
        if (listener === undefined) reject(explain(error ?? new Error('for an unknown reason')));
        else listener.close(resolve);
      },
    );
  });
}
