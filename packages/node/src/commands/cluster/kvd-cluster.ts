/**
 * KVD.CLUSTER: who is in the cluster, and how that is changed while it serves. Every member can be asked. Replies are JSON.
 *
 *   JOIN LEAVE REPLACE WEIGHT ZONE   stage a change at all members
 *   DATACENTER                       names the data centre that all members are in
 *   HOME                             moves the decisions to another data centre
 *   PLAN                             shows the effects of the staged change
 *   COMMIT, then PAUSE RESUME ABORT  start the change, and control it
 *   THROTTLE                         limits the rate of transfers
 *   PACE                             whether transfers give way to clients
 *   STATUS                           shows the progress of the change
 *   RING                             the owners of the slots, in the form of CLUSTER SHARDS
 *   FORCE                            removes members that are gone for good, if they are half or more
 */
import { failure, isFailure } from '@kvd/redis';
import { KeyspaceTable } from '@kvd/replication';
import {
  abortChange,
  beginChange,
  changeProgress,
  forceMembers,
  isDatacenterName,
  isZoneName,
  loseMember,
  type Member,
  moveHome,
  nameDatacenter,
  nextStep,
  pauseChange,
  type Ring,
  resumeChange,
  SLOT_COUNT,
  stageMembers,
  throttleChange,
  unstage,
} from '@kvd/ring';
import { type Applicant, parseApplication, placeOf } from '../../cluster/applicants.ts';
import { layoutOf } from '../../cluster/databases/database-layout.ts';
import {
  currentLimit,
  lastingLimit,
  setLastingLimit,
  setTransferPace,
  transferPace,
} from '../../cluster/transfer-limit.ts';
import { slotsOwnedBy } from '../../database/collaborators.ts';
import {
  type Call,
  type CommandSpec,
  consistentDatabases,
  derivedCall,
  kindOf,
  type DatabaseServices,
} from '../../database/database.ts';
import { JOIN_VERSIONS, speakerOf, versionMismatch } from '../../peers/handshake/protocol-version.ts';
import type { Feature } from '../../peers/member-versions.ts';
import { changeAtMajority } from '../common/majority-change.ts';
import type { Granted } from '../grants.ts';
import { container, family } from '../spec-builders.ts';
import { shardsReply } from './cluster-command.ts';
import { ringView } from './cluster-view.ts';

type Services = Granted<'membership' | 'ringControl' | 'settingChanges' | 'status'>;

const NO_WEIGHT = failure('ERR kvd: a weight is a number above 0, and at most 1000');
const MIB_PER_SECOND_MAX = 65_535;
const NO_RATE = failure('ERR kvd: THROTTLE takes a number of MiB a second, from 1 to 65535; 0 lifts the limit');
const NO_PACE = failure('ERR kvd: PACE takes GENTLE, with which transfers give way to clients, or FAST');
const NO_ZONE = failure('ERR kvd: a zone is 1 to 63 characters of A-Z a-z 0-9 . _ -');
const NO_DATACENTER = failure('ERR kvd: a data centre is 1 to 31 characters of A-Z a-z 0-9 . _ -');
const NOT_MEANT = failure(
  'ERR kvd: use KVD.CLUSTER FORCE to preview the change, and KVD.CLUSTER FORCE YES to apply it',
);
/**
 * The error for a malformed join request. It has no `kvd:` prefix, so that a node whose request was corrupted in
 * transit asks again (join.ts).
 */
const NO_APPLICATION = failure('ERR invalid join request; use kvd start --join HOST:PORT');

/** Derives a new ring from the current one, and answers once this member uses it. */
function change(call: Call<Services>, make: (ring: Ring) => Ring): void {
  const { services } = call;
  services.changeRing(make, (error) => {
    if (error !== undefined) return call.reply(failure(`ERR kvd: ${error.message}${majorityAdvice(services)}`));
    logChange(call);
    call.reply(JSON.stringify(stateOf(services)));
  });
}

function logChange({ services, session, args }: Call): void {
  const words = args.slice(1).map((word) => word.toString('utf8', 0, 64));
  const command = `KVD.CLUSTER ${words.join(' ')}`;
  services.runtime.log('warn', 'cluster-changed', { client: session.described, command });
}

