/** One command of a connection on its way from its bytes to its reply; it is the call that its handler is given. */
import { type Call, isReadOnly, keysOf, takesKeys } from '../commands/command-spec.ts';
import { aloneOf, type Resolved } from '../commands/dispatch.ts';
import { type KeyOrder, keyHashes, type Ordered } from '../requests/key-order.ts';
import { ORDERED_KEYS_MAX } from '../resp/limits.ts';
import type { Command } from '../resp/decoder.ts';
import type { LongReply, RespProtocol } from '../resp/encoder.ts';
import { errorOf, type RespValue } from '../resp/value.ts';
import type { NodeServices } from '../requests/services.ts';
import type { ConsistencyOverrides } from '../keyspaces/consistency.ts';
import type { ReplyInPieces } from './reply-in-pieces.ts';
import type { Place } from '../sessions/large-requests.ts';
import type { Session } from '../sessions/session.ts';

const NO_HASHES: readonly number[] = [];
const NO_KEYS: readonly Buffer[] = [];

/** What the connection does once a handler has answered. */
export interface CommandOwner {
  readonly session: Session;
  answered(entry: RunningCommand, value: RespValue): void;
}

export class RunningCommand implements Call, Ordered {
  readonly #connection: CommandOwner;
  readonly services: NodeServices;
  readonly session: Session;
  readonly args: Command;
  readonly resolved: Resolved;
  readonly overrides: ConsistencyOverrides | undefined = undefined;
  readonly local = false;
  readonly reply = (value: RespValue): void => this.#connection.answered(this, value);
  keyHashes: readonly number[] = NO_HASHES;
  writes = false;
  waitsFor = 0;
  followers: Ordered[] | undefined = undefined;
  streamed = false;
  hasBegun = false;
  hasEnded = false;
  before: Ordered | undefined = undefined;
  behind: Ordered | undefined = undefined;
  nexts: Ordered[] | undefined = undefined;
  /** True if the command has keys. */
  ordered = false;
  /** Takes effect after all earlier commands of its connection and before all later ones. */
  alone = false;
  value: RespValue | undefined = undefined;
  /** True from the reply until it is sent, if it is an error or the reply of EXEC. */
  mayHoldError = false;
  weight = 0;
  /** Bytes of the command's words, overhead included. */
  requestBytes = 0;
  /** What the command counts in the gauge of all clients' commands. */
  load = 0;
  /** The room that a large write holds once it has started. */
  place: Place | undefined = undefined;
  /** When the command arrived, or for a large one when it started; monotonic ms. */
  startedMs = 0;
  protocol: RespProtocol;
  /** True when CLIENT REPLY has switched the reply off. */
  silent = false;
  /** The rest of a long reply of which a part has been sent. */
  rest: LongReply | undefined = undefined;
  /** A long reply that comes in pieces. */
  pieces: ReplyInPieces | undefined = undefined;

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
    return this.writes || (!this.ordered && this.resolved.spec?.flags.includes('write') === true);
  }

  /** `earlier`: the unanswered commands on keys. */
  order(earlier: KeyOrder): void {
    const { spec } = this.resolved;
    if (spec === undefined) return;
    // A command may have 100,000 keys: do not even list them.
    const isLong = this.args.length - 1 > ORDERED_KEYS_MAX * (spec.keyStep ?? 1);
    this.alone = spec.alone === true || isLong;
    const keys = isLong ? NO_KEYS : keysOf(spec, this.args);
    if (isLong ? !takesKeys(spec) : keys.length === 0) {
      const alone = aloneOf(spec, this.args);
      this.alone ||= alone === true || (alone === 'behind-keys' && !earlier.isEmpty);
      return;
    }
    if (!this.alone) this.keyHashes = keyHashes(keys);
    this.writes = !isReadOnly(spec);
    // With STORE, some commands have a second key.
    this.streamed = spec.streamed === true && this.keyHashes.length === 1;
    this.ordered = true;
  }
}

/** Records statistics when a command has its reply: its duration, whether it failed, and the slow log. */
const SECRET_COMMANDS = new Set(['auth', 'hello', 'config|set']);

export function measure(entry: RunningCommand, session: Session, services: NodeServices): void {
  const nowMs = services.runtime.clock.monotonicMs();
  const elapsedMs = nowMs - entry.startedMs;
  const { times, slowLog, commandStats, commands } = session.clients;
  if (entry.ordered) commands.answered(elapsedMs, nowMs);
  const { name } = entry.resolved;
  if (name !== '') {
    if (entry.resolved.spec === undefined) commandStats.reject(name);
    else commandStats.add(name, elapsedMs, errorOf(entry.value as RespValue) !== undefined);
  }
  if (slowLog.isSlow(elapsedMs)) noteSlow(entry, elapsedMs, session, services);
  if (!entry.ordered) times.other.observe(elapsedMs);
  else if (entry.writes) times.write.observe(elapsedMs);
  else times.read.observe(elapsedMs);
}

/** Passwords and unknown commands are not logged. */
function noteSlow(entry: RunningCommand, tookMs: number, session: Session, services: NodeServices): void {
  const { name, spec } = entry.resolved;
  if (spec === undefined || SECRET_COMMANDS.has(name)) return;
  const { address, name: clientName, clients } = session;
  clients.slowLog.note({ args: entry.args, tookMs, wallMs: services.nowMs(), address, clientName });
}
