/**
 * Creates, opens, replaces and removes this node's replica of a shard, one step at a time.
 *
 * - A replica takes part in Raft only if it belongs to the latest Raft group, and has never lost data. Otherwise it
 *   could contradict votes and acknowledgements that it has forgotten. A replacement replica gets a new member id.
 * - A replica's data is removed only after a leader has announced a committed membership without that replica.
 * - A replica with committed entries that the leader lacks is never removed, but set aside for an operator.
 */
import { type DataLoser, type MemberId, memberId, nodeOf } from '@kvd/replication/internal';
import { badState, hasCode, isCausedBy, NodeError, reportBug } from '../../errors.ts';
import { NextStep } from '../../runtime/next-step.ts';
import { type GroupContext, randomId, TICK_MS } from '../context.ts';
import { type Folder, FOLDERS, type GroupFile, type ReplicaIdentity } from '../log/directory.ts';
import { measureSpace } from '../log/disk-space.ts';
import { LogStore } from '../log/log-store.ts';
import { SNAPSHOT_SILENCE_MS } from '../log/outgoing-snapshots.ts';
import type { Partition, ReplicaStorage, StorageUser } from '../log/replica-storage.ts';
import type { Announcement, Report, SnapshotChunk, StoredReplica } from '../protocol.ts';
import { Member, type MemberSetup } from './member.ts';
import { comparePositions, isFromRecovery, nextEpoch } from './survey.ts';

const RETRY_MS = 1000;
/** A replica up to this size is rebuilt at once, however many other replicas are being rebuilt. */
const SMALL_BYTES = 1024 * 1024;
const CORRUPTION = ['LSM_CORRUPTION', 'LSM_MERGE', 'NODE_BAD_STATE', 'REPLICATION_BAD_RECORD'];
const NO_SPACE = ['LSM_NO_SPACE', 'ENOSPC', 'EDQUOT'];
const DISK_FULL = { repeatMs: 500, validMs: 2000 };
/** The placeholder for an epoch that cannot be read or trusted. Every real epoch is higher. */
const UNKNOWN_EPOCH = 1;

export interface ReplicaHooks extends Pick<MemberSetup, 'enter' | 'onSteppedDown'> {
  readonly onEpoch: () => void;
  readonly onIdle: () => void;
  /**
   * Called when the log lacks entries that this node has acknowledged, which means that the disk has reverted to an
   * earlier state.
   */
  readonly onOutdated: () => void;
  /** Called when the replica has failed, is corrupted, or may have lost writes. The call may come outside any event. */
  readonly onTrouble: () => void;
}

export class LocalReplica implements StorageUser {
  readonly shard: number;
  /**
   * The highest epoch of the shard's Raft group that this node has heard of. Each newly founded group has its own
   * epoch.
   */
  epoch = 0;
  member: Member | undefined;
  isStopping = false;
  /** The message of the last error that has stopped the replica. */
  failure: string | undefined;
  /** The folders of former replicas with writes that the group has lost. */
  setAside: readonly string[] = [];
  readonly #context: GroupContext;
  readonly #hooks: ReplicaHooks;
  readonly #storage: ReplicaStorage;
  #identity: ReplicaIdentity | undefined;
  #log: LogStore | undefined;
  #incoming: { readonly transfer: number; readonly partition: Partition; chunks: number; silentMs: number } | undefined;
  #acknowledgement: NextStep | undefined;
  /** The Raft member on this node whose log contradicts the group's log, if there is one. */
  #diverged: { readonly id: MemberId; readonly whose: DataLoser } | undefined;
  /**
   * Where the replica comes from. `disk`: it existed when the node started. `outdated disk`: it existed, but the disk
   * has lost writes. `made`: it was created after the start.
   */
  #origin: 'disk' | 'outdated disk' | 'made' = 'disk';
  #isCorrupted = false;
  #hasFailedForSpace = false;
  #isOversized = false;
  /** The size of the leader's data, as last announced. */
  #dataBytes: number | undefined;
  #uncheckedSpaceMs = 0;
  /** For each node that has reported a full disk, the time until that report expires. */
  readonly #fullForMs = new Map<string, number>();
  #isClosed = false;
  #steps: Promise<void>;
  #stepCount = 0;
  #retryInMs = Infinity;
  /** The monotonic time at which this node last began to remove its replica. */
  #removalMs = -Infinity;
  #isCreating = false;

