/**
 * One command of a connection, from its arguments to its reply. The command's handler receives this object as its call.
 */
import { type Command, errorOf, isArray, type LongReply, type RespProtocol, type RespValue } from '@kvd/redis';
import { slotOf } from '@kvd/ring';
import type { ConsistencyOverrides } from '../cluster/keyspaces/consistency.ts';
import { commonSlot, layoutOf, shardOfKey, slotIn } from '../cluster/databases/database-layout.ts';
import { isReadOnly, keysOf, onlyKeyOf, takesKeys } from '../database/command-traits.ts';
import type { CommandSpec, DatabaseServices, Grouping, PipelinedCall, Resolved, Stage } from '../database/database.ts';
import { isScript } from '../database/scripts/shipping.ts';
import type { Rank } from '../database/write-ranks.ts';
import { type Admitted, type Cohort, loadOf } from '../sessions/admission.ts';
import type { Place } from '../sessions/large-requests.ts';
import type { Session } from '../sessions/session.ts';
import { ORDERED_KEYS_MAX } from '../settings/client-limits.ts';
import type { ReplyInPieces } from './reply-in-pieces.ts';
import type { QueuedCommand, QueueEntry, SlotQueues } from './slot-queues.ts';

/** With ORDERED ON, all commands on keys wait in this one queue. */
const ONLY_QUEUE = 0;
const NO_KEYS: readonly Buffer[] = [];

/** Starts a command, and receives its reply. */
export interface CommandOwner {
  readonly session: Session;
  readonly queues: SlotQueues<RunningCommand>;
  answered(entry: RunningCommand, value: RespValue): void;
}

export class RunningCommand implements PipelinedCall, QueuedCommand<RunningCommand>, Admitted {
  readonly #owner: CommandOwner;
  readonly services: DatabaseServices;
  readonly session: Session;
  readonly args: Command;
  readonly resolved: Resolved;
  readonly overrides: ConsistencyOverrides | undefined = undefined;
  readonly local = false;
  readonly reply: (value: RespValue) => void = this.#reply.bind(this);
  /** Bytes of the command's arguments, overhead included. */
  readonly requestBytes: number;
  /** `other` means that the command has no keys. */
  kind: 'read' | 'write' | 'other' = 'other';
  /**
   * What the command waits for: nothing (`none`), the earlier commands on its slots (`slot`), all earlier commands
   * (`barrier`), or all earlier commands and possibly another client (`blocking`).
   */
  order: 'none' | 'slot' | 'barrier' | 'blocking' = 'none';
  #keys: readonly Buffer[] | undefined = NO_KEYS;
  slot: number | undefined = undefined;
  entry: QueueEntry<RunningCommand> | undefined = undefined;
  waitsFor = 0;
  /**
   * Set for a write that is ordered by rank (rank-order.ts). `number` is its position among such writes of its
   * connection.
   */
  rank: Rank | undefined = undefined;
  number = 0;
  /** While rank-order.ts holds this command back, the `number` of the last write that it waits for. Otherwise 0. */
  awaited = 0;

  stage: Stage = 'waiting';
  /** True if this command and all commands that share its request are reads, so that it may run again. */
  isRepeatable = false;
  grouping: Grouping = 'slot';
  failure: RespValue | undefined = undefined;
  /** The units of load that this command counts towards the node's admission limit (admission.ts). */
  load = 0;
  cohort: Cohort | undefined = undefined;
  /** The reservation that a large write holds while it runs: see large-requests.ts. */
  place: Place | undefined = undefined;
  /**
   * When the command arrived, or when it started if it is large. Infinity once it has blocked, so that its duration is
   * not counted.
   */
  startedMs = 0;
  /** Called when the command is answered. Set only for a client with CLIENT TRACKING. */
  onAnswered: (() => void) | undefined = undefined;

  value: RespValue | undefined = undefined;
  hasFailed = false;
  /** The size of the reply. While the command waits for memory for its reply, this is the expected size. */
  weight = 0;
  protocol: RespProtocol;
  /** True when CLIENT REPLY has switched the reply off. */
  silent = false;
  /** The unsent remainder of a long reply. The start of the reply may have been sent already. */
  rest: LongReply | ReplyInPieces | undefined = undefined;

  constructor(owner: CommandOwner, services: DatabaseServices, args: Command, resolved: Resolved, requestBytes = 0) {
    this.#owner = owner;
    this.services = services;
    this.session = owner.session;
    this.args = args;
    this.resolved = resolved;
    this.requestBytes = requestBytes;
    this.protocol = this.session.protocol;
    this.startedMs = this.session.lastActiveMs;
    if (resolved.spec !== undefined) this.#classify(resolved.spec);
    this.load = loadOf(this);
  }

  /** Whether the command may write. This includes writes without keys, such as FLUSHDB. */
  get mayWrite(): boolean {
    return this.kind === 'write' || (this.kind === 'other' && this.resolved.spec?.flags.includes('write') === true);
  }

  /** The command's keys. The list is empty if the command has no keys, or more than ORDERED_KEYS_MAX. */
  get keys(): readonly Buffer[] {
    return (this.#keys ??= keysOf(this.resolved.spec as CommandSpec, this.args));
  }

  get isTimed(): boolean {
    return this.kind !== 'other' && this.order !== 'blocking';
  }

  get next(): RunningCommand | undefined {
    const next = this.entry?.behind?.command;
    return next?.awaited === 0 ? next : undefined;
  }

  restart(): void {
    this.#owner.queues.start(this);
  }

  #reply(value: RespValue): void {
    this.#owner.answered(this, value);
  }

