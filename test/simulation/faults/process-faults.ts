/** Processes that die, stop, stand still or are slow. */
import { cut, drawn, type FaultKind, type FaultWorld, flagOf, numberOf, others, powerLoss, upAt } from './kind.ts';
import type { Machine } from '../world/cluster.ts';
import type { Fault, Parameters } from '../schedule.ts';

/** Clients of a standstill bear such numbers. */
const STANDSTILL_CLIENT = 2_000_000;
const HANDED_OVER = 6;

function lossOf(fault: Fault): { downMs: number; drops: boolean; silently: boolean } {
  return { downMs: numberOf(fault, 'durationMs'), drops: flagOf(fault, 'drops'), silently: flagOf(fault, 'silently') };
}

/** Power loss, `delayMs` into the next sync of the machine's log: there are unsynced bytes then. */
function duringNextSync(world: FaultWorld, machine: Machine, fault: Fault, delayMs: number, then: () => void): void {
  const { process } = machine;
  machine.disk.duringNextSync(() => {
    machine.disk.slowness = 1;
    if (process?.alive !== true || !world.isRaging()) return;
    powerLoss(world, machine, lossOf(fault));
    then();
  }, delayMs);
}

export const PROCESS_FAULTS: readonly FaultKind[] = [
  {
    name: 'crash-dropping',
    weight: 3,
    probability: 0.8,
    draw: (random) => ({ ...drawn(random, 100, 8000), drops: random.chance(0.5), silently: random.chance(0.5) }),
    strike: (world, fault) => {
      const machine = upAt(world, fault);
      if (machine === undefined) return false;
      duringNextSync(world, machine, fault, 0.01, () => {});
      return true;
    },
  },
  {
    name: 'crash-process',
    weight: 2,
    draw: (random) => drawn(random, 50, 6000),
    strike: (world, fault) => {
      const machine = upAt(world, fault);
      if (machine === undefined) return false;
      world.cluster.crash(machine, 'keep-all', false);
      world.cluster.startLater(machine, numberOf(fault, 'durationMs'));
      return true;
    },
  },
  {
    // It dies again and again, soon after each start or while it recovers.
    name: 'crash-loop',
    weight: 1,
    draw: (random) => ({
      ...drawn(random, 5, 400),
      times: 2 + random.below(4),
      drops: random.chance(0.5),
      silently: false,
    }),
    strike: (world, fault) => {
      const machine = upAt(world, fault);
      if (machine === undefined) return false;
      const durationMs = numberOf(fault, 'durationMs');
      const again = (left: number): void => {
        if (!world.isRaging() || machine.state === 'down') return;
        powerLoss(world, machine, { ...lossOf(fault), downMs: 5 });
        if (left > 0) world.later(5 + durationMs, () => again(left - 1));
      };
      again(numberOf(fault, 'times'));
      return true;
    },
  },
  {
    // The power of the whole room.
    name: 'crash-all',
    weight: 0.5,
    draw: (random) => ({ ...drawn(random, 100, 3000), drops: random.chance(0.5), silently: true }),
    strike: (world, fault) => {
      const { up } = world.cluster;
      up.forEach((machine, i) => {
        powerLoss(world, machine, { ...lossOf(fault), downMs: numberOf(fault, 'durationMs') + 37 * i });
      });
      return up.length > 0;
    },
  },
  {
    name: 'stop',
    weight: 1,
    draw: (random) => drawn(random, 3500, 8000),
    strike: (world, fault) => {
      const machine = upAt(world, fault);
      if (machine === undefined) return false;
      world.cluster.stop(machine);
      world.cluster.startLater(machine, numberOf(fault, 'durationMs'));
      return true;
    },
  },
  {
    // Each node in its turn is stopped in order and started again.
    name: 'rolling-restart',
    weight: 0.5,
    draw: (random) => drawn(random, 1500, 4000),
    strike: (world, fault) => {
      const durationMs = numberOf(fault, 'durationMs');
      world.cluster.machines.forEach((machine, i) => {
        world.later(i * durationMs, () => {
          if (!world.isRaging() || !machine.isUp) return;
          world.cluster.stop(machine);
          world.cluster.startLater(machine, durationMs);
        });
      });
      return true;
    },
  },
  {
    // SIGSTOP, SIGCONT; a virtual machine that moves; a long garbage collection. It begins `afterMs` into the next command of a
    // client: what that client asked for is under way then, and others go on.
    name: 'pause',
    weight: 3,
    probability: 0.6,
    draw: (random) => ({
      ...drawn(random, 100, random.chance(0.3) ? 10_000 : 3000),
      afterMs: random.chance(0.8) ? random.between(0.1, 3) : 0,
    }),
    strike: (world, fault) => {
      const machine = upAt(world, fault);
      const { process } = machine ?? {};
      if (machine === undefined || process === undefined || process.isPaused) return false;
      const pause = (): void => {
        if (!process.alive || process.isPaused || !world.isRaging()) return;
        process.pause();
        world.later(numberOf(fault, 'durationMs'), () => process.resume());
      };
      const afterMs = numberOf(fault, 'afterMs');
      if (afterMs > 0) machine.duringNextWrite = () => world.later(afterMs, pause);
      else pause();
      return true;
    },
  },
  {
    // The same in the middle of a crowd: what was asked there is read and replaced elsewhere meanwhile.
    name: 'standstill',
    weight: 4,
    nodesMin: 2,
    draw: (random) => ({
      ...drawn(random, 100, random.chance(0.3) ? 10_000 : 3000),
      afterMs: random.between(0.3, 3),
      elsewhere: random.fraction(),
    }),
    strike: (world, fault) => {
      const machine = upAt(world, fault);
      const { process } = machine ?? {};
      if (machine === undefined || process === undefined || process.isPaused) return false;
      const work = (kind: string, key: string, parameters: Parameters): void => {
        const number = STANDSTILL_CLIENT + fault.id;
        const operation = { id: number, atMs: fault.atMs, client: number, kind, place: 0, moves: true };
        const named = { key: `${key}${fault.id}`, place: numberOf(fault, 'elsewhere'), ...parameters };
        world.clients.extra({ ...operation, parameters: named }, machine);
      };
      for (const i of Array(HANDED_OVER).keys()) {
        const values = { first: `s${fault.id}.${i}.`, second: `t${fault.id}.${i}.` };
        work('hand-over', `h${i}:`, values);
      }
      work('register-hand-over', 'r:', { first: `s${fault.id}.`, second: `t${fault.id}.` });
      work('add-among-many', 'n:', { count: 70 });
      world.later(numberOf(fault, 'afterMs'), () => {
        if (!process.alive || !world.isRaging()) return;
        process.pause();
        world.later(numberOf(fault, 'durationMs'), () => process.resume());
      });
      return true;
    },
  },
  {
    name: 'slow-cpu',
    weight: 1,
    draw: (random) => ({ ...drawn(random, 500, 8000), costMs: random.between(0.2, 3) }),
    strike: (world, fault) => {
      const { process } = upAt(world, fault) ?? {};
      if (process === undefined) return false;
      process.costMs = numberOf(fault, 'costMs');
      world.later(numberOf(fault, 'durationMs'), () => {
        process.costMs = 0;
      });
      return true;
    },
  },
  {
    // A coordinator with a slow disk loses power when others have acknowledged what it has not yet synced, is back at once, and for
    // a while hears nobody who could tell it what it has forgotten; its clients stay with it.
    name: 'amnesia',
    weight: 12,
    probability: 0.6,
    draw: (random) => ({
      ...drawn(random, 20, 200),
      drops: random.chance(0.5),
      silently: random.chance(0.5),
      slowness: random.between(1500, 4000),
      popularMs: Math.round(random.between(2000, 6000)),
      delayMs: random.between(100, 600),
      cutMs: random.chance(0.6) ? Math.round(random.between(500, 12_000)) : 0,
    }),
    strike: (world, fault) => {
      const machine = upAt(world, fault);
      if (machine === undefined) return false;
      machine.disk.slowness = numberOf(fault, 'slowness');
      machine.isPopular = true;
      world.later(numberOf(fault, 'popularMs'), () => {
        machine.isPopular = false;
      });
      duringNextSync(world, machine, fault, numberOf(fault, 'delayMs'), () => {
        const durationMs = numberOf(fault, 'cutMs');
        if (durationMs > 0) cut(world, [machine], others(world, machine), { bothWays: true, durationMs });
      });
      world.later(3000, () => {
        machine.disk.slowness = 1;
      });
      return true;
    },
  },
  {
    // A background job's thread dies, or takes its time.
    name: 'job-crash',
    weight: 1,
    draw: (random) => ({ ...drawn(random, 100, 4000), times: 1 + random.below(2) }),
    strike: (world, fault) => {
      const { runtime } = upAt(world, fault) ?? {};
      if (runtime === undefined) return false;
      runtime.jobFaults.crashes = numberOf(fault, 'times');
      world.later(numberOf(fault, 'durationMs'), () => {
        runtime.jobFaults.crashes = 0;
      });
      return true;
    },
  },
  {
    name: 'slow-jobs',
    weight: 1,
    draw: (random) => ({ ...drawn(random, 500, 6000), delayMs: random.between(100, 3000) }),
    strike: (world, fault) => {
      const { runtime } = upAt(world, fault) ?? {};
      if (runtime === undefined) return false;
      runtime.jobFaults.delayMs = numberOf(fault, 'delayMs');
      world.later(numberOf(fault, 'durationMs'), () => {
        runtime.jobFaults.delayMs = 0;
      });
      return true;
    },
  },
];

/** One node is killed, loses power, stops or pauses, but only while all others run. Seeds ask for this kind by name. */
export const OUTAGE: FaultKind = {
  name: 'outage',
  weight: 1,
  draw: (random) => ({
    ...drawn(random, 100, random.pick([1000, 4000, 8000])),
    how: random.pick(['kill', 'kill', 'power', 'stop', 'pause', 'pause']),
    drops: true,
    silently: random.chance(0.5),
  }),
  strike: (world, fault) => {
    const { cluster } = world;
    if (cluster.machines.some(({ isUp, process }) => !isUp || process?.isPaused)) return false;
    const machine = upAt(world, fault) as Machine;
    const [{ how }, durationMs, { process }] = [fault.parameters, numberOf(fault, 'durationMs'), machine];
    if (how === 'power') powerLoss(world, machine, lossOf(fault));
    else if (how === 'pause') {
      process?.pause();
      world.later(durationMs, () => process?.resume());
    } else {
      if (how === 'stop') cluster.stop(machine);
      else cluster.crash(machine, 'keep-all', false);
      cluster.startLater(machine, durationMs);
    }
    return true;
  },
};