  /** The replica accesses the disk only after `earlier` has resolved, when the previous generation is closed. */
  constructor(
    context: GroupContext,
    hooks: ReplicaHooks,
    { storage, earlier }: { readonly storage: ReplicaStorage; readonly earlier: Promise<void> },
  ) {
    this.shard = context.shard;
    this.#context = context;
    this.#hooks = hooks;
    this.#storage = storage;
    this.#steps = earlier;
    this.#step(() => this.#load());
  }

  get mayHoldData(): boolean {
    return this.#identity !== undefined || !this.#isKnown;
  }

  get isAnyDiskFull(): boolean {
    return this.#fullForMs.size > 0;
  }

  /** Whether the replica is being created, or exists but is not a voter yet. */
  get isRebuilding(): boolean {
    return this.#isCreating || this.member?.log.lastChange.membership.voters.includes(this.member.id) === false;
  }

  /** Whether the replica is healthy, and matches what the leader has announced. */
  isSettled({ members, wanted }: Announcement): boolean {
    const { self } = this.#context;
    if (!this.#isKnown || this.#incoming !== undefined || this.isAnyDiskFull || this.condition !== 'ok') return false;
    const listed = members.find(({ member }) => nodeOf(member) === self)?.member;
    return listed === undefined ? this.#identity === undefined && !wanted.includes(self) : listed === this.member?.id;
  }

  get condition(): Report['condition'] {
    if (this.#isCorrupted) return 'corrupted';
    if (this.#isOversized) return 'oversized';
    return this.isStopping ? 'stopping' : (this.member?.condition ?? 'ok');
  }

  /** The nodes whose replicas cannot keep up for lack of space. */
  get fullNodes(): readonly string[] {
    return [...this.#fullForMs.keys()].sort();
  }

  get stored(): StoredReplica | undefined {
    if (this.#log === undefined || this.#identity === undefined) return undefined;
    const { lastIndex: index, lastChange } = this.#log;
    const epoch = Math.min(this.#identity.epoch, this.epoch);
    return { index, term: this.#log.termAt(index), epoch, voters: lastChange.membership.voters };
  }

  diskFull(node: string): void {
    this.#fullForMs.set(node, DISK_FULL.validMs);
    this.member?.receive(node, { type: 'disk-full' });
  }

  /** Describes this node's replica for another node. Returns undefined while the replica's contents are unknown. */
  report(round: number): Report | undefined {
    // Send no report while the replica's contents are unknown. A node that surveys the replicas must not mistake one
    // that cannot be opened for an empty one.
    if (!(round === 0 ? this.#canFollow : this.#isKnown)) return undefined;
    const [ringEpoch, { condition }] = [this.#context.ring().epoch, this];
    return { type: 'report', round, ringEpoch, member: this.member?.id, stored: this.stored, condition };
  }

  learnEpoch(epoch: number): void {
    this.#raiseEpoch(epoch);
    this.#reload();
  }

  /**
   * Called when another replica on this disk has lost writes. This replica may have lost writes too, even if no
   * reachable voter can detect that.
   */
  distrustDisk(): void {
    if (this.#origin !== 'disk') return;
    this.#origin = 'outdated disk';
    this.#reload();
    this.#hooks.onTrouble();
  }

  /**
   * Handles the leader's announcement: creates or removes this node's replica if the announced membership calls for
   * that.
   */
  announced(announcement: Announcement): void {
    const { members, index } = announcement;
    this.member?.log.noteHeld(
      members.map(({ member, matchIndex }) => ({ member, index: Math.min(matchIndex, index) })),
    );
    this.#dataBytes = announcement.dataBytes;
    if (!this.#canFollow) return;
    const isUnfit = this.#isCorrupted || this.#isOversized;
    const { self } = this.#context;
    const isWanted = announcement.wanted.includes(self);
    if (this.#identity === undefined && !isUnfit) {
      if (!isWanted || !this.#storage.takesReplicas) return;
      if (announcement.dataBytes > SMALL_BYTES && !this.#context.mayRebuildReplica()) return;
      this.#isCreating = true;
      return this.#step(() => this.#create(this.epoch).finally(() => (this.#isCreating = false)));
    }
    if (!announcement.isSettled || members.some(({ member }) => nodeOf(member) === self)) return;
    const isDelayed = this.member !== undefined && comparePositions(announcement, this.stored as StoredReplica) < 0;
    const isUseful = isWanted ? this.member !== undefined && !isUnfit : !announcement.isServing;
    // After a failure, wait RETRY_MS between removals. This method is called at the end of each step, so a removal that
    // fails at once would otherwise repeat without yielding.
    const nowMs = this.#context.runtime.clock.monotonicMs();
    if (isDelayed || isUseful || (this.failure !== undefined && nowMs < this.#removalMs + RETRY_MS)) return;
    this.#removalMs = nowMs;
    this.#step(() => this.#remove());
  }

  /** Starts a new group, with this node's data if it has any. */
  found(): void {
    if (!this.#isKnown) return;
    const [before, epoch] = [this.epoch, nextEpoch(this.epoch, this.#context.nowMs())];
    this.#stopMember();
    this.#step(async () => {
      if (this.#isCorrupted && this.#log === undefined)
        throw badState(
          `restore ${this.#storage.directory.path} from a copy, or move it away to continue without its keys`,
        );
      // Invalidate the stored identity before changing the log. If this step is interrupted, the replica must not
      // rejoin the old group with the changed log.
      if (this.#identity !== undefined) await this.#save({ ...this.#identity, directoryNumber: 0 });
      const identity = this.#newIdentity(epoch);
      this.#log ??= await LogStore.create(await this.#storage.openEmpty(this, identity.folder));
      await this.#log.forceVoter(this.#idOf(identity));
      if (this.epoch !== before) return;
      await this.#save(identity);
      this.#raiseEpoch(epoch);
      this.#context.log(before === 0 ? 'info' : 'warn', before === 0 ? 'database-created' : 'database-recovered');
      this.#startMember();
    });
  }

  receiveChunk(from: string, chunk: SnapshotChunk): void {
    this.#step(async () => {
      const [{ member }, { transfer, number, table, isLast, message }] = [this, chunk];
      if (member?.id !== message.to || message.term < member.log.vote.term) return;
      if (number === 0) {
        this.#incoming = undefined;
        this.#incoming = {
          transfer,
          chunks: 0,
          silentMs: 0,
          partition: await this.#storage.openEmpty(this, this.#spare),
        };
      }
      if (this.#incoming?.transfer !== transfer || this.#incoming.chunks !== number) return;
      const { partition } = this.#incoming;
      this.#incoming = { transfer, chunks: number + 1, silentMs: 0, partition };
      if (table.length > 0 && !(await this.#storage.ingest(partition, table))) return this.#dropSpare();
      if (isLast && member.install(partition, message)) {
        await member.log.durable();
        await this.#save({ ...(this.#identity as ReplicaIdentity), folder: this.#spare });
        member.switched();
        this.#context.log('info', 'database-snapshot-installed', { from, index: member.log.base.index });
      }
      this.#acknowledge(from, chunk);
      if (isLast) await this.#dropSpare();
    });
  }

  /**
   * Acknowledges a snapshot chunk. The sender waits for the acknowledgement, so delaying it limits the transfer rate.
   * The delay is capped, so that the sender does not time out.
   */
  #acknowledge(from: string, { transfer, table, isLast }: SnapshotChunk): void {
    const { runtime, fileTransfer, send } = this.#context;
    const delayMs = Math.min(fileTransfer.delayAfter(table.length), SNAPSHOT_SILENCE_MS / 2);
    const acknowledge = (): void => void send(from, { type: 'chunk-stored', transfer });
    this.#acknowledgement?.stop();
    if (isLast || delayMs === 0) return acknowledge();
    this.#acknowledgement = new NextStep(runtime.timers, acknowledge);
    this.#acknowledgement.after(delayMs);
  }

  tick(): void {
    this.member?.tick(this.condition);
    for (const [node, leftMs] of this.#fullForMs)
      if (leftMs > 0) this.#fullForMs.set(node, leftMs - TICK_MS);
      else this.#fullForMs.delete(node);
    if (this.#stepCount > 0) return;
    this.#uncheckedSpaceMs += TICK_MS;
    if (this.#uncheckedSpaceMs >= DISK_FULL.repeatMs) {
      this.#checkSpace();
      if (this.setAside.length > 0) this.setAside = this.#storage.setAside(this);
    }
    this.#retryInMs -= TICK_MS;
    if (this.#incoming !== undefined) this.#incoming.silentMs += TICK_MS;
    if (this.#retryInMs <= 0) this.#reload();
    else if ((this.#incoming?.silentMs ?? 0) > SNAPSHOT_SILENCE_MS) this.#step(() => this.#dropSpare());
  }

  async close(released: Promise<unknown>): Promise<void> {
    this.#isClosed = true;
    this.#stopMember();
    await Promise.all([this.#steps, released]);
    this.#acknowledgement?.stop();
    await this.#closeFolders();
  }

  get #isKnown(): boolean {
    return this.#stepCount === 0 && (this.#retryInMs === Infinity || this.#isCorrupted);
  }

  /** Whether the replica can report to a leader, and act on announcements. */
  get #canFollow(): boolean {
    return this.#isKnown || (this.#stepCount === 0 && this.#isOversized);
  }

  get #spare(): Folder {
    return this.#identity?.folder === 'a' ? 'b' : 'a';
  }

  /**
   * If the replica lacks disk space, notifies all members and decides whether to ask for a replacement replica. A
   * replica without space cannot apply the deletes that would free space. The node asks only when a new replica would
   * fit, because until then the old replica's data and vote may still be needed.
   */
  #checkSpace(): void {
    this.#uncheckedSpaceMs = 0;
    this.#isOversized = false;
    const lacksSpace = this.member?.lacksSpace(this.#dataBytes ?? 0) ?? this.#hasFailedForSpace;
    if (!lacksSpace || this.#incoming !== undefined) return;
    for (const { id } of this.#context.ring().members) this.#context.send(id, { type: 'disk-full' });
    if (this.#dataBytes === undefined) return;
    const { spareBytes, idleSpareBytes } = measureSpace(this.#context, this.#log?.engine);
    this.#isOversized =
      this.#dataBytes >= spareBytes && this.#dataBytes < idleSpareBytes + this.#storage.directory.sizeBytes;
  }

  #step(work: () => Promise<void>): void {
    this.#stepCount++;
    this.#steps = this.#steps.then(async () => {
      try {
        if (!this.#isClosed) await work();
      } catch (error) {
        this.fail(error);
      }
      if (--this.#stepCount === 0 && !this.#isClosed) this.#hooks.enter(this.#hooks.onIdle);
    });
  }

  /** Stops the replica after any error, a bug included, and opens it again a little later. */
  fail(cause: unknown): void {
    const error = hasCode(cause) ? cause : reportBug(this.#context.log, cause);
    this.#stopMember();
    this.noteError(error);
    if (error.message !== this.failure) this.#context.log('error', 'database-failed', { error: error.message });
    this.failure = error.message;
    this.#hasFailedForSpace = isCausedBy(error, NO_SPACE);
    this.#retryInMs = RETRY_MS;
    this.#hooks.onTrouble();
  }

  noteError(error: unknown): void {
    this.#log?.engine.report(error);
    if (this.#isCorrupted || !isCausedBy(error, CORRUPTION)) return;
    this.#isCorrupted = true;
    this.#hooks.onTrouble();
    this.#context.log('error', 'database-corrupted', { error: (error as Error).message });
  }

  #reload(): void {
    this.#stopMember();
    this.#step(() => this.#load());
  }

  /** Closes the replica, and reopens it from the state on disk. */
  async #load(): Promise<void> {
    const { clusterId, generation } = this.#context;
    await this.#closeFolders();
    const file = this.#storage.read(this);
    if (file === 'corrupted') {
      this.#raiseEpoch(UNKNOWN_EPOCH);
      throw badState(`${this.#storage.directory.path}/GROUP is corrupted or missing`);
    }
    const isOwn = file?.clusterId === clusterId && file.generation === generation;
    if (file !== undefined && this.#storage.directory.isForeign(file, this.#context))
      throw new NodeError(
        'NODE_WRONG_DIRECTORY',
        `${this.#storage.directory.path} belongs to another database; move it away`,
      );
    this.#raiseEpoch(isOwn ? this.#trustedEpoch(file) : 0);
    const stored = isOwn ? file.replica : undefined;
    this.setAside = this.#storage.setAside(this);
    // Rewrite the replica's identity file. After a failed write, the file may be readable without being durable.
    await this.#save(stored && this.#withDivergence(stored));
    if (stored === undefined) return this.#remove();
    await this.#dropSpare();
    this.#log = new LogStore(await this.#storage.open(this, stored.folder));
    this.#recovered();
    this.#startMember();
  }

  #withDivergence(identity: ReplicaIdentity): ReplicaIdentity {
    if (this.#idOf(identity) !== this.#diverged?.id)
      return this.#origin === 'outdated disk' ? { ...identity, directoryNumber: 0 } : identity;
    return { ...identity, directoryNumber: 0, ...(this.#diverged.whose === 'leader' && { hasLostWrites: true }) };
  }

  /**
   * Returns the stored epoch, or UNKNOWN_EPOCH if the directory is outdated and the epoch is not from a recovery. An
   * outdated directory may have started a group of its own while it was empty and alone. With a slow clock, that group
   * has the higher epoch, and would replace the real group.
   */
  #trustedEpoch({ epoch, replica }: GroupFile): number {
    const isOutdated = replica !== undefined && replica.directoryNumber !== this.#context.directoryNumber;
    return isOutdated && !isFromRecovery(epoch) ? UNKNOWN_EPOCH : epoch;
  }

  async #create(epoch: number): Promise<void> {
    const identity = this.#newIdentity(epoch);
    this.#log = await LogStore.create(await this.#storage.openEmpty(this, identity.folder));
    await this.#save(identity);
    this.#startMember();
  }

  async #remove(): Promise<void> {
    if (this.#identity !== undefined) this.#context.log('info', 'database-replica-removed');
    await this.#closeFolders();
    if (this.#identity?.hasLostWrites) {
      const path = await this.#storage.putAside(this, this.#identity);
      this.#context.log('error', 'database-replica-set-aside', { path });
      this.#identity = { ...this.#identity, hasLostWrites: false };
      this.setAside = this.#storage.setAside(this);
    }
    if (this.#isOversized) await this.#storage.wipe(this);
    if (this.#identity !== undefined || this.#isCorrupted || this.#isOversized) await this.#save(undefined);
    for (const folder of FOLDERS) await this.#storage.discard(this, folder);
    this.#isCorrupted = false;
    this.#isOversized = false;
    this.#recovered();
  }

  #recovered(): void {
    this.failure = undefined;
    this.#hasFailedForSpace = false;
    this.#retryInMs = Infinity;
  }

  #startMember(): void {
    const identity = this.#identity as ReplicaIdentity;
    const [id, { epoch, directoryNumber }] = [this.#idOf(identity), identity];
    if (this.#isClosed || epoch !== this.epoch || directoryNumber !== this.#context.directoryNumber) return;
    this.member = new Member(this.#context, {
      ...{ ...this.#hooks, id, epoch, log: this.#log as LogStore },
      onFailure: (error) => this.fail(error),
      onError: (error) => this.noteError(error),
      onDataLost: (whose) => {
        if (whose === 'own') this.#context.log('warn', 'database-replica-outdated');
        else this.#context.log('error', 'database-writes-lost');
        this.#diverged = { id, whose };
        this.#reload();
        if (whose === 'own') this.#hooks.onOutdated();
      },
    });
    this.member.start();
  }

  #stopMember(): void {
    this.member?.stop();
    this.member = undefined;
  }

  #raiseEpoch(epoch: number): void {
    if (epoch <= this.epoch) return;
    this.epoch = epoch;
    this.#hooks.onEpoch();
  }

  #newIdentity(epoch: number): ReplicaIdentity {
    const { runtime, directoryNumber } = this.#context;
    this.#origin = 'made';
    return { folder: this.#identity?.folder ?? 'a', epoch, disk: randomId(runtime).toString(36), directoryNumber };
  }

  #idOf({ disk }: ReplicaIdentity): MemberId {
    return memberId({ node: this.#context.self, disk });
  }

  async #save(replica: ReplicaIdentity | undefined): Promise<void> {
    const { clusterId, generation } = this.#context;
    await this.#storage.write(this, {
      clusterId,
      generation,
      epoch: Math.max(this.epoch, replica?.epoch ?? 0),
      replica,
    });
    this.#identity = replica;
  }

  async #dropSpare(): Promise<void> {
    this.#incoming = undefined;
    await this.#storage.discard(this, this.#spare);
  }

  async #closeFolders(): Promise<void> {
    this.#stopMember();
    this.#log = undefined;
    this.#incoming = undefined;
    await this.#storage.close(this);
  }
}
