/** One command of a connection, from its arguments to its reply. It is the call that its handler gets. */
import { slotOf } from '@kvd/ring';
import { type Command, errorOf, type LongReply, type RespProtocol, type RespValue } from '@kvd/redis';
import { ORDERED_KEYS_MAX } from '../settings/client-limits.ts';
import { commonSlot } from '../keyspaces/database-layout.ts';
import { isReadOnly, keysOf, takesKeys } from '../commands/command-spec.ts';
import { commandChain } from '../commands/command-table.ts';
import { aloneOf, mayBlock, type Resolved } from '../commands/dispatch.ts';
import type { NodeServices } from '../driver/services.ts';
import type { ConsistencyOverrides } from '../keyspaces/consistency.ts';
import type { ReplyInPieces } from './reply-in-pieces.ts';
import type { Admitted, Cohort } from '../sessions/admission.ts';
import type { Place } from '../sessions/large-requests.ts';
import type { Session } from '../sessions/session.ts';
import type { Grouping, PipelinedCall } from '../commands/execution/pipeline.ts';
import type { QueuedCommand, QueueEntry, SlotQueues } from './slot-queues.ts';

/** With ORDERED ON, all commands on keys wait in this one queue. */
const ONLY_QUEUE = 0;
const NO_ENTRIES: readonly QueueEntry<RunningCommand>[] = [];
const NO_KEYS: readonly Buffer[] = [];

/** What the connection does once a handler has answered. */
export interface CommandOwner {
  readonly session: Session;
  readonly queues: SlotQueues<RunningCommand>;
  answered(entry: RunningCommand, value: RespValue): void;
}

export class RunningCommand implements PipelinedCall, QueuedCommand<RunningCommand>, Admitted {
  readonly #connection: CommandOwner;
  readonly services: NodeServices;
  readonly session: Session;
  readonly args: Command;
  readonly resolved: Resolved;
  readonly overrides: ConsistencyOverrides | undefined = undefined;
  readonly requestToken = undefined;
  readonly via = undefined;
  readonly local = false;
  readonly reply = (value: RespValue): void => this.#connection.answered(this, value);
  /** Empty if the command has no keys, or too many to list. */
  keys: readonly Buffer[] = NO_KEYS;
  slot: number | undefined = undefined;
  entries: readonly QueueEntry<RunningCommand>[] = NO_ENTRIES;
  waitsFor = 0;
  hasBegun = false;
  /** True if it and all that share its request are reads, so that it may run again. */
  isRepeatable = false;
  /** Above 0 while it waits for this much memory for its reply (postponed-commands.ts). */
  postponedBytes = 0;
  /** True if an earlier read of its request is postponed. */
  isOvertaken = false;
  grouping: Grouping = 'slot';
  failure: RespValue | undefined = undefined;
  hasKeys = false;
  /** True if the command has keys and may change them. */
  writes = false;
  /** Takes effect after all earlier commands of its connection and before all later ones. */
  alone = false;
  value: RespValue | undefined = undefined;
  /** True from the reply until it is sent, if it is an error or the reply of EXEC. */
  mayHoldError = false;
  weight = 0;
  /** Bytes of the command's arguments, overhead included. */
  requestBytes = 0;
  /** What the command counts towards the limit on all clients' commands. */
  load = 0;
  cohort: Cohort | undefined = undefined;
  /** The room that a large write holds once it has started. */
  place: Place | undefined = undefined;
  /** When the command arrived, or for a large one when it started; monotonic ms. */
  startedMs = 0;
  mayBlock = false;
  /** True if the command has waited for another client. Its time is then not counted. */
  hasBlocked = false;
  protocol: RespProtocol;
  /** True when CLIENT REPLY has switched the reply off. */
  silent = false;
  /** The rest of a long reply of which a part has been sent. */
  rest: LongReply | undefined = undefined;
  /** A long reply that comes in pieces. */
  pieces: ReplyInPieces | undefined = undefined;
  /** Set for a client with tracking. */
  onAnswered: (() => void) | undefined = undefined;

