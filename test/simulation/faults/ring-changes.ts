/**
 * Operators who change the members of the cluster while all else goes wrong, each at a node of their own, and not in agreement. What they
 * have begun is brought to its end when the faults are over (members.ts).
 */
import type { RandomStream } from '../world/random.ts';
import type { Fault } from '../schedule.ts';
import { isOk } from '../workloads/kind.ts';
import { type FaultKind, type FaultWorld, machineAt, numberOf, upAt } from './kind.ts';

const TRIES = 12;
const TRY_AGAIN_MS = 700;

/** Gives the commands one after the other, each until it succeeds or is given up. */
function operate(world: FaultWorld, fault: Fault, commands: readonly (readonly string[])[], tries = TRIES): void {
  const [words, ...rest] = commands;
  if (words === undefined || !world.isRaging()) return;
  if (tries === 0) return operate(world, fault, rest);
  const again = (): void => world.later(TRY_AGAIN_MS, () => operate(world, fault, commands, tries - 1));
  const machine = upAt(world, fault);
  if (machine === undefined) return again();
  world.clients.command(machine, ['KVD.CLUSTER', ...words], (reply) => {
    if (isOk(reply)) operate(world, fault, rest);
    else again();
  });
}

function drawn(random: RandomStream): { place: number; who: number } {
  return { place: random.fraction(), who: random.fraction() };
}

/** The member that it is about. */
function chosen(world: FaultWorld, fault: Fault): string {
  return machineAt(world, { ...fault, parameters: { place: numberOf(fault, 'who') } }).id;
}

function steering(
  name: string,
  weight: number,
  words: (world: FaultWorld, fault: Fault) => readonly string[],
): FaultKind {
  return {
    name,
    weight,
    draw: drawn,
    strike: (world, fault) => {
      operate(world, fault, [words(world, fault), ['COMMIT']]);
      return true;
    },
  };
}

export const RING_CHANGES: readonly FaultKind[] = [
  {
    name: 'join',
    weight: 4,
    draw: drawn,
    strike: (world, fault) => {
      const machine = world.cluster.join();
      if (machine === undefined) return false;
      operate(world, fault, [['JOIN', machine.id], ['COMMIT']]);
      return true;
    },
  },
  {
    name: 'replace',
    weight: 2,
    draw: drawn,
    strike: (world, fault) => {
      const old = chosen(world, fault);
      const machine = world.cluster.join();
      if (machine === undefined) return false;
      operate(world, fault, [['REPLACE', old, machine.id], ['COMMIT']]);
      return true;
    },
  },
  steering('leave', 3, (world, fault) => ['LEAVE', chosen(world, fault)]),
  steering('weigh', 1, (world, fault) => [
    'WEIGHT',
    chosen(world, fault),
    String(1 + Math.floor(numberOf(fault, 'who') * 3)),
  ]),
  steering('pause-change', 0.5, () => ['PAUSE']),
  steering('resume-change', 0.5, () => ['RESUME']),
  steering('abort-change', 1, () => ['ABORT']),
];

/** Moves the home to the next data centre. */
export const MOVE_HOME: FaultKind = {
  name: 'move-home',
  weight: 4,
  draw: drawn,
  strike: (world, fault) => {
    const ring = upAt(world, fault)?.node?.services.ring();
    const names = [...(ring?.datacenters.keys() ?? [])];
    if (names.length < 2) return false;
    operate(world, fault, [['HOME', names[(names.indexOf(ring.home.name) + 1) % names.length]]]);
    return true;
  },
};
