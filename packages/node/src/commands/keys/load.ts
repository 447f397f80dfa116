/** KVD.LOAD: the bulk path of `kvctl restore`, `import` and `database copy`. docs/reference/commands.md "KVD.LOAD". */
import { failure, integerOf, Refused, type RespValue } from '@kvd/redis';
import type { LoadOutcome } from '@kvd/replication/internal';
import { SLOT_COUNT } from '@kvd/ring';
import { onlySlotOf } from '../../keyspaces/database-layout.ts';
import { type LoadPlan, PAGE_MAX } from '../../maintenance/bulk-load/load-format.ts';
import type { CommandSpec, Handler } from '../command-spec.ts';
import { FEATURES, requireFeature } from '../compat/features.ts';
import { container, family } from '../spec-builders.ts';

const plan: Handler = ({ services, reply }) => {
  requireFeature(services, FEATURES.bulkLoads);
  const obstacle = services.bulkLoads.obstacleOf(services.database, services.generation());
  if (obstacle !== undefined) throw new Refused(refusal(obstacle));
  const runEnds = services
    .ring()
    .runs()
    .map(({ to }) => to);
  reply(JSON.stringify({ slot: onlySlotOf(services.database, services.generation()), runEnds } satisfies LoadPlan));
};

const keys: Handler = ({ services, args, reply }) => {
  requireFeature(services, FEATURES.bulkLoads);
  const [slot, page] = [integerOf(args[2]), args[3] as Buffer];
  if (slot < 0 || slot >= SLOT_COUNT) throw new Refused('ERR Invalid or out of range slot');
  if (page.length > PAGE_MAX.bytes) throw new Refused(refusal(`a page has at most ${PAGE_MAX.bytes} bytes`));
  void services.bulkLoads.load(slot, page).then(replyOf).then(reply);
};

function replyOf({ status, reason, skipped }: LoadOutcome): RespValue {
  if (status === 'ok') return skipped;
  return failure(
    status === 'refused' ? refusal(reason) : `${status === 'busy' ? 'TRYAGAIN' : 'UNCERTAIN'} kvd: ${reason}`,
  );
}

function refusal(reason: string): string {
  return `ERR kvd: ${reason}; write the keys with ordinary commands`;
}

const admin = family({ flags: ['admin', 'noscript'], categories: ['clusteradmin'], group: 'kvd', outermost: true });

export const LOAD_COMMAND: CommandSpec = container('kvd.load', [
  admin('keys', 4, keys, { alone: true, flags: ['write', 'denyoom', 'admin', 'noscript'] }),
  admin('plan', 2, plan),
]);
