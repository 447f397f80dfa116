/** What is wrong with a cluster and what to do about it, in sentences: pure, from the answers of one node. */
import { type MemberStats, transferClause } from './member-stats.ts';
import { formatSize } from '../size.ts';
import { formatAddress } from '../address.ts';
import type { MemberStatus, RemoteDatacenter } from './replies.ts';

export interface ClusterView {
  readonly members: readonly MemberStatus[];
  /** Fields of CLUSTER INFO. */
  readonly cluster: Readonly<Record<string, string>>;
  /** Members that the asked node keeps hints for, with the number of slots. */
  readonly hints: readonly (readonly [target: string, slots: number])[];
  /** @default none */
  readonly datacenters?: readonly RemoteDatacenter[];
  /** A change of the members is under way. */
  readonly isChanging?: boolean;
  /** The time against which certificates are judged. */
  readonly nowMs?: number;
}

export interface Problem {
  readonly problem: string;
  readonly advice: string;
}

/** Empty when all is well. */
export function findProblems(view: ClusterView): readonly Problem[] {
  const isServed = view.members.length > 1 && (view.cluster['cluster_state'] ?? 'ok') === 'ok';
  const isAnyWhole = view.members.some(({ health, filling }) => health !== 'UNKNOWN' && filling === undefined);
  const away = (view.datacenters ?? []).filter(({ awayMs }) => awayMs !== undefined);
  const isAway = ({ datacenter }: MemberStatus): boolean => away.some(({ name }) => name === datacenter);
  const ofMembers = withNodesAway(view.members.filter((member) => !isAway(member))).flatMap((member) =>
    memberProblems(member, { isServed, isAnyWhole, isChanging: view.isChanging === true }),
  );
  const ofFounding = isAnyWhole ? [] : foundingProblems(view.members);
  return [
    ...away.map(datacenterProblem),
    ...ofFounding,
    ...ofMembers,
    ...view.members.flatMap(unusableFiles),
    ...certificateProblems(view),
    ...clusterProblems(view),
    ...hintProblems(view),
  ];
}

const CERTIFICATE_WARNING_MS = 30 * 86_400_000;
const RENEW = 'replace its certificate files; it reads them again within seconds, without a restart';

type Certified = Pick<MemberStatus, 'id' | 'certificateExpiresAtMs' | 'certificates'>;

export function unusableFiles({ id, certificates }: Certified): readonly Problem[] {
  if (certificates?.problem === undefined) return [];
  return [
    { problem: `${id} would not start again with its certificate files: ${certificates.problem}`, advice: RENEW },
  ];
}

/** Why new connections between the members fail. Open ones continue, so the cluster looks healthy until a restart. */
export function certificateProblems({
  members,
  nowMs = 0,
}: {
  readonly members: readonly Certified[];
  readonly nowMs?: number;
}): readonly Problem[] {
  return members.flatMap(({ id, certificateExpiresAtMs = Infinity, certificates }) => {
    if (certificateExpiresAtMs <= nowMs)
      return [{ problem: `the certificate of ${id} has expired, so new connections fail`, advice: RENEW }];
    const root = certificates?.root;
    const isTrustedBy = (other: Certified): boolean =>
      other.certificates?.authorities.some((each) => each.id === root && each.expiresAtMs > nowMs) ?? true;
    const refusing = members.filter((other) => root !== undefined && !isTrustedBy(other)).map((other) => other.id);
    if (refusing.length === 0) return [];
    const problem = `the authority of ${id} is not trusted by ${refusing.join(', ')}, so new connections between them fail`;
    return [{ problem, advice: 'add that authority to the --tls-ca-file of every node' }];
  });
}

/** These do not change the exit code, because nothing is wrong yet. */
export function certificateWarnings({ members, nowMs = 0 }: ClusterView): readonly string[] {
  const isNear = (atMs: number): boolean => atMs - nowMs < CERTIFICATE_WARNING_MS;
  const when = (atMs: number): string => (atMs > nowMs ? `expires in ${roughly(atMs - nowMs)}` : 'has expired');
  return members.flatMap(({ id, certificateExpiresAtMs: ownMs = Infinity, certificates }) => [
    ...(ownMs > nowMs && isNear(ownMs) ? [`the certificate of ${id} ${when(ownMs)}: ${RENEW}`] : []),
    ...(certificates?.authorities ?? [])
      .filter(({ expiresAtMs }) => isNear(expiresAtMs))
      .map(
        ({ subject, expiresAtMs }) =>
          `the authority ${subject} in the --tls-ca-file of ${id} ${when(expiresAtMs)}: renew or remove it`,
      ),
  ]);
}