/**
 * Returns advice to append to an error if this node reaches no majority of the members, and '' otherwise. Without a
 * majority no ring change can be decided, so the advice says how to recover.
 */
function majorityAdvice(services: Services): string {
  const { members } = services.ring();
  if (members.filter(({ id }) => services.reachable(id)).length * 2 > members.length) return '';
  return '; start the missing members, or if they are gone for good, see what kvctl cluster force would do';
}

/** The staged members, or the current members if nothing is staged. Lost members are left out. */
function wanted(ring: Ring): readonly Member[] {
  const members = ring.change?.state === 'staged' ? ring.change.members : ring.members;
  return members.filter(({ id }) => ring.member(id)?.isLost !== true);
}

function stage(call: Call<Services>, edit: (members: readonly Member[], ring: Ring) => readonly Member[]): void {
  change(call, (ring) => {
    const next = stageMembers(ring, edit(wanted(ring), ring));
    if (ring.home === undefined || next.standings.get(ring.home.name) !== 'dropped') return next;
    throw new Error(
      `${ring.home.name} is the home, which makes the decisions: move it first with kvctl cluster home NAME, or if its members are gone for good, declare each one lost`,
    );
  });
}

function noMember(id: string, members: readonly Member[]): Error {
  return new Error(`there is no member '${id}', only ${members.map((member) => member.id).join(', ')}`);
}

function edited(members: readonly Member[], id: string, change: Partial<Member>): readonly Member[] {
  if (!members.some((member) => member.id === id)) throw noMember(id, members);
  return members.map((member) => (member.id === id ? { ...member, ...change } : member));
}

/**
 * KVD.CLUSTER COMMIT: starts the staged change. Refuses if a joining node no longer asks to join, because the whole
 * change would wait for that node.
 */
function commit(call: Call<Services>): void {
  const { applicants } = call.services;
  change(call, (ring) => {
    const gone = ring.change?.members.find(({ id }) => ring.member(id) === undefined && applicants.hasGone(id));
    if (ring.change?.state === 'staged' && gone !== undefined)
      throw new Error(
        `'${gone.id}' no longer asks to join: restart it with --join, or discard the staged change with kvctl cluster abort`,
      );
    return beginChange(ring);
  });
}

/**
 * Limits the rate of transfers. During a ring change, the limit applies only to that change. Otherwise it is permanent.
 * 0 removes both kinds of limit.
 */
function throttle(call: Call<Services>): void {
  const { services } = call;
  const text = textAt(call, 2);
  const limit = Number(text);
  if (!/^\d{1,5}$/.test(text) || limit > MIB_PER_SECOND_MAX) return call.reply(NO_RATE);
  const throttleRing = (): void => change(call, (ring) => throttleChange(ring, limit));
  if (services.ring().change === undefined) return throttleAll(call, limit);
  if (limit > 0 || lastingLimit(services.keyspaces()) === 0) return throttleRing();
  throttleAll(derivedCall(call, { reply: (reply) => (isFailure(reply) ? call.reply(reply) : throttleRing()) }), 0);
}

function throttleAll(call: Call<Services>, limit: number): void {
  const { services } = call;
  changeAtMajority(call, {
    subject: 'the throttle',
    make: setLastingLimit(limit),
    onStored: () => logChange(call),
    succeeded: () => JSON.stringify(stateOf(services)),
  });
}

function pace(call: Call<Services>): void {
  const { services } = call;
  const word = textAt(call, 2).toLowerCase();
  if (word !== 'fast' && word !== 'gentle') return call.reply(NO_PACE);
  changeAtMajority(call, {
    subject: 'the pace',
    make: setTransferPace(word),
    onStored: () => logChange(call),
    succeeded: () => JSON.stringify(stateOf(services)),
  });
}

function textAt({ args }: Call, place: number): string {
  return (args[place] as Buffer).toString('utf8');
}

function applicant({ applicants }: Services, id: string): Applicant {
  const found = applicants.find(id);
  if (found !== undefined) return found;
  const waiting = applicants.list().map((each) => each.id);
  const who = waiting.join(', ') || 'none';
  throw new Error(
    `'${id}' has not asked to join (waiting: ${who}): start it with kvd start --id ${id} --join HOST:PORT of any member`,
  );
}

