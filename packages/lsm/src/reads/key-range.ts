/** A range of user keys. */
import type { Buffer } from 'node:buffer';

export interface KeyRange {
  readonly gte: Buffer;
  readonly lt: Buffer;
}
