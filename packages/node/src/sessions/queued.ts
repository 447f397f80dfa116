/** What a connection has sent since MULTI, and what it watches. */
import type { Command } from '../resp/decoder.ts';

export interface QueuedCommands {
  readonly commands: Command[];
  /** The size of the commands' arguments, overhead included. */
  bytes: number;
  /** True if a command was refused when it was queued. Then none is run. */
  isBroken: boolean;
}

/** A key as it was when WATCH looked at it. Until then only its name is known. */
export interface WatchedKey {
  readonly key: Buffer;
  database: number;
  /** WATCH has looked at it. Where that failed the key is not watched. */
  isSeen: boolean;
  generation: number;
  /** Encoded version vector of its record; undefined: there was none. */
  context: Uint8Array | undefined;
  /** When it expires; 0: it was absent. */
  untilMs: number;
}
