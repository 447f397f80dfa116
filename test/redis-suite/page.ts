/** docs/internals/redis-suite.md: the outcome by unit, and the reasons for which tests do not pass. */
import type { Reason } from './reasons.ts';
import type { Judged } from './judge.ts';

const HEAD = `# Redis test suite

Results of the Redis %VERSION% test suite against one kvd node. \`npm run campaign -- redis-suite --suite PATH\` runs the suite from a Redis
checkout and generates this page. \`test/redis-suite/expected.ts\` names the tests that do not pass, and
[Commands](../manual/reference/commands.md#differences-from-redis) lists the differences.

The test files are unmodified. The node runs with \`DURABILITY os\`, and all its databases are
[single-slot](../guide.md#single-slot-databases). The runner ignores encodings and digests, answers \`DEBUG RELOAD\`,
\`DEBUG SET-ACTIVE-EXPIRE\` and the like with \`OK\`, and reconnects and removes the size limit after a failed test.
It sets an LRU policy for the unit that reads access times. It runs only the units in the table, so none on
replication, persistence, ACLs or \`maxmemory\`. It skips a few tests that may wait for ever, pass only by
chance or make later tests fail, and counts them as not passed. The scripting tests that the suite repeats through \`FCALL\` count twice.

With \`--results DIR\` the runner saves each unit's outcomes. After a rerun of some units with \`--only\`, it generates this page from
that directory. With \`--consistent\` the suite runs in a consistent database, where all of these tests pass too.
`;

const KINDS: Readonly<Record<Reason['kind'], string>> = {
  different: 'Different replies',
  missing: 'Unsupported features',
};

export function pageOf(version: string, units: readonly Judged[]): string {
  const count = (judged: Judged, kind: Reason['kind']): number =>
    judged.explained.filter(({ reason }) => reason.kind === kind).length;
  const figures = units.map((judged) => ({
    name: judged.unit.replace('unit/', ''),
    passed: judged.passed,
    different: count(judged, 'different'),
    missing: count(judged, 'missing'),
  }));
  const sum = (column: 'passed' | 'different' | 'missing'): number =>
    figures.reduce((total, each) => total + each[column], 0);
  const rows = [
    ...figures,
    { name: '**all**', passed: sum('passed'), different: sum('different'), missing: sum('missing') },
  ];
  const table = [
    '| unit | passed | different reply | unsupported |',
    '|---|---:|---:|---:|',
    ...rows.map((row) => `| ${row.name} | ${row.passed} | ${row.different} | ${row.missing} |`),
  ];
  const sections = (['different', 'missing'] as const).map((kind) => `## ${KINDS[kind]}\n\n${reasonsOf(units, kind)}`);
  return [HEAD.replace('%VERSION%', version), `${table.join('\n')}\n`, ...sections].join('\n');
}

/** Each reason, with the units in which it applies. */
function reasonsOf(units: readonly Judged[], kind: Reason['kind']): string {
  const byReason = new Map<string, Set<string>>();
  for (const { unit, explained } of units) {
    for (const { reason } of explained) {
      if (reason.kind !== kind) continue;
      byReason.set(reason.why, (byReason.get(reason.why) ?? new Set<string>()).add(unit.replace('unit/', '')));
    }
  }
  return [...byReason].map(([why, names]) => `- ${why} (${[...names].join(', ')})\n`).join('');
}
