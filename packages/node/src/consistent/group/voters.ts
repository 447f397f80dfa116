/** Decides which membership changes lead to the wanted voters of a database. */
import { type MemberId, type Membership, type MembershipChange, nodeOf } from '@kvd/replication/internal';
import type { Ring } from '@kvd/ring';
import type { Report } from '../protocol.ts';
import { isGone } from './wanted-voters.ts';

export interface GroupView {
  readonly leader: MemberId;
  readonly membership: Membership;
  readonly ring: Ring;
  readonly wanted: readonly string[];
  /** By node. */
  readonly reports: ReadonlyMap<string, Report>;
}

/** The useful changes, most urgent first. A healthy voter leaves only when all wanted nodes vote. */
export function usefulChanges({ leader, membership, ring, wanted, reports }: GroupView): readonly MembershipChange[] {
  const { voters, learners } = membership;
  const isCorrupted = (node: string): boolean => reports.get(node)?.condition === 'corrupted';
  const isOversized = (node: string): boolean => reports.get(node)?.condition === 'oversized';
  const healthy = voters.filter((voter) => reports.get(nodeOf(voter))?.condition === 'ok');
  const isWanted = (member: MemberId): boolean => wanted.includes(nodeOf(member));
  const isBroken = (member: MemberId): boolean => {
    const [node, report] = [nodeOf(member), reports.get(nodeOf(member))];
    if (isGone(ring, node)) return true;
    // A corrupted leader could not refill the replica.
    if (isCorrupted(node)) return !isCorrupted(nodeOf(leader));
    if (isOversized(node)) return 2 * healthy.length > voters.length;
    return report !== undefined && report.member !== member;
  };
  const newcomers = wanted
    .flatMap((node) => (isCorrupted(node) || isOversized(node) ? [] : (reports.get(node)?.member ?? [])))
    .filter((member) => !voters.includes(member) && !learners.includes(member));
  const isComplete = wanted.every((node) => voters.some((voter) => nodeOf(voter) === node && !isBroken(voter)));
  const isSurplus = (voter: MemberId): boolean => isComplete && wanted.length > 0 && !isWanted(voter);
  const changes = (type: MembershipChange['type'], members: readonly MemberId[]): MembershipChange[] =>
    members.map((member) => ({ type, member }));
  const leaving = [
    ...learners.filter((learner) => isBroken(learner) || !isWanted(learner)),
    ...voters.filter((voter) => voter !== leader && (isBroken(voter) || isSurplus(voter))),
  ];
  return [...changes('remove', leaving), ...changes('add-learner', newcomers), ...changes('promote', learners)];
}