/**
 * Returns the joining node as a member with a member number. A node that was already staged keeps its number, but takes
 * its current address, which a restart may have changed.
 */
function numbered(newcomer: Applicant, members: readonly Member[], ring: Ring): Member {
  const staged = members.find(({ id }) => id === newcomer.id);
  const next = Math.max(ring.lastNumber, ...members.map(({ number }) => number)) + 1;
  return { ...newcomer, number: staged?.number ?? next };
}

function join(call: Call<Services>): void {
  const id = textAt(call, 2);
  stage(call, (members, ring) => {
    if (ring.member(id) !== undefined) throw new Error(`'${id}' is already a member`);
    const newcomer = applicant(call.services, id);
    const others = members.filter((member) => member.id !== id);
    const obstacle = whyNotToJoin(newcomer, ring, others);
    if (obstacle !== undefined) throw new Error(obstacle);
    return [...others, numbered(newcomer, members, ring)];
  });
}

/**
 * Returns why the node cannot join these members, or undefined if it can. A node that cannot join may still replace a
 * member.
 */
function whyNotToJoin({ id, datacenter, zone }: Applicant, ring: Ring, members: readonly Member[]): string | undefined {
  if (datacenter === undefined && ring.datacenters.size > 0)
    return `'${id}' names no data centre, and the members are in ${[...ring.datacenters.keys()].join(', ')}: start it with --datacenter`;
  if (datacenter !== undefined && ring.datacenters.size === 0)
    return `'${id}' is in ${datacenter}, and the members name no data centre: name theirs with kvctl cluster datacenter NAME`;
  // A member without a zone would count as a zone of its own, and get far more copies than its share.
  const areInZones = members.some((member) => member.zone !== undefined);
  if (areInZones === (zone !== undefined)) return undefined;
  return areInZones
    ? `'${id}' names no zone, and the members do: start it with --zone`
    : `'${id}' names a zone, and the members do not: start it without --zone, or name theirs with kvctl cluster zone`;
}

/**
 * KVD.CLUSTER LEAVE: stages the removal of the named members. They leave in one change, because the members of a data
 * centre that is given up cannot leave one by one.
 */
function leave(call: Call<Services>): void {
  const leavers = call.args.slice(2).map((id) => id.toString('utf8'));
  stage(call, (members, ring) => {
    const unknown = leavers.find((id) => ring.member(id) === undefined && !members.some((member) => member.id === id));
    if (unknown !== undefined) throw noMember(unknown, members);
    return members.filter(({ id }) => !leavers.includes(id));
  });
}

function name(call: Call<Services>): void {
  const datacenter = textAt(call, 2);
  if (!isDatacenterName(datacenter)) return call.reply(NO_DATACENTER);
  change(call, (ring) => nameDatacenter(ring, datacenter));
}

const HOME_FEATURE: Feature = { name: 'a home data centre', version: 9 };

/**
 * KVD.CLUSTER HOME: moves the deciders to another data centre. Refuses while a member of the old or the new home is
 * unreachable, because that member's slots could make no decisions until it is back.
 */
function home(call: Call<Services>): void {
  const { services } = call;
  const datacenter = textAt(call, 2);
  const refusal = services.versions.refusalOf(HOME_FEATURE);
  if (refusal !== undefined) return call.reply(failure(refusal));
  if (!isDatacenterName(datacenter)) return call.reply(NO_DATACENTER);
  change(call, (ring) => {
    const next = moveHome(ring, datacenter);
    const away = ring.members
      .filter((member) => member.datacenter === datacenter || member.datacenter === ring.home?.name)
      .flatMap(({ id, isLost }) => (isLost === true || services.reachable(id) ? [] : id));
    if (away.length === 0) return next;
    throw new Error(
      `the move needs all members of both data centres, and ${away.join(', ')} cannot be reached: start each, or if it is gone for good, run kvctl cluster lost`,
    );
  });
}

/**
 * KVD.CLUSTER REPLACE: stages the replacement of a member by a joining node. The new member takes the old member's
 * weight and data centre. It also takes the old member's zone, unless it names a zone of its own.
 */
