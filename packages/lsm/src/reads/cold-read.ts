import { Buffer } from 'node:buffer';

/** Ends work that would have waited for the disk. It says nothing about the data. */
export class ColdRead extends Error {}

/** One instance, since a stack trace costs more than a read. */
export const COLD_READ: ColdRead = new ColdRead('the read would wait for the disk');

/** What a read that only tries returns instead of throwing, because an exception costs as much as a read from an SSD. */
export const NOT_LOADED: Buffer = Buffer.alloc(0);
