/**
 * `kvctl cluster …`: members join, leave and are replaced while the cluster serves. A command can be sent to any
 * member, and can be repeated.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { formatAddress } from '../../../address.ts';
import { Argument } from '../../../command-line.ts';
import { CliError } from '../../../errors.ts';
import { EXIT_CODES } from '../../../exit-codes.ts';
import { formatSparseTable, formatTable } from '../../../output.ts';
import { suggestOrList } from '../../../suggest.ts';
import type { ConnectionTarget } from '../../connection.ts';
import { forcedVotersLines, plannedVotersLines, type VoterChange } from '../../consistent.ts';
import { type CommandContext, type KvctlBuilder, print, targetOf } from '../../context.ts';
import { membersOf } from '../../member-connections.ts';
import { givingWayClause, type MemberStats, quickStats, totalTransfer, transferClause } from '../../member-stats.ts';
import { roughly, warmUpLine } from '../../problems.ts';
import { parseJson } from '../../replies.ts';
import { runAdvise } from './advise.ts';
import {
  type ClusterState,
  clusterStateOf,
  homeLines,
  type MemberOfRing,
  movingShardsLine,
  STANDINGS,
} from './cluster-state.ts';
import { percentOfSlots, SLOTS } from './ring.ts';
import { runSafeToStop } from './safe-to-stop.ts';

const LOOK_EVERY_MS = 500;
/**
 * The polling interval while transfers slow down for clients. It is longer than usual, because each poll takes some
 * milliseconds from every member's work for clients.
 */
const BUSY_LOOK_EVERY_MS = 2000;
const BAR_WIDTH = 30;
/** The rate at which a node fetches data while it serves requests, measured on a small machine (decision 0019). */
const MIB_PER_SECOND = 10;
const MIB = 1024 * 1024;
/** The time that a membership change may take even if no data moves, because the ring is replaced several times. */
const STEPS_MS = 60_000;

/** For each action: the minimum and maximum number of arguments, and a description of the arguments. */
const ACTIONS = {
  status: [0, 0, ''],
  join: [1, 64, 'the names of nodes that ask to join'],
  leave: [1, 64, 'the names of the members that are to leave'],
  datacenter: [1, 1, 'the name of the data centre that all members are in'],
  home: [1, 1, 'the data centre that is to make the decisions'],
  replace: [2, 2, 'a member, and the node that takes its place'],
  weight: [2, 2, 'a member, and its share of the data relative to the others'],
  zone: [2, 2, 'a member, and its zone'],
  advise: [0, 0, ''],
  'safe-to-stop': [1, 1, 'the member that is to be stopped'],
  plan: [0, 0, ''],
  commit: [0, 0, ''],
  watch: [0, 0, ''],
  pause: [0, 0, ''],
  resume: [0, 0, ''],
  abort: [0, 0, ''],
  throttle: [1, 1, 'the most MiB per second that each node transfers, or 0 for no limit'],
  pace: [1, 1, 'gentle, with which moves and rebuilds give way to clients, or fast'],
  lost: [1, 1, 'one member that is gone for good'],
  force: [0, 1, 'nothing, or the word yes'],
} as const satisfies Readonly<Record<string, readonly [number, number, string]>>;
type Action = keyof typeof ACTIONS;
/** The usage text of actions whose arguments are not only names. */
const WORDS: Partial<Record<Action, string>> = {
  weight: 'NAME NUMBER',
  zone: 'NAME ZONE',
  throttle: 'MIB',
  pace: 'gentle|fast',
};

/** The consequences of forcing the ring to continue without the members that are gone. */
interface Forced {
  readonly isForced: boolean;
  readonly staying: readonly string[];
  readonly lost: readonly string[];
  /** The number of slots of which no remaining member has a copy. */
  readonly slotsLost: number;
  readonly consistent?: readonly VoterChange[];
}

