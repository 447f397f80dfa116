/** `npm run bench -- machines`: how much more a cluster serves when it has more machines. */
import { parseArgs } from 'node:util';
import { describeMachine, machineLine } from '../../shared/machine.ts';
import { DEFAULTS, measureScaleOut } from './scale-out.ts';

const HELP = `npm run bench -- machines [flags]
  --nodes A,B     the numbers of machines, at least 3 (default ${DEFAULTS.sizes})
  --systems A,B   of: ${DEFAULTS.systems.join(', ')} (default: all)
  --share N       of a core for each machine; 0 sets no limit (default ${DEFAULTS.share})
  --seconds N     of each measurement (default ${DEFAULTS.seconds})
  --rounds N      of which the median counts (default ${DEFAULTS.rounds})
Valkey Cluster needs valkey-server on the PATH (conda-forge: valkey-server).`;

const { values: flags } = parseArgs({
  options: {
    nodes: { type: 'string', default: `${DEFAULTS.sizes}` },
    systems: { type: 'string', default: `${DEFAULTS.systems}` },
    share: { type: 'string', default: `${DEFAULTS.share}` },
    seconds: { type: 'string', default: `${DEFAULTS.seconds}` },
    rounds: { type: 'string', default: `${DEFAULTS.rounds}` },
    help: { type: 'boolean', default: false },
  },
});

if (flags.help) console.log(HELP);
else {
  console.log(machineLine(describeMachine()));
  const report = await measureScaleOut({
    sizes: flags.nodes.split(',').map(Number),
    systems: flags.systems.split(','),
    share: Number(flags.share),
    seconds: Number(flags.seconds),
    rounds: Number(flags.rounds),
  });
  console.log(report);
}
