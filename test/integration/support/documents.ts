/** The pages of the manual, and the tests that run their command blocks: `console` must print what it shows, `sh` must succeed. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { rootDirectory } from '../../tidy/sources.ts';
import { DevCluster } from './dev-cluster.ts';
import { type Block, blocksOf, isShown, stepsOf } from './document-blocks.ts';
import { DocumentShell, type Ran } from './document-shell.ts';

export interface PageBlock extends Block {
  readonly path: string;
  /** `README.md:36`. */
  readonly name: string;
}

const FOREGROUND = 'it stays in the foreground; the test starts that cluster itself';
const PACKAGES = 'npm run check:packages packs and installs them';
const GIT_URL = 'git+https://example.com/kvd.git';

/** Commands that are not run, by page. */
export const NOT_RUN: readonly { readonly path: string; readonly command: string; readonly why: string }[] = [
  { path: 'README.md', command: 'npm start', why: FOREGROUND },
  { path: 'README.md', command: 'npm test', why: 'it runs tests; this is one of them' },
  { path: 'packages/cli/README.md', command: 'kvd dev --nodes 3 --port 7379 --data ./data', why: FOREGROUND },
  { path: 'docs/manual/running.md', command: `npm install -g ${GIT_URL}`, why: PACKAGES },
  { path: 'docs/manual/running.md', command: `npm install ${GIT_URL}`, why: PACKAGES },
  { path: 'docs/manual/running.md', command: 'npm run pack', why: PACKAGES },
  { path: 'docs/manual/running.md', command: 'npm install -g ./packed/kvd-0.7.0.tgz', why: PACKAGES },
  {
    path: 'docs/manual/running.md',
    command: 'kvd autoscale --join 127.0.0.1:7379 --nodes-min 3 --nodes-max 6 --dry-run',
    why: 'it runs until it is stopped; autoscale.test.ts runs it',
  },
  { path: 'docs/manual/history.md', command: 'kvctl -n 1 changes --follow', why: 'it runs until it is stopped' },
];

/**
 * Commands that show the usual case: a read asks one more owner when another is silent for 20 ms, which happens on a busy
 * machine. They change nothing, and are run again when they print something else.
 */
const AS_A_RULE = /^kvctl explain get /;
const TRIES = 40;

const inFolder = (folder: string) => readdirSync(join(rootDirectory, folder)).map((file) => `${folder}/${file}`);
const paths = [
  'README.md',
  ...inFolder('docs/manual'),
  ...inFolder('docs/manual/reference'),
  ...inFolder('docs/internals'),
  ...inFolder('packages').map((folder) => `${folder}/README.md`),
].filter((path) => path.endsWith('.md') && existsSync(join(rootDirectory, path)));

export const BLOCKS: readonly PageBlock[] = paths.flatMap((path) =>
  blocksOf(readFileSync(join(rootDirectory, path), 'utf8')).map((block) => ({
    ...block,
    path,
    name: `${path}:${block.line}`,
  })),
);

export function blocksOfKind(...kinds: readonly string[]): readonly PageBlock[] {
  return BLOCKS.filter(({ kind }) => kinds.includes(kind));
}

/** The lines of a block without those that are not run. */
function runnable({ path, text }: PageBlock): string {
  const excluded = NOT_RUN.filter((entry) => entry.path === path).map(({ command }) => command);
  const isRun = (line: string) => !excluded.includes(line.replace(/\s+#.*$/, '').trimEnd());
  return text.split('\n').filter(isRun).join('\n');
}

/** Declares a test for each block. They run in order, against one three-node cluster as `kvd dev` starts it. */
export function testBlocks(blocks: readonly PageBlock[]): void {
  let cluster: DevCluster;
  let shell: DocumentShell;

  beforeAll(async () => {
    cluster = await DevCluster.start(3);
    shell = await DocumentShell.open(cluster);
    expect(await shell.run('until kvctl status; do :; done')).toMatchObject({ exitCode: 0 });
  });

  afterAll(async () => {
    shell?.close();
    await cluster?.stop();
  });

  test.each(blocks.filter((block) => runnable(block).trim() !== ''))('$name', async (block) => {
    if (block.kind === 'console') return checkSession(shell, block.text);
    const { exitCode, printed } = await shell.run(runnable(block));
    expect([exitCode, printed]).toEqual([0, expect.any(String)]);
  });
}

async function checkSession(shell: DocumentShell, text: string): Promise<void> {
  const steps = stepsOf(text);
  const results = await shell.session(steps.map(({ command }) => command));
  for (const [index, { command, exitCode, shown }] of steps.entries()) {
    let ran: Ran = results[index] ?? { printed: 'nothing', exitCode: -1 };
    for (let tries = 1; AS_A_RULE.test(command) && tries < TRIES && !isShown(shown, ran.printed); tries++) {
      ran = (await shell.session([command]))[0] ?? ran;
    }
    const printed = isShown(shown, ran.printed) ? shown : ran.printed.split('\n');
    expect({ command, exitCode: ran.exitCode, printed }).toEqual({ command, exitCode, printed: shown });
  }
}