/** One late reply makes a member slow for three seconds. That is not worth an operator's attention. */
const SLOW_WARNING_MS = 4000;

/** A member that warms up has asked to be avoided. */
export function isLastinglySlow({ slowMs = 0, health }: MemberStatus): boolean {
  return slowMs >= SLOW_WARNING_MS && health !== 'WARMING';
}

/** Undefined unless the member warms up. */
export function warmUpLine({ id, warmUpSecondsLeft }: MemberStatus): string | undefined {
  return warmUpSecondsLeft === undefined ? undefined : `${id} is warming up, about ${warmUpSecondsLeft} s left`;
}

/** These do not change the exit code, because a slow member still stores every write. */
export function slowWarnings({ members }: ClusterView): readonly string[] {
  return members
    .filter(isLastinglySlow)
    .map(
      ({ id, host, slowMs = 0 }) =>
        `${id} has been slow for ${roughly(slowMs)}, so requests avoid it: check the disk, CPU and network of ${host}`,
    );
}

/** A node whose cores are all away is one problem. Its first core stands for it. */
function withNodesAway(members: readonly MemberStatus[]): readonly MemberStatus[] {
  const isAway = ({ state, reachable, isLost }: MemberStatus): boolean =>
    !isLost && (state !== 'alive' || reachable === false);
  return [...Map.groupBy(members, ({ host, port }) => formatAddress(host, port)).values()].flatMap((cores) => {
    const [first] = cores;
    if (first === undefined || cores.length === 1 || !cores.every(isAway)) return cores;
    return [{ ...first, id: `${first.id} (all ${cores.length} cores)` }];
  });
}

function datacenterProblem({ name, awayMs = 0 }: RemoteDatacenter): Problem {
  const problem = `no node of the data centre ${name} has been reached from here for ${roughly(awayMs)}`;
  const advice = `check the network between the two, and whether its nodes are running. Local requests still work, except for decisions outside the home, and writes are queued here until the data centre ${name} is back`;
  return { problem, advice };
}

/** A restart does not help: a node that is refused would be refused again. */
function refusalOf({ id, refusal = '' }: MemberStatus): Problem {
  return { problem: `the handshake with ${id} was rejected: ${refusal}`, advice: refusalAdvice(refusal) };
}

function refusalAdvice(refusal: string): string {
  if (refusal.includes('peer protocol'))
    return 'run the same kvd release on every node: stop the nodes of the older release and start them with the newer one, on the same data directories';
  if (refusal.includes('cluster force'))
    return 'stop the one that was left behind: the writes of its clients reach no other node';
  return 'the members of one cluster are started with the same --initial-members and the same --peer-secret; compare theirs';
}

/** The largest allowed offset of a node's clock; see node `peers/agreed-clock.ts`. */
const CLOCK_APART_MS = 60_000;

function clockProblem({ id, host, clockAheadMs = 0 }: MemberStatus): Problem[] {
  if (Math.abs(clockAheadMs) <= CLOCK_APART_MS) return [];
  const problem = `the clock of ${id} is ${roughly(Math.abs(clockAheadMs))} ${clockAheadMs > 0 ? 'ahead of' : 'behind'} the cluster time`;
  const advice = `correct it on ${host} ("timedatectl" says whether it is kept by NTP, "chronyc makestep" sets it at once); until then ${id} uses the time of the others`;
  return [{ problem, advice }];
}

/** As people say it: 86 400 000 → `24 hours`. */
export function roughly(milliseconds: number): string {
  const seconds = Math.round(milliseconds / 1000);
  if (milliseconds < 60_000) return `${seconds} second${seconds === 1 ? '' : 's'}`;
  const minutes = milliseconds / 60_000;
  const [amount, unit] =
    minutes < 120 ? [minutes, 'minute'] : minutes < 2880 ? [minutes / 60, 'hour'] : [minutes / 1440, 'day'];
  const rounded = Math.round(amount);
  return `${rounded} ${unit}${rounded === 1 ? '' : 's'}`;
}

interface Others {
  /** True if enough members are present to do the work of an absent one. */
  readonly isServed: boolean;
  /** True if at least one member has all its data. */
  readonly isAnyWhole: boolean;
  readonly isChanging: boolean;
}

