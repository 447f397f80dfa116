/** A client's connection as the node sees it: real bytes through the node's own parser, queues and encoder. */
import { Connection, type ConnectionOwner } from '../../packages/node/src/clients/connection.ts';
import type { NodeServices } from '../../packages/node/src/requests/services.ts';
import { RespWriter } from '../../packages/node/src/resp/encoder.ts';
import type { RespValue } from '../../packages/node/src/resp/value.ts';
import type { Socket, SocketHandlers } from '../../packages/node/src/runtime/runtime.ts';
import type { ClientRegistry } from '../../packages/node/src/sessions/client-registry.ts';
import { Session } from '../../packages/node/src/sessions/session.ts';
import { repliesIn } from './encoded-reply.ts';

/**
 * Opens a connection, sends all commands without waiting, and closes it after the last reply. Call it inside the node's
 * process. The replies must be short, so that none is written in pieces.
 */
export function sendPipeline(
  services: NodeServices,
  clients: ClientRegistry,
  commands: readonly (readonly string[])[],
  done: (replies: readonly RespValue[]) => void,
): void {
  const { timers } = services.runtime;
  const replies: RespValue[] = [];
  let handlers: SocketHandlers | undefined;
  const socket: Socket = {
    remoteAddress: 'client:1',
    bufferedBytes: 0,
    handle: (given) => void (handlers = given),
    write: (bytes) => {
      if (replies.push(...repliesIn(Buffer.from(bytes))) === commands.length) {
        socket.destroy();
        done(replies);
      }
      return true;
    },
    pause: () => {},
    resume: () => {},
    end: () => {},
    destroy: () => timers.defer(() => handlers?.closed?.(undefined)),
  };
  const writer = new RespWriter();
  const owner: ConnectionOwner = {
    services,
    writer,
    output: clients.output,
    flushLater: (connection) => timers.defer(() => connection.flush()),
    authenticationChanged: () => {},
    closed: () => {},
  };
  new Connection(owner, socket, new Session({ clients }));
  for (const command of commands) writer.write(command, 2);
  handlers?.data?.(Buffer.from(writer.take()));
}
