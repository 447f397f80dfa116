/** `npm run bench -- embedded`: each sample is a new process (subject.mjs), and the subjects take turns. */
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { replaceFigures } from '../../shared/docs.ts';
import { describeMachine, hardwareLine } from '../../shared/machine.ts';
import { rootDirectory } from '../../shared/places.ts';
import { run, serve } from '../../shared/processes.ts';
import { table } from '../../shared/report.ts';

const HELP = `npm run bench -- embedded [flags]
  --rounds N         samples of each subject; the table has their medians (default 7)
  --checkout FOLDER  the built checkout whose startNode is the peer (default: this one)
  --port N           the port of that node and of redis-server (default 8379)
  --json             print JSON instead of a table
  --write            put the table into docs/manual/performance.md`;
const TIMEOUT_MS = 60_000;

type Sample = Readonly<Record<'startMs' | 'mebibytes' | 'writesMs' | 'resetMs', number>>;

const { values: flags } = parseArgs({
  options: {
    rounds: { type: 'string', default: '7' },
    checkout: { type: 'string', default: rootDirectory },
    port: { type: 'string', default: '8379' },
    json: { type: 'boolean', default: false },
    write: { type: 'boolean', default: false },
    help: { type: 'boolean', default: false },
  },
});

async function sample(subject: string): Promise<Sample> {
  const redis =
    subject === 'redis'
      ? serve('redis-server', ['--port', flags.port, '--bind', '127.0.0.1', '--save', ''])
      : undefined;
  try {
    const args = [join(import.meta.dirname, 'subject.mjs'), subject, flags.port, resolve(flags.checkout)];
    return JSON.parse(await run(process.execPath, args, { timeoutMs: TIMEOUT_MS })) as Sample;
  } finally {
    await redis?.stop();
  }
}

async function main(): Promise<void> {
  const samples = { embedded: [] as Sample[], node: [] as Sample[], redis: [] as Sample[] };
  // The first round only fills the page cache.
  for (let round = 0; round <= Number(flags.rounds); round++)
    for (const [subject, all] of Object.entries(samples)) all[Math.max(0, round - 1)] = await sample(subject);
  if (flags.json) return console.log(JSON.stringify(samples));
  const median = (all: readonly Sample[], field: keyof Sample): number =>
    all.map((each) => each[field]).sort((a, b) => a - b)[all.length >> 1] as number;
  const row = (what: string, field: keyof Sample, peer: string, ofPeer: number): string[] => {
    const own = median(samples.embedded, field);
    return [what, own.toFixed(own < 10 ? 1 : 0), peer, ofPeer.toFixed(0), (own / ofPeer).toFixed(2)];
  };
  const text = table(
    ['', '`open()`', 'beside', 'which takes', 'ratio'],
    [
      row('import to first reply, ms', 'startMs', '`startNode`', median(samples.node, 'startMs')),
      row('memory beyond Node.js, MiB', 'mebibytes', '`startNode`', median(samples.node, 'mebibytes')),
      row('`reset()` after 1000 keys, ms', 'resetMs', 'its own start', median(samples.embedded, 'startMs')),
      row('the first 1000 `SET`s, ms', 'writesMs', 'Redis without persistence', median(samples.redis, 'writesMs')),
    ],
  );
  const figures = `${text}\n\nMeasured on ${hardwareLine(describeMachine())}.`;
  console.log(figures);
  if (flags.write) replaceFigures({ page: 'docs/manual/performance.md', benchmark: 'embedded' }, figures);
}

if (flags.help) console.log(HELP);
else await main();
