/** The engine section of the suite: the comparison of `npm run bench -- engine`, in the suite's format. */
import type { BenchmarkOptions } from './options.ts';
import { type Section, SectionBuilder } from '../../shared/results.ts';
import { compareEngines, errorsOf } from '../../engine/comparison/compare.ts';
import { SUBJECTS } from '../../engine/comparison/engines.ts';
import { KEY_BYTES, VALUE_BYTES } from '../../shared/entries.ts';
import { DEFAULTS, METRICS, type Settings } from '../../engine/comparison/options.ts';

export async function benchmarkEngine(options: BenchmarkOptions, report: (line: string) => void): Promise<Section> {
  const { entries, runs, isProfiled } = options;
  const metrics = METRICS.filter(({ name }) => name.includes(options.workload));
  const settings: Settings = {
    ...{ sizes: [entries], runs, isProfiled, seconds: DEFAULTS.seconds, fillSeconds: DEFAULTS.fillSeconds },
    workloads: metrics.map(({ name }) => name),
    subjects: SUBJECTS.map(({ name }) => name).filter((name) => metrics.length > 0 && name.includes(options.subject)),
  };
  const comparison = await compareEngines(settings, {
    note: report,
    step: (doing, done, steps) => report(`engine ${done + 1}/${steps}: ${doing}`),
  });
  const about = `${entries} entries, keys of ${KEY_BYTES} bytes, values of ${VALUE_BYTES} bytes, half compressible. npm run bench -- engine --help explains the method.`;
  const section = new SectionBuilder('Engine', about);
  for (const { job, subject, valueBytes, runs: outcomes } of comparison.series) {
    if (!metrics.some((metric) => metric.job === job) || (job === 'load' && valueBytes !== VALUE_BYTES)) continue;
    for (const { perSecond, ...figures } of outcomes) {
      const details = Object.fromEntries(Object.entries(figures).filter(([, value]) => Number.isFinite(value)));
      section.add(job, subject, { operationsPerSecond: perSecond, details });
    }
  }
  for (const reason of [...comparison.skipped, ...errorsOf(comparison)]) section.miss(reason);
  return section.build((subject) => subject === 'kvd');
}
