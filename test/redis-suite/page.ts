/** docs/reference/redis-suite.md: the outcome as a table, and each test that does not pass under its reason. */
import type { Reason } from './expected.ts';
import type { Judged } from './judge.ts';

const HEAD = `# The test suite of Redis

Redis has a test suite of its own, which can be run against any server. This page says how one kvd node does in that of
Redis %VERSION%. \`npm run test:redis-suite -- --suite PATH\` runs it and writes this page; PATH is a checkout of Redis, which is no part of kvd.
[commands.md](commands.md#differences-from-redis) lists the differences by command.

- The files of the suite are used as they are. The tests of a unit share one node, which is emptied between them.
- The node answers once a write is with the operating system (\`DURABILITY os\`), so that the suite does not wait for the disk; all else is as by default.
- How a value is encoded in memory is not looked at: the suite's own switches \`--ignore-encoding\` and \`--ignore-digest\` are on.
- Settings of those encodings, \`DEBUG RELOAD\` and \`DEBUG SET-ACTIVE-EXPIRE\` are answered with OK by the runner and do nothing.
- Units about what kvd does not have are not run: scripts and functions, streams, messages, replicas, files of Redis, users, limits of memory.
- Names that a unit gives to several tests count each time, and are listed once.
`;

const KINDS: Readonly<Record<Reason['kind'], string>> = {
  different: 'Answered in another way',
  missing: 'About what kvd does not have',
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
    '| unit | passed | answered in another way | about what kvd does not have |',
    '|---|---:|---:|---:|',
    ...rows.map((row) => `| ${row.name} | ${row.passed} | ${row.different} | ${row.missing} |`),
  ];
  const sections = (['different', 'missing'] as const).map((kind) => `## ${KINDS[kind]}\n\n${testsOf(units, kind)}`);
  return [HEAD.replace('%VERSION%', version), `${table.join('\n')}\n`, ...sections].join('\n');
}

/** By reason, then by unit. */
function testsOf(units: readonly Judged[], kind: Reason['kind']): string {
  const byReason = new Map<string, Map<string, Set<string>>>();
  for (const { unit, explained } of units) {
    for (const { name, reason } of explained) {
      if (reason.kind !== kind) continue;
      const byUnit = byReason.get(reason.why) ?? new Map<string, Set<string>>();
      byReason.set(reason.why, byUnit);
      byUnit.set(unit, (byUnit.get(unit) ?? new Set()).add(name));
    }
  }
  const told = [...byReason].map(([why, byUnit]) => {
    const lines = [...byUnit].map(
      ([unit, names]) => `- ${unit.replace('unit/', '')}: ${[...names].map((name) => `\`${name.trim()}\``).join(', ')}`,
    );
    return `**${why}**\n\n${lines.join('\n')}\n`;
  });
  return told.join('\n');
}