interface Plan {
  readonly copies: number;
  readonly keys: number;
  readonly bytes: number;
  /** The number of copies that each key should have. */
  readonly replicas: number;
  /** The number of slots that would have two copies in one zone. */
  readonly slotsSharingZone: number;
  /** The rate limit on each node's transfers, or 0 for no limit. */
  readonly mibPerSecond: number;
  readonly consistent?: readonly VoterChange[];
  readonly members: readonly {
    readonly id: string;
    readonly now: number;
    readonly planned: number;
    readonly gains: number;
    readonly gives: number;
  }[];
}

export function addCluster({ add, run, environment }: KvctlBuilder): void {
  const cluster = add('cluster', 'change the members while the cluster serves', [
    'kvctl cluster status                  # members, nodes that ask to join, the change under way',
    'kvctl cluster join node-4 node-5      # started with: kvd start --id node-4 --join HOST:PORT …',
    'kvctl cluster leave node-1',
    'kvctl cluster replace node-2 node-6',
    'kvctl cluster advise                  # measures for some seconds: are more nodes needed, or fewer?',
    'kvctl cluster plan                    # what would move; nothing has happened yet',
    'kvctl cluster commit && kvctl cluster watch',
    'kvctl cluster throttle 50             # at most 50 MiB per second and node, for moves, rebuilds and backups',
    'kvctl cluster pace fast               # moves and rebuilds no longer give way to clients; gentle undoes it',
    'kvctl cluster home us                 # locks, counters and queues are decided in the data centre us',
    'kvctl cluster safe-to-stop node-2     # exit code 0 if no key would lose its quorum, else 1',
    'kvctl cluster lost node-3             # its machine is gone for good',
    'kvctl cluster force                   # half of the members are gone for good: preview continuing without them',
  ])
    // Do not use `choices()`: its error lists all actions instead of suggesting the one that was meant.
    .addArgument(Object.assign(new Argument('<action>', 'what to do'), { argChoices: Object.keys(ACTIONS) }))
    .argument('[names...]', 'the arguments of the action, usually node names');
  cluster.action((word: string, names: readonly string[]) => {
    const action = actionOf(word.toLowerCase());
    const [least, most, what] = ACTIONS[action];
    if (names.length < least || names.length > most) {
      const wanted =
        what === ''
          ? 'takes no arguments'
          : `needs ${what}: kvctl cluster ${action} ${WORDS[action] ?? 'NAME '.repeat(least)}`;
      throw new CliError('CLI_BAD_USAGE', `cluster ${action} ${wanted.trimEnd()}`);
    }
    return run(cluster, (context, flags) => runCluster(context, targetOf(flags, environment), action, names));
  });
}

/** Returns `word` as an action of `kvctl cluster`. Throws CliError if there is no such action. */
function actionOf(word: string): Action {
  if (Object.hasOwn(ACTIONS, word)) return word as Action;
  const hint = suggestOrList(word, Object.keys(ACTIONS), 'it is one of');
  throw new CliError('CLI_BAD_USAGE', `there is no 'kvctl cluster ${word}'; ${hint}`);
}

async function runCluster(
  context: CommandContext,
  target: ConnectionTarget,
  action: Action,
  names: readonly string[],
): Promise<number> {
  const { connection } = context;
  const ask = async (...words: readonly string[]) => parseJson(await connection.command('KVD.CLUSTER', ...words));
  switch (action) {
    case 'advise':
      return runAdvise(context, target, await clusterStateOf(connection));
    case 'safe-to-stop':
      return runSafeToStop(context, target, names[0] as string, await clusterStateOf(connection));
    case 'plan':
      return printPlan(context, (await ask('PLAN')) as Plan);
    case 'watch':
      return watch(context, target);
    case 'join': {
      let state: unknown;
      for (const name of names) state = await ask('JOIN', name);
      return printState(context, state as ClusterState);
    }
    case 'abort': {
      const state = (await ask('ABORT')) as ClusterState;
      const how = state.change === undefined ? '' : '; the cluster returns to its previous members';
      print(context, state, [`aborted${how}`, ...describe(state)]);
      return EXIT_CODES.ok;
    }
    case 'force':
      return printForced(context, (await ask('FORCE', ...names)) as Forced);
    default:
      return printState(context, (await ask(action.toUpperCase(), ...names)) as ClusterState);
  }
}

