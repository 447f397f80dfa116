/** KVD.LOAD: the bulk path of `kvctl restore`, `import` and `database copy`. docs/reference/commands.md "KVD.LOAD". */
import { failure, integerOf, optionName, Refused, type RespValue, SYNTAX } from '@kvd/redis';
import type { LoadOutcome } from '@kvd/replication/internal';
import { SLOT_COUNT } from '@kvd/ring';
import { onlySlotOf } from '../../../cluster/keyspaces/database-layout.ts';
import { container, family } from '../../../commands/spec-builders.ts';
import type { CommandSpec, Handler } from '../../../database/command-spec.ts';
import { PUT_SIBLINGS } from '../../../database/executor/internal-commands.ts';
import { type LoadPlan, PAGE_MAX } from '../../maintenance/bulk-load/load-format.ts';
import { runOneThere } from '../at-coordinator.ts';
import { sizeProblem } from '../key-requests.ts';

const BAD_DEADLINE = 'ERR kvd: a deadline is a Unix time in milliseconds, or 0 for none';

const plan: Handler = ({ services, reply }) => {
  const obstacle = services.bulkLoads.obstacleOf(services.database, services.generation());
  if (obstacle !== undefined) throw new Refused(refusal(obstacle));
  const runEnds = services
    .ring()
    .runs()
    .map(({ to }) => to);
  reply(JSON.stringify({ slot: onlySlotOf(services.database, services.generation()), runEnds } satisfies LoadPlan));
};

const keys: Handler = ({ services, args, reply }) => {
  const [slot, page] = [integerOf(args[2]), args[3] as Buffer];
  if (slot < 0 || slot >= SLOT_COUNT) throw new Refused('ERR Invalid or out of range slot');
  if (page.length > PAGE_MAX.bytes) throw new Refused(refusal(`a page has at most ${PAGE_MAX.bytes} bytes`));
  void services.bulkLoads.load(slot, page).then(replyOf).then(reply);
};

/** `SIBLINGS key NX|REPLACE deadline value [deadline value …]` writes all values of a string at once, the oldest first. */
const siblings: Handler = (call) => {
  const { services, args, reply } = call;
  if (args.length % 2 !== 0 || !['NX', 'REPLACE'].includes(optionName(args[3]))) throw new Refused(SYNTAX);
  const key = args[2] as Buffer;
  for (let i = 4; i < args.length; i += 2) {
    const deadlineMs = integerOf(args[i]);
    if (deadlineMs < 0 || deadlineMs >= Number.MAX_SAFE_INTEGER) throw new Refused(BAD_DEADLINE);
    const problem = sizeProblem(call, key, args[i + 1] as Buffer);
    if (problem !== undefined) return reply(problem);
  }
  runOneThere(call, { commands: [[PUT_SIBLINGS, ...args.slice(2)]], keys: [key], isReadOnly: false }, reply);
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
const write = family({
  flags: ['write', 'denyoom', 'noscript'],
  categories: ['string'],
  group: 'kvd',
  outermost: true,
});

export const LOAD_COMMAND: CommandSpec = container('kvd.load', [
  admin('keys', 4, keys, { alone: true, flags: ['write', 'denyoom', 'admin', 'noscript'] }),
  admin('plan', 2, plan),
  write('siblings', -6, siblings, { firstKey: 2, lastKey: 2, keyFlags: ['OW', 'update'] }),
]);
