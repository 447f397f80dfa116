// It fills the command table.
import '../../src/commands/dispatch.ts';
import { CommandStats } from '../../src/stats/command-stats.ts';
import { ALL_CURRENT } from './member-versions.ts';

/** The services of a coordinator whose commands run no scripts and publish nothing. */
export function bareServices() {
  const commandStats = new CommandStats();
  return { commandStats, caches: [], events: { isOn: false }, versions: ALL_CURRENT, inDatabase: bareServices };
}