function memberProblems(member: MemberStatus, { isServed, isAnyWhole, isChanging }: Others): Problem[] {
  const { id, host, port, state, isLost, suspectedBy, health, filling, damagedSlots, reachable, refusal } = member;
  if (refusal !== undefined) return [refusalOf(member)];
  const problems = clockProblem(member);
  const look = `kvctl -h ${host} -p ${port} status`;
  if (isLost) {
    problems.push(lossProblem(id, isChanging));
    if (state !== 'alive' || reachable === false) return problems;
  }
  if (member.isRunningApart) {
    const advice = `check the network and firewalls between the nodes, including the peer port of ${host}; a restart will not help. "${look}" shows its side. Writes to one key on both sides become siblings`;
    return [...problems, { problem: `${id} is running, but cannot be reached from here: suspect the network`, advice }];
  }
  if (state !== 'alive') {
    const by = suspectedBy.length === 0 ? '' : ` (not heard by ${suspectedBy.join(', ')})`;
    const advice = `if ${id} is still running, check the network to it. If it has stopped, start ${id} again at ${formatAddress(host, port)}, unless it is starting already (its log and /readyz say so) or a supervisor does it ("npm start" is one, for the nodes that it has started)${isServed ? '; until then others stand in for it' : ''}`;
    problems.push({ problem: `${id} is ${state}${by}`, advice });
  } else if (reachable === false) {
    const soon =
      'wait: if it has just stopped, the others find out in some seconds, and it is shown as suspect, then dead';
    const advice = `${soon}.${isServed ? ' Others stand in for it.' : ''} If this persists, check the network to ${formatAddress(host, port)}, and with TLS the logs; "${look}" asks it`;
    problems.push({ problem: `${id} cannot be reached from here, and has not been declared dead yet`, advice });
  }
  if (health === 'OK') return problems;
  if (filling !== undefined) return [...problems, isAnyWhole ? fillProblem(member, filling) : firstStartProblem(id)];
  if (damagedSlots !== undefined) return [...problems, damageProblem(id, damagedSlots)];
  if (health === 'COMPARING') {
    const problem = `${id} was killed or had a full disk, and is comparing its data with the others; do not stop another node`;
    return [...problems, { problem, advice: 'wait: it takes up to a minute once all its peers can be reached' }];
  }
  if (health === 'WARMING') {
    const advice = 'wait: it has started in a busy cluster, and would be slow for its first clients';
    return [...problems, { problem: `${warmUpLine(member)}; do not stop another node`, advice }];
  }
  if (health === 'MENDED') {
    const advice =
      'its data is safe. Check its disk with "smartctl -a"; the data-damaged lines in its log have the details';
    return [
      ...problems,
      { problem: `${id} recently had corrupt data, which was repaired from the other replicas`, advice },
    ];
  }
  if (health === 'UNPROTECTED') {
    const problem = `${id} serves no clients, because another member requires a password, TLS or client certificates, and it does not`;
    return [...problems, { problem, advice: 'start all members with the same settings for these' }];
  }
  if (health === 'UNKNOWN') {
    // A member that is already reported as away need not also be reported as silent.
    if (problems.length > 0) return problems;
    const advice = `ask again: this takes some seconds after a start. If this persists, "${look}" asks it`;
    return [{ problem: `${id} has not reported its health yet; do not stop another node`, advice }];
  }
  const advice =
    health === 'READ_ONLY'
      ? roomAdvice(isServed)
      : 'its log says why, in lines with ERROR: first check for a full or failing disk';
  const problem = health === 'READ_ONLY' ? `the disk of ${id} is full, or nearly` : `${id} says: ${health}`;
  return [...problems, { problem, advice }];
}

function lossProblem(id: string, isChanging: boolean): Problem {
  const what = `${id} was declared lost, and`;
  if (isChanging) {
    const problem = `${what} its data is being rebuilt from the other replicas`;
    return { problem, advice: 'wait; "kvctl cluster watch" shows the progress' };
  }
  const advice = `start a new node with --join, then "kvctl cluster replace ${id} NODE" and "kvctl cluster commit"`;
  return { problem: `${what} no other node has taken its place`, advice };
}

/** A node refuses a write that would reach into its reserve, so large writes fail while its health is still OK. */
const LARGE_WRITES_IN_RESERVES = 0.5;

