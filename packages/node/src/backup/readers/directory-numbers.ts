/** Tells which data directories checkpoints come from. Each directory draws a random number when it is created. */
import { Engine, type FileSystem } from '@kvd/lsm';
import { DIRECTORY_KEY } from '../../cluster/consensus/ring-votes.ts';
import { MERGE_OPERATOR } from '../../always-writable/replica/records/slot-sums.ts';
import { ENGINE_OPTIONS } from './compact-checkpoint.ts';

/** `directories` hold checkpoints of members. A compact checkpoint has no number. Throws as the engine does. */
export async function directoryNumbersOf(directories: readonly string[], fileSystem: FileSystem): Promise<number[]> {
  const numbers = new Set<number>();
  for (const directory of directories) {
    const engine = await Engine.open(
      directory,
      { ...ENGINE_OPTIONS, mergeOperatorName: MERGE_OPERATOR },
      { fileSystem },
    );
    try {
      const number = Number(engine.getSync(DIRECTORY_KEY)?.readBigUInt64BE(0) ?? 0);
      if (number > 0) numbers.add(number);
    } finally {
      await engine.close();
    }
  }
  return [...numbers];
}
