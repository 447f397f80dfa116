/** What the transport has done since it was created. The counters count messages unless stated otherwise. */
export interface TransportCounters {
  sent: number;
  received: number;
  /** Requests to a peer that could not be reached. */
  droppedUnreachable: number;
  /** Replies whose connection had gone, or whose request was not known. */
  droppedReplies: number;
  /** Messages dropped because the peer's queue was full or the message was too large. */
  droppedOverflow: number;
  /** Requests on a connection for replies, or the other way. */
  droppedMisdirected: number;
  /** Requests for records that were answered later, because the peer's queue was long. */
  heldQuestions: number;
  /** Messages that waited past their deadline, or longer than `queueMs`. */
  expired: number;
  /** Connections whose handshake succeeded. */
  opened: number;
  /** Connections that were refused, by either end. */
  refused: number;
  /** Connections closed because of bytes that were no frame. */
  badFrames: number;
  /** Connections closed because of a frame that was no message. */
  badMessages: number;
}

export function createCounters(): TransportCounters {
  return {
    sent: 0,
    received: 0,
    droppedUnreachable: 0,
    droppedReplies: 0,
    droppedOverflow: 0,
    droppedMisdirected: 0,
    heldQuestions: 0,
    expired: 0,
    opened: 0,
    refused: 0,
    badFrames: 0,
    badMessages: 0,
  };
}
