/**
 * `npm run bench -- ring`: kvd's ring beside other methods of consistent hashing. It prints and draws how evenly each spreads copies
 * over the nodes, as figure 8 of the Dynamo paper does, and how many copies move when a node joins or leaves. Keys and tokens are
 * the same in every run, so that the drawings change only with the code.
 */
import { writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { parseArgs } from 'node:util';
import { rootDirectory } from '../../shared/places.ts';
import { table } from '../../shared/report.ts';
import { drawBalance, drawMoves } from './drawing.ts';
import { LEAST_MOVED, type MethodResult, MOVE_NODES, measureMethods, NODE_COUNTS } from './measure.ts';

const HELP = `npm run bench -- ring [flags]
  --json        print JSON instead of tables
  --out FOLDER  where ring-balance.svg and ring-moved.svg are written (default docs/internals/images)`;

const { values: flags } = parseArgs({
  options: {
    json: { type: 'boolean', default: false },
    out: { type: 'string', default: join(rootDirectory, 'docs/internals/images') },
    help: { type: 'boolean', default: false },
  },
});

async function main(): Promise<void> {
  if (flags.help) return console.log(HELP);
  const methods = measureMethods();
  const drawings = { 'ring-balance.svg': await drawBalance(methods), 'ring-moved.svg': await drawMoves(methods) };
  for (const [name, drawing] of Object.entries(drawings)) {
    const path = join(flags.out, name);
    writeFileSync(path, drawing);
    console.error(`drawn to ${relative(process.cwd(), path)}`);
  }
  const result = { nodeCounts: NODE_COUNTS, moveNodes: MOVE_NODES, leastMoved: LEAST_MOVED, methods };
  console.log(flags.json ? JSON.stringify(result, undefined, 2) : toTables(methods));
}

function toTables(methods: readonly MethodResult[]): string {
  const balances = methods.map(({ method, balance }) => [method, ...balance.map(percent)]);
  const moves = [{ method: 'least for equal loads', moved: LEAST_MOVED }, ...methods].map(({ method, moved }) => [
    method,
    percent(moved.join),
    percent(moved.leave),
  ]);
  return [
    table(['mean load / highest load', ...NODE_COUNTS.map((count) => `${count} nodes`)], balances),
    table(['copies that move', `a node joins ${MOVE_NODES}`, `one of ${MOVE_NODES} leaves`], moves),
  ].join('\n\n');
}

function percent(share: number): string {
  return `${(share * 100).toFixed(1)} %`;
}

await main();
