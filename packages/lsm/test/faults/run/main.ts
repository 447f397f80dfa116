/**
 * npm run campaign -- crash|faults|corrupt|metamorphic|kill [flags]
 *
 * Explores seed after seed and tells what was explored. Exit code 1 when anything was violated, or when a whole run at CI size
 * explored less than it must.
 */
import { writeFileSync } from 'node:fs';
import { addCounts, type Campaign, type Counts, type UnitResult } from './campaign.ts';
import { CAMPAIGNS } from './campaigns.ts';
import { type Flags, HELP, readFlags } from './flags.ts';
import { explorePool, type Unit } from './pool.ts';
import { Progress, shortfalls, tableText, violationText } from './report.ts';

/** Of violations; the file of --json has all. */
const SHOWN_MAX = 20;

const [name = '', ...args] = process.argv.slice(2);
const campaign = CAMPAIGNS[name];
if (campaign === undefined) refuse(`no campaign is called '${name}'; there are ${Object.keys(CAMPAIGNS).join(', ')}`);
if (args.includes('--help') || args.includes('-h')) {
  console.log(`npm run campaign -- ${name} [flags]\n${campaign.title}\n${HELP}`);
  process.exit(0);
}
process.exitCode = await run(campaign, flagsOf());

async function run(campaign: Campaign, flags: Flags): Promise<number> {
  const startedMs = performance.now();
  const endMs = flags.minutes === undefined ? Number.POSITIVE_INFINITY : startedMs + flags.minutes * 60_000;
  const { first, count } = rangeOf(campaign, flags);
  const counts: Counts = {};
  const violations: { seed: number; violation: string }[] = [];
  const skipped = new Set<string>();
  const progress = new Progress(process.stdout);
  let seed = first;
  let done = 0;
  let isInterrupted = false;
  process.once('SIGINT', () => {
    isInterrupted = true;
  });
  const next = (): Unit | undefined => {
    const isOver = seed >= first + count || performance.now() >= endMs || isInterrupted;
    if (isOver || (flags.stopAtFailure && violations.length > 0)) return undefined;
    return { campaign: name, seed: seed++, deep: flags.long };
  };
  const onResult = (unit: Unit, result: UnitResult): void => {
    done++;
    addCounts(counts, result.counts);
    if (result.skipped !== undefined) skipped.add(result.skipped);
    progress.clear();
    for (const violation of result.violations) {
      violations.push({ seed: unit.seed, violation });
      if (violations.length <= SHOWN_MAX) console.log(violationText(campaign, violation, unit.seed, flags.long));
    }
    const part = Number.isFinite(count) ? done / count : (performance.now() - startedMs) / (endMs - startedMs);
    progress.show(part, progressText(done, counts, violations.length));
  };
  await explorePool({ workers: Math.min(flags.workers, count), next, onResult });
  progress.clear();
  const realMs = performance.now() - startedMs;
  const { workers, long: deep } = flags;
  const common = { campaign: name, firstSeed: first, lastSeed: seed - 1, deep, workers };
  const facts = { ...common, realMs, node: process.version };
  console.log(tableText(campaign, counts, facts));
  for (const why of skipped) console.log(`  skipped: ${why}`);
  if (isInterrupted) console.log('  interrupted: this is what was explored until then');
  const isWhole =
    !isInterrupted && flags.seed === undefined && flags.seeds === undefined && flags.minutes === undefined;
  const missing = isWhole && violations.length === 0 ? shortfalls(campaign, counts) : [];
  for (const line of missing) console.log(`TOO LITTLE ${line}`);
  console.log(violations.length === 0 ? '0 violations' : `${violations.length} VIOLATIONS`);
  if (flags.json !== undefined)
    writeFileSync(flags.json, `${JSON.stringify({ ...facts, counts, skipped: [...skipped], violations }, null, 2)}\n`);
  return violations.length + missing.length === 0 ? 0 : 1;
}

function rangeOf(campaign: Campaign, flags: Flags): { first: number; count: number } {
  if (flags.seed !== undefined) return { first: flags.seed, count: 1 };
  if (flags.seeds !== undefined) return { first: flags.first, count: flags.seeds };
  if (flags.minutes !== undefined) return { first: flags.first, count: Number.POSITIVE_INFINITY };
  return { first: flags.first, count: flags.long ? campaign.seeds.long : campaign.seeds.ci };
}

function progressText(done: number, counts: Counts, violations: number): string {
  const numbers = Object.entries(counts).flatMap(([key, value]) =>
    typeof value === 'number' ? [`${value} ${key}`] : [],
  );
  return `${done} seeds, ${numbers.join(', ')}${violations === 0 ? '' : `, ${violations} VIOLATED`}`;
}

function flagsOf(): Flags {
  try {
    return readFlags(args);
  } catch (error) {
    return refuse((error as Error).message);
  }
}

function refuse(problem: string): never {
  console.error(problem);
  process.exit(2);
}