  constructor(connection: CommandOwner, services: NodeServices, args: Command, resolved: Resolved) {
    this.#connection = connection;
    this.services = services;
    this.session = connection.session;
    this.args = args;
    this.resolved = resolved;
    this.protocol = this.session.protocol;
    this.startedMs = this.session.lastActiveMs;
  }

  /** Unlike `writes`, also true for writes without keys, such as FLUSHDB. */
  get mayWrite(): boolean {
    return this.writes || (!this.hasKeys && this.resolved.spec?.flags.includes('write') === true);
  }

  get isTimed(): boolean {
    return this.hasKeys && !this.mayBlock;
  }

  /** Whether a part of its reply may have been sent. */
  get isHalfSent(): boolean {
    return this.pieces !== undefined || this.rest !== undefined;
  }

  get next(): RunningCommand | undefined {
    return this.entries[0]?.behind?.command;
  }

  restart(): void {
    this.#connection.queues.start(this);
  }

  /** Finds the command's keys, and what it has to wait for: the queues of their slots, or everything if it is `alone`. */
  classify(): void {
    const { spec } = this.resolved;
    if (spec === undefined) return;
    // A command may have 100,000 keys: do not even list them.
    const isLong = this.args.length - 1 > ORDERED_KEYS_MAX * (spec.keyStep ?? 1);
    const keys = isLong ? NO_KEYS : keysOf(spec, this.args);
    this.keys = keys;
    this.hasKeys = isLong ? takesKeys(spec) : keys.length > 0;
    this.writes = this.hasKeys && !isReadOnly(spec);
    const innermost = spec.behind && commandChain(this.args).at(-1)?.[0].spec;
    const alone = this.hasKeys ? (innermost ?? spec).alone : aloneOf(spec, this.args);
    this.alone = isLong || alone === true || (alone === 'behind-keys' && !this.#connection.queues.isEmpty);
    this.mayBlock = mayBlock(spec, this.args);
    this.alone ||= this.mayBlock;
    this.isRepeatable = this.hasKeys && !this.writes && !this.mayBlock && spec.flags.includes('readonly');
    if (this.alone || !this.hasKeys) return;
    this.slot = commonSlot(this.services, keys);
    const queue = this.session.isOrdered ? ONLY_QUEUE : this.slot;
    if (queue !== undefined) this.entries = [this.#entryIn(queue)];
    else this.entries = Array.from(new Set(keys.map((key) => slotOf(key))), (slot) => this.#entryIn(slot));
  }

  #entryIn(queue: number): QueueEntry<RunningCommand> {
    return { command: this, queue, behind: undefined, sibling: undefined };
  }
}

const SECRET_COMMANDS = new Set(['auth', 'hello', 'config|set', 'acl|setuser', 'acl|dryrun']);

/** Records the statistics of an answered command: its duration, whether it failed, and the slow log. */
export function measure(entry: RunningCommand, nowMs: number): void {
  const { session, services } = entry;
  const elapsedMs = entry.hasBlocked ? 0 : nowMs - entry.startedMs;
  const { times, slowLog, commandStats, admission } = session.clients;
  admission.answered(entry, elapsedMs);
  const { name } = entry.resolved;
  if (name !== '') {
    if (entry.resolved.spec === undefined) commandStats.reject(name);
    else commandStats.add(name, elapsedMs, errorOf(entry.value as RespValue) !== undefined);
  }
  if (slowLog.admits(elapsedMs, nowMs)) noteSlow(entry, elapsedMs, session, services);
  if (!entry.hasKeys) times.other.observe(elapsedMs);
  else if (entry.writes) times.write.observe(elapsedMs);
  else times.read.observe(elapsedMs);
}

/** Passwords and unknown commands are not logged. */
function noteSlow(entry: RunningCommand, tookMs: number, session: Session, services: NodeServices): void {
  if (entry.resolved.spec === undefined || commandChain(entry.args).some(([{ name }]) => SECRET_COMMANDS.has(name)))
    return;
  // It waits for other members, and an open console polls it. That would push out the entries that matter.
  if (entry.resolved.name === 'kvd.stats') return;
  const { address, name: clientName, clients } = session;
  clients.slowLog.note({ args: entry.args, tookMs, wallMs: services.nowMs(), address, clientName });
}
