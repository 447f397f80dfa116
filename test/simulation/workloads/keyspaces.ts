/**
 * KVD.KEYSPACE: what holds for the keys of a prefix is set and unset while others write them. Each reply names members that have the
 * change on disk (I25); that all come to one table is checked at the end.
 */

import { InvariantViolation } from '../invariant.ts';
import { examined } from '../observers/examined.ts';
import type { Holdings } from '../observers/holdings.ts';
import { type DrawContext, isOk, type Reply, type Step, textOf, type WorkloadKind } from './kind.ts';

/** Of keys that other work uses (names.ts). */
const PREFIXES = ['k', 'k1', 'c', 'c1', 'e', 'x', 'n', 'm', 'f', 'a'];
const PRESETS = ['quorum', 'fast-read', 'fast-write', 'eventual'];

function drawSettings({ random, settings }: DrawContext): readonly string[] {
  if (random.chance(0.2)) return ['PRESET', random.pick(PRESETS)];
  const n = random.chance(0.3) ? 1 + random.below(settings.n) : settings.n;
  const words = ['N', String(n), 'R', String(1 + random.below(n)), 'W', String(1 + random.below(n))];
  if (random.chance(0.3)) words.push(random.pick(['STRICT', 'SLOPPY']));
  if (random.chance(0.2)) words.push('TIMEOUT', String(200 + random.below(4000)));
  if (random.chance(0.15)) words.push('DURABILITY', random.pick(['memory', 'os', 'sync']));
  return words;
}

function change(step: Step, prefix: string, words: readonly string[]): void {
  const before = [...step.tap.holdings];
  step.call(words, (reply) => {
    if (isOk(reply)) checkHolders(before, step.tap.holdings, prefix, reply);
    step.end(reply);
  });
}

/** One whose disk was taken away meanwhile, or is damaged, is excused. */
function checkHolders(before: readonly Holdings[], now: readonly Holdings[], prefix: string, reply: Reply): void {
  const fields = reply as unknown as { readonly entries: readonly (readonly [unknown, unknown])[] };
  const told = new Map(fields.entries.map(([name, value]) => [String(name), value]));
  const version = Number(told.get('version'));
  for (const name of told.get('holders') as readonly (string | Uint8Array)[]) {
    const node = Number(textOf(name).slice(1));
    const holdings = now[node];
    if (holdings === undefined || holdings !== before[node] || holdings.isCorrupt) continue;
    const line = holdings.table.durable.entries.find(
      (entry) => Buffer.from(entry.prefix).toString('latin1') === prefix,
    );
    examined('I25 acknowledged changes');
    if ((line?.version ?? 0) >= version) continue;
    const message = `version ${version} of ${prefix} was said to be on the disk of n${node}, which has ${line?.version ?? 0}`;
    throw new InvariantViolation('I25 keyspaces', message);
  }
}

export const KEYSPACE_KINDS: readonly WorkloadKind[] = [
  {
    name: 'keyspace-set',
    weight: 2,
    draw: (context) => ({
      prefix: context.random.pick(PREFIXES),
      words: JSON.stringify(drawSettings(context)),
    }),
    run: (step, { prefix, words }) => {
      const settings = JSON.parse(String(words)) as string[];
      change(step, String(prefix), ['KVD.KEYSPACE', 'SET', 'PREFIX', String(prefix), ...settings]);
    },
  },
  {
    name: 'keyspace-unset',
    weight: 1,
    draw: ({ random }) => ({ prefix: random.pick(PREFIXES) }),
    run: (step, { prefix }) => change(step, String(prefix), ['KVD.KEYSPACE', 'UNSET', 'PREFIX', String(prefix)]),
  },
];
