/** Requests go to the peer on the connection that this node has dialled, replies go back on the one they came on. */
import type { Message } from '@kvd/replication';

/** The kind of each reply is that of its request, followed by `-reply`. */
export function isReply(message: Message): boolean {
  return message.kind.endsWith('-reply');
}

/** Milliseconds that the sender of a message still waits for its effect, if the message says so. */
export function remainingMs(message: Message): number | undefined {
  return 'header' in message ? message.header.remainingMs : undefined;
}
