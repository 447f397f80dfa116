import { CommandStats } from '../../src/stats/command-stats.ts';
import { COMMAND_TABLE } from '../../../../test/simulation/world/command-table.ts';
import { ALL_CURRENT } from './member-versions.ts';

/** The services of a coordinator whose commands run no scripts and publish nothing. */
export function bareServices() {
  const commandStats = new CommandStats();
  return { commandTable: COMMAND_TABLE, commandStats, caches: [], events: { isOn: false }, versions: ALL_CURRENT };
}
