/** Constants of the encoded ring, on disk and on the wire: README.md "Formats". */

/** "KVDR" */
export const RING_MAGIC = 0x4b564452;
/** The format of a ring with no change under way. */
export const RING_FORMAT_PLAIN = 1;
/**
 * The format of a ring that format 1 cannot express: it has a change, a move, a directory id, or numbers of members
 * that have left.
 */
export const RING_FORMAT_CHANGING = 2;
/** The format of a ring that is made of the rings of several data centres. */
export const RING_FORMAT_DATACENTERS = 3;
export const HEADER_BYTES = 20;
/** The header size of format 3. */
export const SHORT_HEADER_BYTES = 16;
export const CHECKSUM_BYTES = 4;

/** A state is encoded as its index in this list plus one. 0: there is no change. */
export const CHANGE_STATES = ['staged', 'moving', 'paused'] as const;
export const MOVE_PHASES = ['filling', 'leaving'] as const;