  /** Finds the command's keys, and what it has to wait for. */
  #classify(spec: CommandSpec): void {
    // A command may have 100,000 keys. Above ORDERED_KEYS_MAX, the keys are not listed, to save the work.
    const isLong = this.args.length - 1 > ORDERED_KEYS_MAX * (spec.keyStep ?? 1);
    const onlyKey = isLong ? undefined : onlyKeyOf(spec, this.args);
    if (!isLong) this.#keys = undefined;
    const hasKeys = isLong ? takesKeys(spec) : onlyKey !== undefined || this.keys.length > 0;
    if (hasKeys) this.kind = isReadOnly(spec) ? 'read' : 'write';
    // KVD.WITH is ordered like the command that it runs. A script that declares no keys may use any key, so it waits
    // for all earlier commands.
    const inner = spec.behind && this.services.commandTable.chain(this.args).at(-1);
    const { alone, mayBlock, rank } = inner?.[0].spec ?? spec;
    const args = inner?.[1] ?? this.args;
    const mayUseAny = isLong || (!hasKeys && isScript(args));
    const isBarrier = mayUseAny || alone === true || (alone === 'behind-keys' && !this.#owner.queues.isEmpty);
    this.order = mayBlock?.(args) ? 'blocking' : isBarrier ? 'barrier' : hasKeys ? 'slot' : 'none';
    this.isRepeatable = this.kind === 'read' && this.order !== 'blocking';
    if (this.order !== 'slot') return;
    this.slot = onlyKey === undefined ? commonSlot(this.services, this.keys) : slotIn(this.services, onlyKey);
    // All commands of a consistent database share one queue, unless the client gives up their order across shards.
    const shards = this.session.isOrdered === false ? layoutOf(this.services.generation()).shards : 1;
    if (shards > 1) this.slot = shardOfKey(onlyKey ?? (this.keys[0] as Buffer), shards);
    const hasRanks = rank !== undefined && this.session.isOrdered === undefined;
    if (hasRanks && layoutOf(this.services.generation()).name === 'spread') this.rank = rank;
    const queue = this.session.isOrdered ? ONLY_QUEUE : this.slot;
    if (queue !== undefined) this.#addEntry(queue);
    else for (const slot of [...new Set(this.keys.map((key) => slotOf(key)))].reverse()) this.#addEntry(slot);
  }

  #addEntry(queue: number): void {
    this.entry = { command: this, queue, other: this.entry, behind: undefined, sibling: undefined };
  }
}

const SECRET_COMMANDS = new Set(['auth', 'hello', 'config|set', 'acl|setuser', 'acl|dryrun']);

/** Records the statistics of an answered command: its duration, whether it failed, and the slow log. Returns the duration. */
export function measure(entry: RunningCommand, nowMs: number): number {
  const { session, services } = entry;
  const elapsedMs = nowMs > entry.startedMs ? nowMs - entry.startedMs : 0;
  const { times, slowLog, commandStats, admission } = session.clients;
  admission.answered(entry, elapsedMs);
  const { name, spec } = entry.resolved;
  if (entry.hasFailed) countFailure(entry, elapsedMs);
  // A command that is only queued has no spec. It counts when EXEC has run it.
  else if (spec !== undefined) commandStats.add(name, elapsedMs, false);
  if (spec?.queuedNames !== undefined) countQueued(entry, spec.queuedNames);
  if (slowLog.admits(elapsedMs, nowMs)) noteSlow(entry, elapsedMs, session, services);
  times[entry.kind].observe(elapsedMs);
  return elapsedMs;
}

/**
 * Matches the errors that count as a rejected command. Redis gives these errors before it calls a command, unless they
 * come from within a script, a transaction or HELLO.
 */
const REJECTIONS = /^(?:NOAUTH|OOM|CROSSSLOT) /;

/**
 * Counts a command that ended with an error as rejected or as failed. As in Redis, an unknown command or subcommand is
 * not counted.
 */
function countFailure(
  { resolved: { name, spec }, args, value, session, services }: RunningCommand,
  elapsedMs: number,
): void {
  const { commandStats } = session.clients;
  if (name === '' || (args.length > 1 && services.commandTable.find(name)?.spec.subcommands !== undefined)) return;
  const isWithinCall = spec?.group === 'scripting' || spec?.queuedNames !== undefined || name === 'hello';
  const isRejected = spec === undefined || (!isWithinCall && REJECTIONS.test(errorOf(value as RespValue) as string));
  if (isRejected) commandStats.reject(name);
  else commandStats.add(name, elapsedMs, true);
}

/** Counts the commands of an EXEC, if they have run, and the errors among their replies. */
function countQueued({ value, session: { clients } }: RunningCommand, names: readonly string[]): void {
  if (value === undefined || !isArray(value)) return;
  for (let i = 0; i < value.length; i++) {
    const error = errorOf(value[i] as RespValue);
    if (error !== undefined) clients.countError(error);
    clients.commandStats.addUntimed(names[i] as string, 1, Number(error !== undefined));
  }
}

/** Adds the command to the slow log. Unknown commands, and commands that may contain passwords, are left out. */
function noteSlow(entry: RunningCommand, tookMs: number, session: Session, services: DatabaseServices): void {
  if (
    entry.resolved.spec === undefined ||
    services.commandTable.chain(entry.args).some(([{ name }]) => SECRET_COMMANDS.has(name))
  )
    return;
  // KVD.STATS waits for other members, and an open console polls it. Logging it would push out the entries that matter.
  if (entry.resolved.name === 'kvd.stats') return;
  const { address, name: clientName, clients } = session;
  clients.slowLog.note({ args: entry.args, tookMs, wallMs: services.nowMs(), address, clientName });
}
