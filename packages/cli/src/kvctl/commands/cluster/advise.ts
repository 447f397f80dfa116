/** `kvctl cluster advise`: whether the load asks for more nodes, or for fewer. */
import { EXIT_CODES } from '../../../exit-codes.ts';
import { formatTable } from '../../../output.ts';
import { type Advice, advise, DEFAULT_LIMITS, memberToLeave } from '../../../scaling/advice.ts';
import { type Capacity, capacityOf } from '../../../scaling/capacity.ts';
import { cpuLoad, type MemberLoad, measureLoad } from '../../../scaling/load.ts';
import type { ConnectionTarget } from '../../connection.ts';
import { type CommandContext, print } from '../../context.ts';
import type { ClusterState } from './cluster-state.ts';

const CHANGING = 'but a change is under way, and it must end first; kvctl cluster status shows it';

const MEASURED_MS = 5000;

export async function runAdvise(
  context: CommandContext,
  access: ConnectionTarget,
  { members, replicas, change }: ClusterState,
): Promise<number> {
  const { terminal, json } = context;
  if (!json) terminal.err(`measuring for ${MEASURED_MS / 1000} s`);
  const loads = await measureLoad(members, access, MEASURED_MS);
  const limits = { ...DEFAULT_LIMITS, nodesMin: replicas, nodesMax: Number.POSITIVE_INFINITY, p99Ms: undefined };
  const advice = advise(loads, limits);
  const leaver = advice.action === 'leave' ? memberToLeave(loads) : undefined;
  const capacity = capacityOf(loads);
  const value = { ...advice, ...(leaver !== undefined && { leaver }), capacity, members: loads };
  const isChanging = change !== undefined && change.state !== 'staged';
  const words = [spareLine(capacity), ...inWords(advice, leaver), ...(isChanging ? [CHANGING] : [])];
  print(context, value, [...formatTable(rowsOf(loads)), ...words]);
  return EXIT_CODES.ok;
}

function rowsOf(loads: readonly MemberLoad[]): readonly (readonly string[])[] {
  const gibibytes = (bytes: number): string => `${(bytes / 1024 ** 3).toFixed(1)} GiB`;
  const rows = loads.map((load) => [
    load.id,
    load.cores.toFixed(2),
    load.requestsPerSecond.toFixed(0),
    load.p99Ms === undefined ? '-' : `${load.p99Ms} ms`,
    gibibytes(load.dataBytes),
    gibibytes(load.freeBytes),
    `${(100 * cpuLoad(load)).toFixed(0)} %`,
    load.cpuLimitCores?.toFixed(2) ?? '-',
  ]);
  return [['MEMBER', 'BUSY CORES', 'REQUESTS/S', '99 % WITHIN', 'DATA', 'DISK FREE', 'CPU', 'CPU LIMIT'], ...rows];
}

function spareLine({ spareRequestsPerSecond: spare }: Capacity): string {
  if (spare === undefined) return 'the cluster is almost idle; run this under load to see how much more it could serve';
  if (spare === 0) return 'the cluster serves as many requests as it can';
  return `the cluster could serve about ${spare.toLocaleString('en-US')} more requests a second of this kind`;
}

function inWords({ action, nodes, reasons }: Advice, leaver: string | undefined): readonly string[] {
  const why = reasons.map((reason) => `  ${reason}`);
  if (action === 'none') return ['no change is needed: the number of nodes fits the load', ...why];
  if (action === 'leave') return [`${leaver} could leave`, ...why, `  next: kvctl cluster leave ${leaver}`];
  const what = nodes === 1 ? 'one more node is needed' : `${nodes} more nodes are needed`;
  return [what, ...why, '  next: start it with kvd start --join HOST:PORT, then kvctl cluster join NODE'];
}