function printState(context: CommandContext, state: ClusterState): number {
  print(context, state, describe(state));
  return EXIT_CODES.ok;
}

function describe(state: ClusterState): readonly string[] {
  const { members, change, applicants } = state;
  const rows = members.map(({ id, host, port, weight, datacenter, zone, slots, isLost }) => [
    id,
    formatAddress(host, port),
    datacenter,
    zone,
    String(weight),
    `${slots} (${percentOfSlots(slots)})`,
    isLost === true ? 'gone for good' : '',
  ]);
  const heading = ['MEMBER', 'ADDRESS', 'DATA CENTRE', 'ZONE', 'WEIGHT', 'KEEPS SLOTS', ''];
  const isStaged = (id: string): boolean => change?.members.some((member) => member.id === id) === true;
  const asking = applicants
    .filter(({ id }) => !isStaged(id))
    .map(({ id, host, port }) => `${id} at ${formatAddress(host, port)} asks to join: kvctl cluster join ${id}`);
  const limit = `transfers are limited to ${state.mibPerSecond} MiB per second and node, until: kvctl cluster throttle 0`;
  const throttle = state.mibPerSecond === undefined ? [] : [limit];
  const pace = state.pace === 'fast' ? ['transfers do not give way to clients, until: kvctl cluster pace gentle'] : [];
  const shards = state.movingShards === undefined ? [] : [movingShardsLine(state.movingShards)];
  const progress =
    change === undefined && (shards.length > 0 || state.formerHome !== undefined)
      ? ['  next: kvctl cluster watch']
      : describeChange(members, change);
  return [
    ...formatSparseTable(heading, rows),
    ...homeLines(state),
    ...asking,
    ...throttle,
    ...pace,
    ...shards,
    ...progress,
  ];
}

function describeChange(members: readonly MemberOfRing[], change: ClusterState['change']): readonly string[] {
  if (change === undefined) return ['no change is under way'];
  const wanted = new Map(change.members.map((member) => [member.id, member]));
  const known = new Set(change.before);
  const words = [
    ...change.members.filter(({ id }) => !known.has(id)).map(({ id }) => `${id} joins`),
    ...members.flatMap(({ id, weight, zone }) => {
      const next = wanted.get(id);
      if (next === undefined) return [`${id} leaves`];
      return [
        ...(next.weight === weight ? [] : [`${id} gets weight ${next.weight}`]),
        ...(next.zone === zone ? [] : [`${id} moves to zone ${next.zone}`]),
      ];
    }),
  ];
  const whole = Object.entries(change.datacenters ?? {}).map(([name, standing]) => `  ${name} ${STANDINGS[standing]}`);
  const what = words.length === 0 ? 'the members stay as they are' : words.join(', ');
  const pace = change.mibPerSecond === 0 ? '' : `, ${change.mibPerSecond} MiB per second and node at most`;
  if (change.state === 'staged')
    return [`staged: ${what}${pace}`, ...whole, '  next: kvctl cluster plan, then kvctl cluster commit'];
  const waits = change.waitsFor.length === 0 ? '' : `; waits for ${awaited(change)}`;
  const how = change.state === 'paused' ? 'paused' : 'under way';
  const leavers = members.filter(({ id, isLost }) => !wanted.has(id) && isLost !== true).map(({ id }) => id);
  const isReplacement = (id: string): boolean => wanted.has(id) && !known.has(id) && leavers.length > 0;
  return [
    `${how}: ${what}`,
    ...whole,
    `  ${change.left ?? 0} copies of slots are still to move${pace}${waits}`,
    ...change.silent
      .filter((id) => !change.starting.includes(id))
      .map((id) => {
        const first = isReplacement(id) ? `kvctl cluster abort, so that ${leavers.join(', ')} can stay, then ` : '';
        return `  start ${id} again; if it is gone for good: ${first}kvctl cluster lost ${id}`;
      }),
    change.state === 'paused' ? '  next: kvctl cluster resume' : '  next: kvctl cluster watch',
  ];
}

