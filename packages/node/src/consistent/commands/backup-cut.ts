/** Waits until this member's replicas have reached a cut (consistent/log/cut.ts), and keeps them there for a checkpoint. */
import { Refused, type RespValue } from '@kvd/redis';
import type { Call } from '../../database/database.ts';
import { whenTrue } from '../../database/poll.ts';
import { replyOfError } from '../../database/reply-errors.ts';
import type { Group } from '../group/group.ts';
import { latestCut } from '../log/cut.ts';

/** How long the first replica may take to reach the cut, and how long the others may take after it. */
const WAIT_MS = { first: 60_000, others: 3000 };
const MISSED = 'TRYAGAIN kvd: not all replicas on this member have reached the cut';

/** Throws Refused. */
export function expectCut(
  call: Call,
  cut: number,
  groups: readonly Group[],
  checkpoint: () => Promise<RespValue>,
): void {
  const logs = groups.flatMap(({ replica }) => replica.member?.log ?? []);
  const partitions = logs.map(({ partition }) => partition);
  if (logs.some(({ expectedCut }) => expectedCut !== undefined))
    throw new Refused('TRYAGAIN kvd: this member expects the cut of another backup');
  if (partitions.some((each) => latestCut(each) === cut))
    throw new Refused('ERR kvd: that cut was made already; choose another number');
  let isOver = false;
  const end = (): void => {
    if (!isOver) for (const log of logs) log.passCut();
    isOver = true;
  };
  // A replica that was reopened, or has installed a snapshot, has gone past the cut.
  const areAtCut = (): boolean =>
    !isOver &&
    logs.every((log, i) => log.isAtCut && log.partition === partitions[i] && groups[i]?.replica.member?.log === log);
  const until = (ms: number, condition: () => boolean): Promise<boolean> =>
    new Promise((resolve) => whenTrue(call, ms, () => isOver || condition(), resolve));
  const take = async (): Promise<RespValue> => {
    await until(WAIT_MS.first, () => logs.some(({ isAtCut }) => isAtCut));
    await until(WAIT_MS.others, areAtCut);
    const reply = areAtCut() && !call.session.isClientGone ? await checkpoint() : undefined;
    if (reply === undefined || !areAtCut()) throw new Refused(MISSED);
    return reply;
  };
  for (const log of logs) log.expectedCut = cut;
  call.session.expectedCut = { reply: take().catch(replyOfError).finally(end), end };
}

export async function checkpointAtCut({ session }: Call): Promise<RespValue> {
  const expectation = session.expectedCut;
  if (expectation === undefined) throw new Refused('ERR kvd: this connection expects no cut; send KVD.BACKUP EXPECT');
  return expectation.reply;
}