function replace(call: Call<Services>): void {
  const [old, id] = [textAt(call, 2), textAt(call, 3)];
  stage(call, (members, ring) => {
    const before = members.find((member) => member.id === old) ?? ring.member(old);
    if (before === undefined) throw noMember(old, members);
    if (ring.member(id) !== undefined) throw new Error(`'${id}' is already a member`);
    const newcomer = applicant(call.services, id);
    const { weight, datacenter } = before;
    if (newcomer.datacenter !== undefined && newcomer.datacenter !== datacenter)
      throw new Error(
        `'${id}' is in ${newcomer.datacenter}, and '${old}' in ${datacenter ?? 'none'}: use join and leave instead`,
      );
    const zone = newcomer.zone ?? before.zone;
    const next = { ...numbered(newcomer, members, ring), weight, ...placeOf({ datacenter, zone }) };
    return [...members.filter((member) => member.id !== old && member.id !== id), next];
  });
}

function weigh(call: Call<Services>): void {
  const weight = Number(textAt(call, 3));
  if (!(weight > 0 && weight <= 1000)) return call.reply(NO_WEIGHT);
  stage(call, (members) => edited(members, textAt(call, 2), { weight }));
}

function moveToZone(call: Call<Services>): void {
  const zone = textAt(call, 3);
  if (!isZoneName(zone)) return call.reply(NO_ZONE);
  stage(call, (members) => edited(members, textAt(call, 2), { zone }));
}

/** Declares a member lost. Refuses if the member is reachable, because its replicas would be discarded with it. */
function lose(call: Call<Services>): void {
  const { services } = call;
  const id = textAt(call, 2);
  if (services.reachable(id)) {
    return call.reply(failure(`ERR kvd: '${id}' is reachable, so it is not lost: remove it with kvctl cluster leave`));
  }
  change(call, (ring) => loseMember(ring, id));
}

/**
 * `KVD.CLUSTER FORCE [YES]`: removes the unreachable members, without requiring a majority to agree. Without YES,
 * nothing changes, and the reply only says what would be lost.
 */
function force(call: Call<Services>): void {
  const word = call.args[2]?.toString('latin1').toUpperCase();
  if (call.args.length > 3 || (word !== undefined && word !== 'YES')) return call.reply(NOT_MEANT);
  const isForced = word === 'YES';
  call.services.forceRing(isForced, (result) => {
    if (result instanceof Error) return call.reply(failure(`ERR kvd: ${result.message}`));
    const forced = (): Ring => forceMembers(call.services.ring(), (id) => result.staying.includes(id));
    call.reply(JSON.stringify({ isForced, ...result, consistent: affectedDatabases(call.services, forced) }));
  });
}

/** The consistent databases that would have other voters in the planned ring. Undefined in a cluster that has none. */
function affectedDatabases(services: DatabaseServices, plannedRing: () => Ring): readonly object[] | undefined {
  const databases = consistentDatabases(services);
  if (databases.length === 0) return undefined;
  const ring = plannedRing();
  return databases.flatMap((each) => {
    const { database } = each;
    return kindOf(each).shards.flatMap((group) => {
      const [voters, planned, { shard, keys }] = [
        group.voters.toSorted(),
        group.votersIn(ring).toSorted(),
        group.status,
      ];
      const bytes = shard === undefined ? undefined : group.dataBytes;
      return voters.join() === planned.join() ? [] : { database, shard, keys, bytes, voters, planned };
    });
  });
}

/** Returns the ring as it will be once its current change has finished. */
function completed(ring: Ring): Ring {
  const { next } = nextStep(ring, { hasRing: () => true, isFilled: () => true, isEmptied: () => true }, SLOT_COUNT);
  return next === undefined ? ring : completed(next);
}

/**
 * Handles the request of a node that wants to join. Once that node is a member, the reply contains the ring and the
 * other data that the node needs to start.
 */
