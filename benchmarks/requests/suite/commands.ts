/** All tests that redis-benchmark runs unless told otherwise, on kvd and on redis-server: strings, lists, sets, hashes and sorted sets. */
import type { BenchmarkOptions } from './options.ts';
import { withDirectory } from '../../shared/places.ts';
import { run } from '../../shared/processes.ts';
import { rotated, type Section, SectionBuilder } from '../../shared/results.ts';
import { CLIENTS, INSTALL, isOurs, KEYS, parsed, TIMEOUT_MS } from './servers.ts';
import { freePort, isInstalled, SERVER_SUBJECTS, type ServerSubject, whenReady } from '../../shared/server-subjects.ts';

/** The bare Node server knows SET and GET alone. */
const SUBJECTS = SERVER_SUBJECTS.filter(({ name, setUp }) => /^(?:kvd|redis)/.test(name) && setUp === undefined);

export async function benchmarkCommands(options: BenchmarkOptions, report: (line: string) => void): Promise<Section> {
  const about = `redis-benchmark -c ${CLIENTS} -r ${KEYS} with all its default tests, one command at a time, through one port. kvd and redis, always, answer a write after fdatasync; redis, everysec, before.`;
  const section = new SectionBuilder('Commands', about);
  const missing = ['redis-benchmark', 'redis-server'].filter((program) => !isInstalled(program));
  if (missing.length > 0) {
    section.miss(`everything: there is no ${missing.join(', nor ')} on the path (${INSTALL})`);
    return section.build(isOurs);
  }
  const subjects = SUBJECTS.filter(({ name }) => name.includes(options.subject));
  for (let round = 0; round < options.runs; round++) {
    for (const subject of rotated(subjects, round)) {
      await withDirectory((directory) => measure(directory, subject, options, section)).catch((error: Error) =>
        section.miss(`${subject.name}: ${error.message}`),
      );
      report(`commands: ${subject.name}, run ${round + 1} of ${options.runs} done`);
    }
  }
  return section.build(isOurs);
}

async function measure(
  directory: string,
  subject: ServerSubject,
  { requests, isProfiled }: BenchmarkOptions,
  section: SectionBuilder,
): Promise<void> {
  const port = await freePort(subject.ports);
  const service = subject.start({ port, directory, isProfiled });
  try {
    const ports = Array.from({ length: subject.ports }, (_, i) => port + i);
    await whenReady(service, ports);
    const flags = { '-h': '127.0.0.1', '-p': port, '-c': CLIENTS, '-r': KEYS, '-n': requests };
    const args = Object.entries(flags).flatMap(([flag, value]) => [flag, `${value}`]);
    const output = await run('redis-benchmark', [...args, '-e', '--csv'], { timeoutMs: TIMEOUT_MS });
    for (const { test, result } of parsed(output)) section.add(test, subject.name, result);
  } finally {
    await service.stop();
  }
}
