/**
 * The checks of a seed with a consistent database, and all that they excuse. A disk counts as lost if it was wiped,
 * restored or corrupted while it held a replica.
 *
 * - Once half of the voters have lost their disks, the database may need a recovery, which an operator then allows.
 * - Once more than half have, writes may be lost. The history up to that moment is still checked in full.
 */
import { nodeOf } from '@kvd/replication/internal';
import { isFromRecovery } from '../../../packages/node/src/consistent/group/survey.ts';
import type { Envelope } from '../../../packages/node/src/consistent/protocol.ts';
import type { DatabaseServices } from '../../../packages/node/src/database/database.ts';
import type { Clients } from '../clients.ts';
import { InvariantViolation } from '../invariant.ts';
import { checkSerializable } from '../models/list-append.ts';
import { examined } from '../observers/examined.ts';
import { mark } from '../observers/probes.ts';
import type { StoreTap } from '../observers/store-tap.ts';
import { Follower } from '../replay/follower.ts';
import { isOk } from '../workloads/kind.ts';
import type { Cluster, Machine } from '../world/cluster.ts';
import { RandomStream } from '../world/random.ts';
import { EVENT, type Scheduler } from '../world/scheduler.ts';
import { Leaders } from './message-tap.ts';
import { describeReplicas, groupOf, groupsOf, unsettled } from './replicas.ts';
import { type LinkSetup, withLink } from './simulated-link.ts';
import { DATABASE, type Link, type Workload } from './workload.ts';

const LOOK_EVERY_MS = 250;
const LIMIT_MS = 60_000;

export interface SeedWorld {
  readonly cluster: Cluster;
  readonly clients: Clients;
  readonly scheduler: Scheduler;
  readonly tap: StoreTap;
  readonly workload: Workload;
  readonly until: (phase: string, condition: () => boolean, limitMs: number, state: () => string) => Promise<void>;
}

export class SeedChecks {
  readonly #world: SeedWorld;
  readonly #leaders = new Leaders();
  readonly #lostDisks = new Set<string>();
  #fewestVoters = Infinity;
  #mayHaveLostData = false;
  #follower: Follower | undefined;
  #isFollowed = false;

  constructor(world: SeedWorld) {
    this.#world = world;
    world.workload.shards = world.cluster.settings.shards ?? 1;
    world.cluster.onDiskLoss = (machine) => this.#diskLost(machine);
  }