function apply(call: Call<Services>): void {
  const { services } = call;
  const application = parseApplication(textAt(call, 2));
  if (application === undefined) return call.reply(NO_APPLICATION);
  const { applicant: asked, hasMoved, isMember } = application;
  const speaker = speakerOf(asked.id, JSON.parse(textAt(call, 2)));
  const mismatch = versionMismatch(services.config.id, speaker);
  // Without the `kvd:` prefix the applicant logs the reason and asks again, so it joins once the versions agree.
  if (mismatch !== undefined) return call.reply(failure(`ERR ${mismatch}`));
  const ring = services.ring();
  const member = ring.member(asked.id);
  if (member === undefined && speaker.versionMax < services.versions.lowest) {
    const older = `${asked.id} runs an older release than all members, which may use features that it lacks`;
    return call.reply(failure(`ERR kvd: ${older}; upgrade it to the release of ${services.config.id}`));
  }
  const isOther = member !== undefined && (member.host !== asked.host || member.peerPort !== asked.peerPort);
  if (isOther && (!hasMoved || services.reachable(asked.id))) {
    const there = `there is a member '${asked.id}' at ${member.host}:${member.port}`;
    return call.reply(
      failure(`ERR kvd: ${there}; choose another --id, or --advertise if it is this one and has moved`),
    );
  }
  if (member === undefined && !isMember) services.applicants.note(asked);
  const addresses = ring.members.map(({ host, port }) => ({ host, port }));
  const { clusterId, generation } = services.stats();
  const table = services.keyspaces();
  const keyspaces = table.equals(KeyspaceTable.EMPTY) ? undefined : table.encode().toString('base64');
  const accepted = member && { clusterId, generation, ring: ring.encode().toString('base64'), keyspaces };
  const obstacle = member === undefined ? whyNotToJoin(asked, ring, wanted(ring)) : undefined;
  call.reply(JSON.stringify({ members: addresses, ...accepted, obstacle, ...JOIN_VERSIONS }));
}

function stateOf(services: Services): object {
  const ring = services.ring();
  const owned = new Map<string, number>();
  for (const { from, to, row } of ring.runs())
    for (const id of row) owned.set(id, (owned.get(id) ?? 0) + to - from + 1);
  const { change: under } = ring;
  const waitsFor = services.ringWaitsFor();
  const silent = waitsFor.filter((id) => !services.reachable(id));
  return {
    epoch: ring.epoch,
    replicas: ring.replicas,
    home: ring.datacenters.size > 1 ? ring.home?.name : undefined,
    formerHome: ring.home?.former,
    slotsSharingNode: slotsSharingNode(ring) || undefined,
    movingShards: movingShards(services) || undefined,
    mibPerSecond: lastingLimit(services.keyspaces()) || undefined,
    pace: transferPace(services.keyspaces()) === 'fast' ? 'fast' : undefined,
    members: ring.members.map(({ directory: _, number: __, ...member }) => ({
      ...member,
      slots: owned.get(member.id) ?? 0,
    })),
    change: under && {
      state: under.state,
      members: under.members.map(({ id, weight, zone }) => ({ id, weight, zone })),
      before: under.before.map(({ id }) => id),
      ...(under.state === 'staged' ? {} : changeProgress(ring)),
      mibPerSecond: currentLimit(ring, services.keyspaces()),
      datacenters: Object.fromEntries(ring.standings),
      waitsFor,
      silent,
      // Joining nodes that are silent are reported as starting. A new member connects only after it has learned that it
      // was accepted, and has opened its directory.
      starting: silent.filter((id) => services.applicants.find(id) !== undefined),
    },
    applicants: services.applicants
      .list()
      .filter(({ id }) => ring.member(id) === undefined)
      .map(({ directory: _, ...applicant }) => applicant),
  };
}

/**
 * Counts the shards that have yet to move. Shards move at their own pace, even after the ring change has ended. A shard
 * without a majority cannot move, and is not counted.
 */
function movingShards(services: Services): number {
  return consistentDatabases(services)
    .flatMap((each) => kindOf(each).shards)
    .filter((group) => {
      const [{ voters }, planned] = [group, group.votersIn(services.ring())];
      const hasMajority = 2 * voters.filter((id) => services.reachable(id)).length > voters.length;
      return hasMajority && voters.toSorted().join() !== planned.toSorted().join();
    }).length;
}

