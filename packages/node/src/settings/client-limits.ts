/**
 * Limits of the RESP server (docs/internals/memory.md "Clients"). Exceeding one causes back-pressure or a
 * clear error.
 */

export const CONNECTIONS_MAX = 10_000;
/** Commands of one connection that may be unanswered. */
export const IN_FLIGHT_MAX = 1024;
/** When more output than this waits, nothing more is read or started. */
export const OUTPUT_PAUSE_BYTES = 1024 * 1024;
/** When more output than this waits, the client must read some of it every OUTPUT_STALL_MS, or it is disconnected. */
export const OUTPUT_BYTES_MAX = 64 * 1024 * 1024;
export const OUTPUT_STALL_MS = 10_000;
/** A client that gets values without asking, as under MONITOR, is disconnected when more output than this waits. */
export const PUSHED_BYTES_MAX = 32 * 1024 * 1024;
/** A connection's input or output counts towards the node's limits from this size. Its socket alone takes more. */
export const COUNTED_BYTES_MIN = 1024;
/** Bytes written to a client's socket at a time. */
export const WRITE_BYTES = 256 * 1024;
/** When commands whose replies are not sent yet hold more bytes than this, nothing more is taken or read. */
export const REQUESTS_PAUSE_BYTES = 16 * 1024 * 1024;
/** Requests of this size or more take turns (large-requests.ts). */
export const LARGE_REQUEST_BYTES = 32 * 1024;
/**
 * How many bytes of requests are read ahead from a client that reads no replies. Beyond that, it is disconnected if it
 * reads nothing for OUTPUT_STALL_MS.
 */
export const READ_AHEAD_BYTES_MAX = 64 * 1024 * 1024;
/** An array larger than this is written in parts, and a value of this size is sent without a copy. */
export const LONG_REPLY_BYTES = 64 * 1024;
/**
 * A command with more keys than this is not ordered slot by slot. It waits for all earlier commands of its connection,
 * and all later ones wait for it.
 */
export const ORDERED_KEYS_MAX = 1000;
/**
 * When all clients together have too many reply bytes waiting (client-registry.ts), replies of this size or more are
 * refused, unless they answer a write. So are commands on keys from clients that get such replies or do not read.
 */
export const REFUSED_REPLY_BYTES = 1024;
/** A connection is closed if nothing more of an incomplete command arrives for this long. */
export const REQUEST_STALL_MS = 60_000;
/** The interval of the check for clients that read or send nothing. */
export const STALL_LOOK_MS = 5000;
/** The limit on the expected total size of the replies to a connection's unanswered commands. */
export const EXPECTED_BYTES_MAX = 16 * 1024 * 1024;
/** When more reply bytes than this wait for an unauthenticated client, nothing more is read from it. */
export const UNAUTHENTICATED_OUTPUT_BYTES = 64 * 1024;
/**
 * The most unauthenticated connections; an application may open hundreds at once. When one more arrives, the oldest is
 * closed.
 */
export const UNAUTHENTICATED_MAX = 1024;
/** How long a connection may stay unauthenticated. */
export const AUTHENTICATION_MS = 10_000;
/** Only scripts, commands on one key, and those that handle each key by itself may have more arguments. */
export const MANY_ARGUMENTS = 262_144;
