/** A consistent database as one node sees it, for kvctl and the metrics. It is up to half a second old. */
import { nodeOf } from '@kvd/replication/internal';
import type { DatabaseStatus } from '../../database/node-stats.ts';
import type { Announcement } from '../protocol.ts';
import type { Survey } from './survey.ts';

interface Knowledge {
  readonly shard: number | undefined;
  readonly announcement: Announcement | undefined;
  readonly leader: string | undefined;
  readonly outage: Outage | undefined;
  readonly replica: string | undefined;
  readonly setAside: readonly string[];
  readonly standbyLagMs: number | undefined;
}

export function statusOf(database: number, knowledge: Knowledge): DatabaseStatus {
  const { shard, announcement, leader, outage, replica, setAside, standbyLagMs } = knowledge;
  const {
    term = 0,
    index = 0,
    members = [],
    wanted = [],
    keys = 0,
    expiring = 0,
    isSettled = false,
  } = announcement ?? {};
  const replicas = members.map(({ member, isVoter, isResponsive, matchIndex }) => {
    const lag = leader === undefined || matchIndex === 0 ? null : Math.max(0, index - matchIndex);
    return { node: nodeOf(member), isVoter, isResponsive, lag };
  });
  const areWanted = replicas.every(({ node, isVoter }) => isVoter && wanted.includes(node));
  return {
    ...{ database, leader: leader ?? null, term, commitIndex: index, replicas, wanted },
    isSettled: isSettled && areWanted && replicas.length === wanted.length,
    ...{ keys, expiring, problem: outage?.problem ?? null, advice: outage?.advice ?? null, replica: replica ?? null },
    ...(shard !== undefined && { shard }),
    ...(setAside.length > 0 && { setAside }),
    ...(standbyLagMs !== undefined && { standbyLagMs }),
  };
}

export interface Outage {
  /** Clients get it in their errors. */
  readonly problem: string;
  readonly advice: string;
  /** Set if waiting does not help. */
  readonly needsOperator?: true;
}

interface Symptoms extends Pick<Survey, 'silent' | 'loss'> {
  readonly database: number;
  readonly shard: number | undefined;
  readonly self: string;
  /** Undefined without a leader. */
  readonly isServing: boolean | undefined;
  readonly isNew: boolean;
  readonly leftBehindBy: string | undefined;
  /** Why this node's replica has failed. */
  readonly failure: string | undefined;
  readonly fullNodes: readonly string[];
}

/** Why requests fail or time out. */
export function outageOf(symptoms: Symptoms): Outage {
  const { database, shard, self, isServing, isNew, leftBehindBy, silent, loss, failure, fullNodes } = symptoms;
  const name = `${shard === undefined ? '' : `shard ${shard} of `}consistent database ${database}`;
  const recover = `kvctl database recover ${database}`;
  const own = failure === undefined ? '' : `; the replica on ${self} has failed: ${failure}`;
  if (leftBehindBy !== undefined)
    return {
      problem: `${self} does not serve ${name}, because ${leftBehindBy} went on without it after "kvctl cluster force"; connect to ${leftBehindBy}, and start ${self} with an empty directory and --join`,
      advice: `stop ${self}, and keep its old directory if you need the writes that only it holds`,
      needsOperator: true,
    };
  if (fullNodes.length > 0 && loss !== 'all' && loss !== 'most') {
    const { problem } = outageOf({
      ...symptoms,
      fullNodes: [],
      silent: silent.filter((node) => !fullNodes.includes(node)),
    });
    return {
      problem: [problem, ...fullNodes.map((node) => `the disk of ${node} is full`)].join('; '),
      advice: 'free space on those disks or enlarge them, and keep all voters running',
    };
  }
  if (isServing !== undefined)
    return {
      problem: isServing
        ? `a majority of the voters of ${name} has not answered in time`
        : `${name} is being copied to its voters`,
      advice: 'wait, and keep its voters running',
    };
  if (loss === 'all')
    return {
      problem: `${name} has no readable replica left${own}; "${recover} --empty" starts it again without any keys`,
      advice: 'if no disk of a voter can be brought back, run that command, and then restore a backup',
      needsOperator: true,
    };
  if (loss === 'most')
    return {
      problem: `most voters of ${name} have lost their data${own}; "${recover}" continues with the best remaining replica`,
      advice: 'run that command if you accept that the latest writes may be lost, and then raise fencing tokens',
      needsOperator: true,
    };
  const need = isNew
    ? 'starts once all members are up'
    : `needs a majority of its voters, and ${self} reaches no leader`;
  if (silent.length === 0)
    return {
      problem: `${name} ${need}${own}`,
      advice: 'an election takes a few seconds; after that, check the disks of the voters and the network between them',
    };
  return {
    problem: `${name} ${need}; no answer from ${silent.join(', ')}${own}`,
    advice: 'start the members that do not answer; if they are running, check their disks and the network',
  };
}
