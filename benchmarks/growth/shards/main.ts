/** `npm run bench -- shards`: what the shards of a consistent database cost, and how evenly they spread. Linux only. */
import { parseArgs } from 'node:util';
import { DEFAULTS, measureScaleOut } from '../machines/scale-out.ts';
import { describeMachine, machineLine } from '../../shared/machine.ts';
import { measureGrowth } from './growth.ts';
import { measureIdle } from './idle.ts';
import { measureRequests } from './requests.ts';
import { measureTransactions } from './transactions.ts';

const HELP = `npm run bench -- shards [flags]
  --only PARTS    of: requests, transactions, idle, growth (default: all); machines runs the benchmark of that name
  --nodes A,B     the cluster sizes for requests and machines (default 3,6,9)
  --rows REGEX    only these rows of transactions
  --rounds N      that count, after a warm-up (default 3)
  --megabytes N   of values, for growth (default 3000)`;

const { values: flags } = parseArgs({
  options: {
    only: { type: 'string', default: 'requests,transactions,idle,growth' },
    nodes: { type: 'string', default: '3,6,9' },
    rows: { type: 'string', default: '' },
    rounds: { type: 'string', default: '3' },
    megabytes: { type: 'string', default: '3000' },
    help: { type: 'boolean', default: false },
  },
});

if (flags.help) console.log(HELP);
else {
  const [parts, rounds] = [flags.only.split(','), Number(flags.rounds)];
  console.log(machineLine(describeMachine()));
  if (parts.includes('requests'))
    for (const nodes of flags.nodes.split(',')) console.log(await measureRequests(Number(nodes), rounds));
  if (parts.includes('machines'))
    console.log(await measureScaleOut({ ...DEFAULTS, sizes: flags.nodes.split(',').map(Number), rounds }));
  if (parts.includes('transactions')) console.log(await measureTransactions(rounds, new RegExp(flags.rows)));
  if (parts.includes('idle')) console.log(await measureIdle(rounds));
  if (parts.includes('growth')) console.log(await measureGrowth(Number(flags.megabytes)));
}