/** A consistent database keeps two reserves free; see node `consistent/log/disk-space.ts`. */
export function spaceProblems(
  { id, health }: MemberStatus,
  stats: Pick<MemberStats, 'diskFreeBytes' | 'engine' | 'consistent'> | undefined,
): readonly Problem[] {
  if (stats?.diskFreeBytes === undefined || health === 'READ_ONLY') return [];
  const reserves = stats.consistent?.some(({ replica }) => replica !== null) ? 2 : 1;
  const neededBytes = Math.ceil((reserves + LARGE_WRITES_IN_RESERVES) * (stats.engine['spaceReserveBytes'] ?? 0));
  if (stats.diskFreeBytes >= neededBytes) return [];
  const problem = `the disk of ${id} is nearly full, so it refuses writes or soon will: ${formatSize(stats.diskFreeBytes)} are free`;
  return [
    {
      problem,
      advice: `delete keys or other files, or enlarge the disk, until more than ${formatSize(neededBytes)} are free`,
    },
  ];
}

function roomAdvice(isServed: boolean): string {
  const deletes = 'keys can be deleted until the disk is completely full';
  return `free some space on its disk: ${deletes}. Until then it takes no other writes${isServed ? ', and others stand in for it' : ''}`;
}

function damageProblem(id: string, slots: string): Problem {
  const problem = `${id} has corrupt data that no other node has: some keys of slots ${slots} cannot be read`;
  const save = '"kvd db repair DIR --salvage --in-place" saves what can be read';
  return {
    problem,
    advice: `stop ${id} and replace its data directory with a backup; without one, ${save}. "kvctl locate KEY" shows whether a key is in these slots`,
  };
}

/** Empty nodes cannot tell a new cluster from an old one whose data is on the members that are away. */
function foundingProblems(members: readonly MemberStatus[]): Problem[] {
  const absent = members.filter(({ reachable, isLost }) => reachable === false && !isLost).map(({ id }) => id);
  if (absent.length === 0 || !members.some(({ filling }) => filling !== undefined)) return [];
  const problem = `no member that answers has data; this may be an old cluster whose data is on ${absent.join(', ')}`;
  const stopped = members
    .filter(({ id, isRunningApart }) => absent.includes(id) && !isRunningApart)
    .map(({ id }) => id);
  const advice = `${stopped.length === 0 ? 'repair the network' : `start ${stopped.join(', ')}`}. A node with an empty or copied directory serves only once a member with data, or every member, has answered`;
  return [{ problem, advice }];
}

/** The problem when no member that was heard is whole. That is normal in a new cluster, and rare later. */
function firstStartProblem(id: string): Problem {
  const problem = `${id} is comparing its data with the others, as after the first start of a cluster; do not stop another node`;
  return { problem, advice: 'wait: it takes seconds once all members are started' };
}

function fillProblem(
  { id, damagedSlots, transfer }: MemberStatus,
  { percent, secondsLeft }: NonNullable<MemberStatus['filling']>,
): Problem {
  const time = secondsLeft === undefined ? '' : `, about ${secondsLeft} s`;
  const why = damagedSlots === undefined ? '' : ` because data in slots ${damagedSlots} was corrupt`;
  const problem = `${id} is being rebuilt${why}, ${percent} %${transferClause(transfer)}${time}; do not stop another node`;
  return {
    problem,
    advice: 'wait: it is fetching the missing data from the others, and serves reads again when it has finished',
  };
}

function clusterProblems({ cluster, members }: ClusterView): Problem[] {
  const away = members.filter(({ reachable, isLost }) => reachable === false && !isLost);
  const isPartition = away.length > 0 && away.every(({ isRunningApart }) => isRunningApart);
  const todo = isPartition ? 'repair the network' : 'check the network, and start the nodes that have stopped';
  const state = cluster['cluster_state'];
  if (state !== undefined && state !== 'ok') {
    const advice = `too few nodes are reachable for R and W: ${todo}; until then KVD.WITH R 1 reads what is there`;
    return [{ problem: `the cluster's state is ${state}`, advice }];
  }
  const lost = Number(cluster['cluster_slots_fail'] ?? 0);
  if (!(lost > 0)) return [];
  const advice = `${todo}; "kvctl ring --runs" names the owners`;
  return [{ problem: `no owner of ${lost} slots can be reached from here`, advice }];
}

function hintProblems({ hints }: ClusterView): Problem[] {
  if (hints.length === 0) return [];
  const nameOf = (target: string): string => (target.startsWith('@') ? `the data centre ${target.slice(1)}` : target);
  const targets = hints.map(([target, slots]) => `${nameOf(target)} (${slots} ${slots === 1 ? 'slot' : 'slots'})`);
  const problem = `writes for nodes that cannot take them wait here as hints: for ${targets.join(', ')}`;
  return [
    {
      problem,
      advice: 'nothing: they are handed over once their owner is back and has disk space; "kvctl hints" lists them',
    },
  ];
}
