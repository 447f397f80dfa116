/**
 * All kinds of faults, and those that a seed draws.
 *
 * To plug in another kind, add a row to one of the lists. What it needs of the network, a disk or a process goes there, off by
 * default; `healMachine` or `heal` (fault-plan.ts) must undo it.
 */
import type { RandomStream } from '../world/random.ts';
import type { Fault, Parameters } from '../schedule.ts';
import type { Settings } from '../swarm.ts';
import { DISK_FAULTS, LOW_SPACE } from './disk-faults.ts';
import type { FaultKind } from './kind.ts';
import { NETWORK_FAULTS } from './network-faults.ts';
import { OTHER_FAULTS } from './other-faults.ts';
import { OUTAGE, PROCESS_FAULTS } from './process-faults.ts';
import { MOVE_HOME, RING_CHANGES } from './ring-changes.ts';

export const FAULT_KINDS: readonly FaultKind[] = [
  ...NETWORK_FAULTS,
  ...PROCESS_FAULTS,
  ...DISK_FAULTS,
  ...OTHER_FAULTS,
];

const KINDS = new Map([...FAULT_KINDS, ...RING_CHANGES, LOW_SPACE, OUTAGE, MOVE_HOME].map((kind) => [kind.name, kind]));

export function faultKind(name: string): FaultKind {
  const kind = KINDS.get(name);
  if (kind === undefined) throw new Error(`no kind of fault is called ${name}`);
  return kind;
}

export function drawFaults(random: RandomStream, settings: Settings): Fault[] {
  const enabled = settings.faults.map(faultKind).filter(({ nodesMin = 1 }) => nodesMin <= settings.nodes);
  const faults: Fault[] = [];
  let disksLeft = settings.disksLostMax;
  let atMs = settings.calmEndMs;
  for (;;) {
    atMs += 50 + random.exponential(settings.meanBetweenFaultsMs);
    const [fromMs, toMs] = settings.lull ?? [0, 0];
    if (atMs >= fromMs && atMs < toMs) atMs = toMs;
    const kinds = enabled.filter(({ costsDisk = false }) => !costsDisk || disksLeft > 0);
    if (atMs >= settings.chaosEndMs || kinds.length === 0) return faults;
    const kind = drawKind(random, kinds);
    if (kind.costsDisk) disksLeft--;
    faults.push({
      id: faults.length,
      atMs: Math.round(atMs),
      kind: kind.name,
      parameters: settings.consistent ? aimed(random, kind.draw(random, settings)) : kind.draw(random, settings),
    });
  }
}

/** A consistent database does nothing without a majority. So most faults are shorter, and many strike its leader. */
function aimed(random: RandomStream, parameters: Parameters): Parameters {
  const scale = random.pick([0.1, 0.3, 0.3, 0.3, 0.3, 1]);
  const times = ['durationMs', 'cutMs', 'ageMs'].filter((name) => name in parameters);
  const shorter = Object.fromEntries(times.map((name) => [name, Math.ceil(Number(parameters[name]) * scale)]));
  return { ...parameters, ...shorter, atLeader: random.chance(0.4) };
}

const RING_CHANGES_MAX = 3;

/** One change in each seed at least, where there are machines that can join. */
export function drawRingChanges(random: RandomStream, settings: Settings, firstId: number): Fault[] {
  const { spares = 0, chaosEndMs } = settings;
  if (spares === 0) return [];
  const count = 1 + random.below(RING_CHANGES_MAX);
  let atMs = random.between(0, chaosEndMs / 3);
  return Array.from({ length: count }, (_, i) => {
    const kind = i === 0 ? faultKind('join') : drawKind(random, RING_CHANGES);
    const change = {
      id: firstId + i,
      atMs: Math.round(atMs),
      kind: kind.name,
      parameters: kind.draw(random, settings),
    };
    atMs += random.between(500, chaosEndMs / 3);
    return change;
  });
}

function drawKind(random: RandomStream, kinds: readonly FaultKind[]): FaultKind {
  let drawn = random.fraction() * kinds.reduce((sum, { weight }) => sum + weight, 0);
  return kinds.find(({ weight }) => (drawn -= weight) < 0) ?? (kinds[0] as FaultKind);
}
