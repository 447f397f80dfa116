/**
 * Rare places that a node has reached: those that it marks itself (`probe` of its runtime), what it counts, and what the taps see. One
 * that is zero over many seeds is a path that no seed takes.
 */
import type { Machine } from '../world/cluster.ts';

export type Probes = Map<string, number>;

/** Those that are marked: they are in every report, reached or not. */
export const PROBES: readonly string[] = [
  'coordinate-as-fallback',
  'request-found-by-id',
  'request-found-by-receipt',
  'read-from-hints',
  'causal-read-again',
  'stale-forward',
  'datacenter-came',
  'datacenter-went',
  'home-moved',
  'slot-fetched-for-remote-decision',
  'table-ingested',
  'first-use-after-flush',
  'identity-asked-again',
  'tenure-lost',
  'tenure-drop',
  'tenure-failed-read',
  'tenure-new-directory',
  'tenure-peer-knows-more',
  'tenure-missing-locally',
  'transport-overflow',
  'transport-closed-bad-frame',
  'transport-closed-ended',
  'transport-closed-error',
  'transport-closed-refused',
  'transport-closed-replaced',
  'transport-closed-silent',
  'transport-closed-slow-handshake',
  'transport-closed-stopped',
  // Of what is stored, as store-tap.ts sees it.
  'three-siblings',
  'hints-found-at-start',
  // Of the moments that acknowledgements.ts must excuse.
  'disk-lost-before-reply',
  'flush-before-reply',
  // Of engines, see engine-probes.ts.
  'engine-recovery-tail-truncated',
  'engine-recovery-records-discarded',
  'engine-recovery-tail-doubt',
  'engine-job-failed',
  'engine-compaction-after-failure',
  'engine-compaction-around-damage',
  'engine-damage-found',
  'engine-table-moved',
  'engine-tables-excised',
  'engine-answers-held-back',
  'engine-space-low',
];

/** What no seed can reach, and why. Each has tests of its own in packages/. */
export const OUT_OF_REACH: Readonly<Record<string, string>> = {
  'transport-overflow': 'all records of a seed together are less than may wait for one peer',
  transport_dropped_overflow: 'the same',
  transport_held_questions: 'the same: questions are held when megabytes of answers wait',
  transport_bad_messages: 'frames have checksums, and all nodes speak one version of the protocol',
  transport_dropped_misdirected: 'no node confuses its connections for requests and for replies',
  read_corrupt_answers: 'what a replica reads is checked before it is sent, and frames have checksums',
  'tenure-missing-locally': 'whatever makes a node of the simulator forget a write ends its tenure first',
  'engine-space-low': 'simulated disks do not tell how much is free: a full one refuses writes',
};

export function mark(probes: Probes, name: string, count = 1): void {
  probes.set(name, (probes.get(name) ?? 0) + count);
}

/** Adds what a node has counted in the life that ends now, or is about to. */
export function collectCounters(machine: Machine, probes: Probes): void {
  if (!machine.isUp) return;
  const counters = machine.node?.services.stats().counters ?? {};
  for (const [name, count] of Object.entries(counters)) if (!name.endsWith('_pending')) mark(probes, name, count);
}
