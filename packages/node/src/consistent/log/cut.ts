/**
 * A backup's cut is a marker in the log of every shard, written while all of them are locked. A replica that expects it
 * stops applying there, until its node has made a checkpoint. The log goes on meanwhile, and so do the clients' writes.
 */
import type { Buffer } from 'node:buffer';
import { fields } from '@kvd/replication/internal';
import { bufferOf } from '../pages/binary.ts';
import type { RawChange } from '../pages/page-effects.ts';
import type { Partition } from './replica-storage.ts';

/** On disk: the number of the latest cut. */
const CUT_ADDRESS = 'b';

export function markerOf(cut: number): RawChange {
  return [CUT_ADDRESS, fields.encode(fields.number, cut)];
}

/** Throws what the engine does. */
export function latestCut({ engine, prefix }: Partition): number | undefined {
  const stored: Buffer | undefined = engine.getSync(bufferOf(prefix + CUT_ADDRESS));
  return stored && fields.decode(fields.number, stored);
}
