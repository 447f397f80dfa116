/** A connection to the consistent database through a simulated node. It has no timeout: a live node must answer. */
import { databasesOf } from '../../../packages/node/src/consistent/commands/requests.ts';
import { LOST, type Reply } from '../workloads/kind.ts';
import type { ClientSocket } from '../world/client-socket.ts';
import type { Machine } from '../world/cluster.ts';
import { type Command, DATABASE, type Link } from './workload.ts';

const LOOK_EVERY_MS = 250;

export interface LinkSetup {
  readonly socket: ClientSocket;
  readonly machine: Machine;
  readonly later: (delayMs: number, callback: () => void) => void;
}

/** Closes the socket afterwards. */
export async function withLink<T>({ socket, machine, later }: LinkSetup, use: (link: Link) => Promise<T>): Promise<T> {
  const send = (commands: readonly Command[]): Promise<readonly Reply[]> =>
    new Promise((resolve) => {
      const replies: Reply[] = [];
      const look = (): void => {
        if (replies.length === commands.length) return;
        // A node that restarts within its process closes its clients, but it does not know this socket.
        const isServed = machine.databases === databasesOf(socket.services);
        if (socket.isOpen && isServed) later(LOOK_EVERY_MS, look);
        else resolve(commands.map((_, i) => (i < replies.length ? replies[i] : LOST)));
      };
      socket.onValue = (reply) => replies.push(reply) === commands.length && resolve(replies);
      machine.writeBegins();
      socket.send(...commands);
      later(LOOK_EVERY_MS, look);
    });
  socket.session.database = DATABASE;
  try {
    return await use({ name: `${machine.id}, ${machine.runtime.clock.monotonicMs()} ms`, send });
  } finally {
    socket.destroy();
  }
}
