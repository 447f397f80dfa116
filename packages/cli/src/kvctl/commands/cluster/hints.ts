import { formatTable } from '../../../output.ts';
import { type CommandContext, print } from '../../context.ts';
import { hintsOf } from '../../replies.ts';

/** The prefix of a target that is a whole data centre. Any of its nodes may be given those hints. */
const DATACENTER_SIGN = '@';

/** `kvctl hints`: by target, list the hints that this node keeps for absent members. */
export async function runHints(context: CommandContext): Promise<void> {
  const { connection } = context;
  const hints = hintsOf(await connection.kvd.stats());
  const members = hints.length === 0 ? [] : await connection.kvd.members();
  const rows = hints.map(([target, slots]) => {
    const datacenter = target.startsWith(DATACENTER_SIGN) ? target.slice(1) : undefined;
    const takers = members.filter((each) =>
      datacenter === undefined ? each.id === target : each.datacenter === datacenter,
    );
    const isReachable = takers.some(({ reachable }) => reachable);
    return [
      datacenter === undefined ? target : `data centre ${datacenter}`,
      String(slots),
      takers.length === 0 ? 'no member' : isReachable ? 'reachable: on their way' : 'not reachable',
    ];
  });
  const table = formatTable([['TARGET', 'SLOTS WITH HINTS', 'MEMBER'], ...rows]);
  print(context, { hintsPending: Object.fromEntries(hints) }, rows.length === 0 ? ['this node keeps no hints'] : table);
}
