import { expect, test } from 'vitest';
import { ClientUsage } from '../../src/resources/client-usage.ts';
import { Scheduler } from '../../src/resources/scheduler.ts';
import { COMMAND_TABLE } from '../../../../test/simulation/world/command-table.ts';
import { ManualTime } from '../fakes/manual-time.ts';

/** The recent cost of a connection whose commands have each taken 100 ms. */
function costOf(name) {
  const [time, usage] = [new ManualTime(), new ClientUsage()];
  const scheduler = new Scheduler({ clock: time, timers: time });
  const { spec } = COMMAND_TABLE.find(name);
  for (let nowMs = 100; nowMs <= 20_000; nowMs += 100) {
    usage.total++;
    usage.answered(scheduler, spec, 100, nowMs, true);
  }
  return usage.perSecond(20_000);
}

test.each(['get', 'set', 'hincrby'])('a client whose %s is delayed does not count as heavy', (name) => {
  expect(costOf(name)).toBeCloseTo(10, 0);
});

test.each(['evalsha', 'sort', 'zremrangebyscore', 'exec'])('a client whose %s takes long counts as heavy', (name) => {
  expect(costOf(name)).toBeGreaterThan(900);
});
