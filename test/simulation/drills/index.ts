/** All drills, with the share of seeds that draw each. */
import type { Drill } from './drill.ts';
import { newDisks } from './new-disks.ts';
import { restore } from './restore.ts';

export const DRILLS: Readonly<Record<string, { readonly run: Drill; readonly chance: number }>> = {
  restore: { run: restore, chance: 0.4 },
  'new-disks': { run: newDisks, chance: 0.1 },
};