function awaited({ waitsFor, silent = [], starting = [] }: NonNullable<ClusterState['change']>): string {
  const describeMember = (id: string): string => {
    if (starting.includes(id)) return `${id}, which is starting`;
    return silent.includes(id) ? `${id}, which cannot be reached` : id;
  };
  return waitsFor.map(describeMember).join(', ');
}

function printForced(context: CommandContext, forced: Forced): number {
  const { isForced, staying, lost, slotsLost, consistent = [] } = forced;
  const databases = forcedVotersLines(consistent, staying).map((line) => `  - ${line}`);
  const those = lost.join(', ');
  const these = staying.join(', ');
  const isOne = staying.length === 1;
  const gone = `${percentOfSlots(slotsLost)} of the slots have no copy elsewhere, and all of their keys are lost`;
  const lines = isForced
    ? [
        `${these} ${isOne ? 'goes' : 'go'} on without ${those}; next: kvctl cluster status, then kvctl status`,
        ...databases,
      ]
    : [
        `${those} cannot be reached, and without ${lost.length === 1 ? 'it' : 'them'} the others cannot agree on anything. With force ${these} ${isOne ? 'goes' : 'go'} on alone, and then:`,
        `  - writes that only ${those} hold are lost${slotsLost === 0 ? '' : `; ${gone}`}`,
        ...databases,
        `  - none of ${those} may run again: the writes of its clients would not reach this cluster`,
        '  - to use one of them again, start it with an empty directory and --join',
        'nothing has happened yet; to confirm: kvctl cluster force yes',
      ];
  print(context, forced, lines);
  return EXIT_CODES.ok;
}

function printPlan(context: CommandContext, plan: Plan): number {
  const { copies, keys, bytes, members, consistent = [] } = plan;
  const rows = members.map(({ id, now, planned, gains, gives }) => [
    id,
    percentOfSlots(now),
    percentOfSlots(planned),
    gains === 0 ? '-' : `+${gains}`,
    gives === 0 ? '-' : `-${gives}`,
  ]);
  const table = formatTable([['MEMBER', 'KEEPS NOW', 'KEEPS THEN', 'GETS SLOTS', 'GIVES SLOTS'], ...rows]);
  const volume = `${copies} copies of slots move, with about ${keys.toLocaleString('en')} keys and ${mebibytes(bytes)}`;
  const lines = [...table, volume, ...timeOf(plan), ...plannedVotersLines(consistent), ...dangersOf(plan)];
  print(context, plan, [...lines, 'nothing has happened yet; next: kvctl cluster commit']);
  return EXIT_CODES.ok;
}

/** Returns lines that estimate how long the plan takes, based on the node that receives the most data. */
function timeOf({ copies, bytes, members, mibPerSecond = 0, consistent = [] }: Plan): readonly string[] {
  if (copies === 0) return [];
  const ofShards = (id: string): number =>
    consistent.reduce(
      (sum, each) => sum + (each.planned.includes(id) && !each.voters.includes(id) ? (each.bytes ?? 0) : 0),
      0,
    );
  const most = Math.max(...members.map(({ id, gains }) => (bytes / copies) * gains + ofShards(id)));
  const rate = mibPerSecond === 0 ? MIB_PER_SECOND : Math.min(mibPerSecond, MIB_PER_SECOND);
  const fetchMs = (1000 * most) / (rate * MIB);
  if (fetchMs < STEPS_MS) return ['that takes about a minute at most: there is little to fetch'];
  return [`that takes about ${roughly(fetchMs)}, if each node fetches ${rate} MiB a second`];
}

