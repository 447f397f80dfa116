/**
 * KVD.LOAD: the bulk path of `kvctl restore`, `import` and `database copy`. docs/internals/tool-commands.md
 * "KVD.LOAD".
 */
import { failure, integerOf, optionName, Refused, type RespValue, SYNTAX } from '@kvd/redis';
import type { LoadOutcome } from '@kvd/replication/internal';
import { SLOT_COUNT } from '@kvd/ring';
import { type LoadPlan, PAGE_MAX } from '../../../backup/load-format.ts';
import { onlySlotOf } from '../../../cluster/databases/database-layout.ts';
import type { Handler } from '../../../database/database.ts';
import { PUT_SIBLINGS } from '../../replica/commands/record-commands.ts';
import { runOneThere } from '../at-coordinator.ts';
import { entryOf, sizeProblem } from '../key-requests.ts';

const BAD_DEADLINE = 'ERR kvd: a deadline is a Unix time in milliseconds, or 0 for none';

const plan: Handler = ({ services, reply }) => {
  const obstacle = entryOf(services).bulkLoads.obstacleOf(services.database, services.generation());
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
  void entryOf(services).bulkLoads.load(slot, page).then(replyOf).then(reply);
};

/** `SIBLINGS key NX|REPLACE deadline value [deadline value …]` writes all values of a string at once, the oldest first. */
const siblings: Handler = (call) => {
  const { args, reply } = call;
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

export const LOAD_ROUTES: Readonly<Record<string, Handler>> = {
  'kvd.load|plan': plan,
  'kvd.load|keys': keys,
  'kvd.load|siblings': siblings,
};