/**
 * Counts the slots with two replicas on the cores of one node. A first ring has such slots if nodes with several cores
 * share a host.
 */
function slotsSharingNode(ring: Ring): number {
  return ring
    .runs()
    .filter(({ row }) => row.some((id) => ring.cores.get(id)?.some((core) => row.includes(core))))
    .reduce((sum, { from, to }) => sum + to - from + 1, 0);
}

/** KVD.CLUSTER PLAN: reports what each member would own after the staged change, and which replicas would move. */
function plan(call: Call<Services>): void {
  const { services } = call;
  const ring = services.ring();
  let next: Ring;
  try {
    next = beginChange(ring);
  } catch (error) {
    return call.reply(failure(`ERR kvd: ${(error as Error).message}`));
  }
  const { runs: planned = [], members: staying = [], replicas } = next.change ?? {};
  const mibPerSecond = currentLimit(next, services.keyspaces());
  const zones = new Map(
    staying.map(({ id, datacenter, zone }) => [id, zone === undefined ? id : `${datacenter} ${zone}`]),
  );
  let slotsSharingZone = 0;
  const members = new Map<string, { now: number; planned: number; gains: number; gives: number }>();
  const at = (id: string) => {
    const known = members.get(id) ?? { now: 0, planned: 0, gains: 0, gives: 0 };
    members.set(id, known);
    return known;
  };
  for (const { from, to, row: target } of planned) {
    if (new Set(target.map((id) => zones.get(id))).size < target.length) slotsSharingZone += to - from + 1;
    for (let slot = from; slot <= to; slot++) {
      const row = ring.row(slot);
      for (const id of row) {
        at(id).now++;
        if (!target.includes(id)) at(id).gives++;
      }
      for (const id of target) {
        at(id).planned++;
        if (!row.includes(id)) at(id).gains++;
      }
    }
  }
  const moves = [...members.values()].reduce((sum, { gains }) => sum + gains, 0);
  const { engine } = services.stats();
  const slots = slotsOwnedBy(services.ring(), services.config.id);
  const perCopy = slots === 0 ? 0 : 1 / slots;
  // Count only the keys of always-writable databases. Consistent databases move by shards, and the plan lists them
  // separately.
  const keys = services
    .databases()
    .map((database) => services.inDatabase(database))
    .filter((each) => layoutOf(each.generation()).kind !== 'consistent')
    .reduce((sum, each) => sum + kindOf(each).keysHeld().keys, 0);
  call.reply(
    JSON.stringify({
      copies: moves,
      keys: Math.round(moves * keys * perCopy),
      bytes: Math.round(moves * (engine['tableBytes'] ?? 0) * perCopy),
      ...{ replicas, slotsSharingZone, mibPerSecond },
      consistent: affectedDatabases(services, () => completed(next)),
      members: [...members].map(([id, share]) => ({ id, ...share })).sort((a, b) => (a.id < b.id ? -1 : 1)),
    }),
  );
}

function abort(call: Call<Services>): void {
  change(call, (ring) => (ring.change?.state === 'staged' ? unstage(ring) : abortChange(ring)));
}

const admin = family({ flags: ['admin'], categories: ['clusteradmin'], group: 'kvd' });
const anyone = family({ flags: ['stale'], group: 'kvd' });

export const KVD_CLUSTER_COMMAND: CommandSpec<Services> = container('kvd.cluster', [
  admin('abort', 2, abort),
  admin('apply', 3, apply),
  admin('commit', 2, commit),
  admin('datacenter', 3, name),
  admin('force', -2, force),
  admin('home', 3, home),
  admin('join', 3, join),
  admin('leave', -3, leave),
  admin('lost', 3, lose),
  admin('pace', 3, pace),
  admin('pause', 2, (call) => change(call, pauseChange)),
  anyone('plan', 2, plan),
  admin('replace', 4, replace),
  admin('resume', 2, (call) => change(call, resumeChange)),
  anyone('ring', 2, (call) => call.reply(shardsReply(ringView(call.services)))),
  anyone('status', 2, (call) => call.reply(JSON.stringify(stateOf(call.services)))),
  admin('throttle', 3, throttle),
  admin('weight', 4, weigh),
  admin('zone', 4, moveToZone),
]);