function dangersOf({ members, replicas, slotsSharingZone }: Plan): readonly string[] {
  const copies = Math.round(members.reduce((sum, { planned }) => sum + planned, 0) / SLOTS);
  const few = `each key would have ${copies} ${copies === 1 ? 'copy' : 'copies'} and not ${replicas}: there are too few members for more`;
  const near = `${percentOfSlots(slotsSharingZone)} of the slots would have two copies in one zone, which can fail together`;
  return [...(copies < replicas ? [few] : []), ...(slotsSharingZone > 0 ? [near] : [])];
}

/** Shows progress until slots and shards have moved, and new members have warmed up. */
async function watch(context: CommandContext, target: ConnectionTarget): Promise<number> {
  const { terminal, json } = context;
  const beganMs = Date.now();
  let first = 1;
  let mostShards = 0;
  let told = '';
  for (;;) {
    const state = await clusterStateOf(context.connection);
    const change = state.change?.state === 'staged' ? undefined : state.change;
    const { movingShards = 0 } = state;
    mostShards = Math.max(mostShards, movingShards);
    const parts =
      movingShards === 0
        ? []
        : [shardsLine({ moved: mostShards - movingShards, all: mostShards, elapsedMs: Date.now() - beganMs })];
    if (state.formerHome !== undefined) parts.push(...homeLines(state));
    const members = await membersOf(context.connection);
    const warmUps = members.flatMap((member) => (member.reachable === false ? [] : (warmUpLine(member) ?? [])));
    if (change === undefined && parts.length + warmUps.length === 0) {
      if (told !== '' && !json) terminal.err(`done in ${Math.round((Date.now() - beganMs) / 1000)} s`);
      return printState(context, state);
    }
    const stats = json ? new Map() : await quickStats(target, members);
    if (change !== undefined) {
      const left = change.left ?? 0;
      first = Math.max(first, left);
      const transfer = totalTransfer(stats);
      parts.unshift(
        progressLine({ moved: first - left, all: first, elapsedMs: Date.now() - beganMs, change, transfer }),
      );
    }
    const line = [...(parts.length === 0 ? [] : [parts.join('; ') + givingWayClause(stats)]), ...warmUps].join('; ');
    if (!json && line !== told) terminal.err(line);
    told = line;
    await sleep(givingWayClause(stats) === '' ? LOOK_EVERY_MS : BUSY_LOOK_EVERY_MS);
  }
}

interface Progress {
  /** The number of slot copies that have moved since the watch began. `all` is how many had to move when it began. */
  readonly moved: number;
  readonly all: number;
  readonly elapsedMs: number;
  readonly transfer?: MemberStats['transfer'];
  readonly change: NonNullable<ClusterState['change']>;
}

function barOf(share: number): string {
  const done = Math.round(share * BAR_WIDTH);
  return `${'█'.repeat(done)}${'░'.repeat(BAR_WIDTH - done)} ${Math.floor(share * 100)} %`;
}

/** Formats the progress of moving the shards of consistent databases. */
export function shardsLine({ moved, all, elapsedMs }: Pick<Progress, 'moved' | 'all' | 'elapsedMs'>): string {
  const left = moved === 0 ? '' : `, about ${Math.ceil((elapsedMs * (all - moved)) / moved / 1000)} s left`;
  return `${barOf(moved / all)}, ${movingShardsLine(all - moved)}${left}`;
}

export function progressLine({ moved, all, elapsedMs, change, transfer }: Progress): string {
  const share = moved / all;
  // The count of moved slots rises only in large jumps. Before the first jump, the rate that the receiving nodes report
  // is the better estimate.
  const perSecond = share > 0.02 ? (1000 * moved) / elapsedMs : (transfer?.slotsPerSecond ?? 0);
  const left =
    perSecond > 0 ? `, ${Math.round(perSecond)} slots/s, about ${Math.ceil((all - moved) / perSecond)} s left` : '';
  const waits = change.waitsFor.length === 0 ? '' : `, waits for ${awaited(change)}`;
  return `${barOf(share)}${change.state === 'paused' ? ', paused until kvctl cluster resume' : `${transferClause(transfer)}${left}${waits}`}`;
}

function mebibytes(bytes: number): string {
  return `${Math.round(bytes / MIB)} MiB`;
}