  see(envelope: Envelope, shard: number): void {
    const { body } = envelope;
    if (body.type === 'announcement') this.#fewestVoters = Math.min(this.#fewestVoters, body.wanted.length);
    if (body.type === 'chunk' && body.isLast) mark(this.#world.cluster.probes, 'consistent-snapshot');
    if (!this.#mayHaveLostData) this.#world.tap.violation ??= this.#leaders.see(envelope, shard);
  }

  async settle(): Promise<void> {
    const { cluster } = this.#world;
    await this.#poll('the database settles', () => unsettled(cluster) === undefined);
    this.#fewestVoters = Math.min(this.#fewestVoters, groupOf(cluster.up[0]).status.wanted.length);
  }

  /** I19: each machine of the core takes a write, if the core has a majority of intact voters. */
  async serve(core: readonly Machine[]): Promise<void> {
    for (let shard = 0; shard < this.#world.workload.shards; shard++) await this.#serveShard(core, shard);
  }

  async #serveShard(core: readonly Machine[], shard: number): Promise<void> {
    const { workload } = this.#world;
    const intact = core.filter(({ id }) => !this.#lostDisks.has(id));
    const lacksMajority = (): boolean => {
      const members = intact.flatMap((machine) => groupOf(machine, shard)?.replica.member ?? []);
      const isMinority = ({ voters }): boolean =>
        2 * voters.filter((voter) => intact.some(({ id, hasLeft }) => id === nodeOf(voter) && !hasLeft)).length <=
        voters.length;
      if (members.length === 0)
        return !intact.some(
          (machine) => machine.disk.hasReplica && groupOf(machine, shard)?.replica.mayHoldData !== false,
        );
      return members.some(({ log }) => isMinority(log.lastChange.membership));
    };
    for (const machine of intact.filter((_, i) => shard === 0 || i === shard % intact.length)) {
      const write = async (link: Link): Promise<boolean> =>
        isOk(await workload.append(link, [workload.keyIn(shard, 'core')]));
      if (await this.#retry('a majority serves', machine, write, () => machine.hasLeft || lacksMajority(), shard))
        examined('I19 writes to a majority of voters');
    }
  }

  /** From now on, an operator follows the advice in the error messages. */
  startOperator(): void {
    const { cluster, clients, tap } = this.#world;
    const again = (): void => this.#later(1000, () => this.startOperator());
    const lostAt = (machine: Machine) =>
      groupsOf(machine).find(({ status }) => status.problem?.includes('database recover'));
    const asking = cluster.up.find(lostAt);
    if (asking === undefined) return again();
    if (2 * this.#lostDisks.size < this.#fewestVoters)
      tap.violation ??= new InvariantViolation(
        'I48 needless recovery',
        describeReplicas(cluster.machines, lostAt(asking).shard),
      );
    mark(cluster.probes, 'consistent-recovery');
    const options = lostAt(asking).status.problem.includes('--empty') ? ['EMPTY'] : [];
    clients.command(asking, ['KVD.DATABASE', 'RECOVER', `${DATABASE}`, ...options], again);
  }

  async verify(): Promise<void> {
    const { cluster, workload } = this.#world;
    await this.settle();
    await this.#retry('the last reads', cluster.up.at(-1), (link) => workload.readAll(link));
    workload.check({ mayHaveLostData: this.#mayHaveLostData });
  }

  /** Switches the change log on, and starts its reader. */
  async startFollower(seed: number): Promise<Follower> {
    const { cluster, clients, tap } = this.#world;
    const switchOn = async (link: Link): Promise<boolean> =>
      isOk((await link.send([['KVD.DATABASE', 'HISTORY', `${DATABASE}`, 'KEEP', '86400000']]))[0]);
    await this.#retry('the change log begins', cluster.up[0], switchOn);
    const open = (place: number): LinkSetup | undefined => {
      const machine = cluster.up[Math.floor(place * cluster.up.length)];
      return machine && { socket: clients.open(machine), machine, later: this.#later };
    };
    const wait = (delayMs: number) => new Promise<void>((resolve) => this.#later(delayMs + 1, resolve));
    [this.#follower, this.#isFollowed] = [new Follower(new RandomStream(seed, 0, 0)), true];
    this.#follower.follow(open, wait, () => !this.#isFollowed).catch((error) => (tap.violation ??= error));
    return this.#follower;
  }

  /** Only a recovery may end the log that the reader has followed. Lost disks may have taken the log or its end with them. */
  async endFollower(check: (link: Link, services: DatabaseServices) => Promise<boolean>): Promise<void> {
    const { cluster } = this.#world;
    const machine = cluster.up.at(-1);
    this.#isFollowed = false;
    if (this.#mayHaveLostData) return;
    await this.#retry('the last changes', machine, (link) => check(link, machine.node.services.inDatabase(DATABASE)));
    const wasRecovered = groupsOf(machine).some(({ replica }) => isFromRecovery(replica.epoch));
    if (this.#follower.isGone && !wasRecovered)
      throw new InvariantViolation('I56 change log', 'a position is gone, although no shard was recovered');
  }

  /** Lets time pass until the work on a new connection has ended. */
  async withConnection(phase: string, work: (setup: LinkSetup) => Promise<unknown>): Promise<void> {
    const [machine] = this.#world.cluster.up;
    const ended = work({ socket: this.#world.clients.open(machine), machine, later: this.#later });
    let hasEnded = false;
    void Promise.allSettled([ended]).then(() => (hasEnded = true));
    await this.#poll(phase, () => hasEnded);
    await ended;
  }

  #diskLost({ id, disk }: Machine): void {
    if (disk.hasReplica) this.#lostDisks.add(id);
    if (2 * this.#lostDisks.size > this.#fewestVoters) this.#excuseLoss('consistent-excused-most-disks');
  }

  #excuseLoss(probe: string): void {
    if (this.#mayHaveLostData) return;
    this.#mayHaveLostData = true;
    mark(this.#world.cluster.probes, probe);
    checkSerializable(this.#world.workload.transactions);
  }

  /** Returns false if it was excused before it succeeded. */
  async #retry(
    phase: string,
    machine: Machine,
    attempt: (link: Link) => Promise<boolean>,
    isExcused = () => false,
    shard = 0,
  ): Promise<boolean> {
    let state: 'idle' | 'running' | 'done' = 'idle';
    await this.#poll(
      `${phase} through ${machine.id}`,
      () => {
        if (state === 'done' || (state === 'idle' && isExcused())) return true;
        if (state === 'running' || !machine.isUp || groupOf(machine, shard)?.status.problem !== null) return false;
        state = 'running';
        withLink({ socket: this.#world.clients.open(machine), machine, later: this.#later }, attempt).then(
          (isDone) => (state = isDone ? 'done' : 'idle'),
          (error) => (this.#world.tap.violation ??= error),
        );
        return false;
      },
      shard,
    );
    return state === 'done';
  }

  #poll(phase: string, condition: () => boolean, shard?: number): Promise<void> {
    const { cluster, until, workload } = this.#world;
    let lookAtMs = 0;
    const look = (): boolean => {
      if (cluster.nowMs < lookAtMs) return false;
      lookAtMs = cluster.nowMs + LOOK_EVERY_MS;
      return condition();
    };
    return until(
      phase,
      look,
      LIMIT_MS,
      () =>
        `last error: ${workload.errors.at(-1)}${shard === undefined ? unsettled(cluster) : describeReplicas(cluster.machines, shard)}`,
    );
  }

  readonly #later = (delayMs: number, callback: () => void): void => {
    this.#world.scheduler.after(delayMs, { node: -1, kind: EVENT.harness }, callback);
  };
}
