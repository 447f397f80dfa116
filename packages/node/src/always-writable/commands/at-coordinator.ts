/**
 * The entry node's side of commands that run at the coordinator of their slot, with access to all of the slot's data.
 *
 *   a query or a write with the arguments ─► replica/commands/ runs each of them ─► replies in the client's protocol
 */
import { Buffer } from 'node:buffer';
import { bytesIn, type Read, type RespProtocol, type RespValue, type Steps } from '@kvd/redis';
import {
  type CommandsOperation,
  type Consistency,
  type SeenKey,
  type SequenceResult,
  sequenceResults,
  VersionVector,
} from '@kvd/replication';
import { compactCommands, valueBytesOf } from '@kvd/replication/internal';
import { commonSlot } from '../../cluster/databases/database-layout.ts';
import { argumentProblem, keyProblem } from '../../database/argument-checks.ts';
import { isReadOnly, keysOf } from '../../database/command-traits.ts';
import { type Call, type CommandSpec, derivedCall, type Handler } from '../../database/database.ts';
import { encoded } from '../../database/encoded-replies.ts';
import { withKeyPinned } from '../../database/eviction/cache-use.ts';
import { afterEarlierMessages, isPublishCommand } from '../../database/messages/publish.ts';
import { replyFrom, replyOfError } from '../../database/reply-errors.ts';
import { onceCommand } from '../../database/request-ids.ts';
import { isScript, ship } from '../../database/scripts/shipping.ts';
import { ErrorReply, isOverLimit } from '../../resources/error-reply.ts';
import { SMALL_REQUEST_BYTES } from '../../resources/memory-account.ts';
import { memoryPlan } from '../../resources/memory-plan.ts';
import { tooManyBytes } from '../../resources/request-budget.ts';
import { TIMEOUT_MS_MAX } from '../../settings/config.ts';
import { PUSHES } from '../replica/commands/large-pushes.ts';
import { REMOVALS } from '../replica/commands/large-removals.ts';
import { MERGES_VERSION } from '../requests/command-classes.ts';
import { hasScripts, PIPELINED } from '../requests/internal-operations.ts';
import type { QueryOutcome, RequestOptions, WriteFailure } from '../requests/request.ts';
import { clusterOf } from './cluster-access.ts';
import { CROSS_SLOT_ERROR, readFailed, writeFailed } from './failures.ts';
import { consistencyOf, ofReads, requestsOf, watchOf } from './key-requests.ts';
import { collect, REST_LOST, replyInPieces } from './reply-pieces.ts';
import {
  ARGUMENTS_AT_ONCE,
  needsSteps,
  pushInSteps,
  type RunStep,
  removeInSteps,
  runInSteps,
} from './steps/in-steps.ts';
import { hasCount, popInSteps } from './steps/large-pops.ts';
import { withSteps } from './steps/several-writes.ts';

const NOT_WATCHED: readonly SeenKey[] = [];
const SCRIPT_TIMEOUTS = 3;
const PIPELINE_END = [Buffer.from(PIPELINED)];

/** Returns the handler for a command that is always sent to the coordinator of its keys. */
export function atCoordinator(spec: CommandSpec): Handler {
  const isRead = isReadOnly(spec);
  const mayNeedSteps = spec.name in REMOVALS || spec.pop !== undefined;
  return (call) => {
    const keys = keysOf(spec, call.args);
    // A call without keys has an invalid key count. Run the command here to get its error reply. The command fails
    // before it reads anything, so it needs no store.
    if (keys.length === 0) return call.reply(replyFrom(undefined as never, spec.run as Read, call.args));
    const assuredBytes = memoryPlan(call.services.config).assuredWrittenBytes;
    const isLong =
      spec.steps !== undefined && (call.args.length > ARGUMENTS_AT_ONCE || bytesIn(call.args) > assuredBytes);
    const steps = isLong ? spec.steps?.(call.args) : undefined;
    if (steps !== undefined && needsSteps(call.args, steps, assuredBytes)) return addLarge(call, spec, keys, steps);
    const request = { commands: [call.args], keys, isReadOnly: isRead, takesPieces: true };
    runThere(mayNeedSteps ? stepsIfTooMuch(call, spec, keys) : call, request, (replies) =>
      call.reply(replies?.[0] as RespValue),
    );
  };
}

/** Adds many elements in steps. A few large elements are added atomically if there is enough memory. */
function addLarge(call: Call, { name }: CommandSpec, keys: readonly Buffer[], steps: Steps): void {
  const { args, services } = call;
  const isPush = name in PUSHES && !clusterOf(services).versions.hasMemberBelow(MERGES_VERSION);
  const inSteps = (): void => stepwise(call, keys, steps, isPush ? pushInSteps : runInSteps);
  if (needsSteps(args, steps) || !services.memory.affords(bytesIn(args), 0)) return inSteps();
  runOneThere(call, { commands: [args], keys, isReadOnly: false }, (reply) =>
    isOverLimit(reply) ? inSteps() : call.reply(reply),
  );
}

/**
 * Wraps the call of a command that removes elements. The command is first tried atomically. If it is refused for its
 * size, the wrapper runs it in steps where the command allows that.
 */
function stepsIfTooMuch(call: Call, { name, pop }: CommandSpec, keys: readonly Buffer[]): Call {
  const removal = REMOVALS[name];
  const reply = (refusal: RespValue): void => {
    if (!isOverLimit(refusal)) call.reply(refusal);
    else if (removal !== undefined) stepwise(call, keys, removal, removeInSteps);
    else if (pop !== undefined && hasCount(call.args, pop)) stepwise(call, keys, pop, popInSteps);
    else call.reply(refusal);
  };
  return derivedCall(call, { reply });
}

/** Runs a command in steps. A command with a request id goes on without its client, whose retry gets the result. */
export function stepwise<How>(
  call: Call,
  keys: readonly Buffer[],
  how: How,
  runAll: (call: Call, how: How, run: RunStep) => void,
  numbered?: { sender(call: Call): RunStep },
): void {
  withKeyPinned(call, keys[0] as Buffer, (pinned) => {
    const steps = withSteps(pinned, { outlivesClient: numbered !== undefined });
    const plain: RunStep = (args, reply) => runOneThere(steps, { commands: [args], keys, isReadOnly: false }, reply);
    runAll(steps, how, numbered?.sender(steps) ?? plain);
  });
}

/**
 * Receives the reply to each command, or undefined if a watched key has changed. `context` is the context of the first
 * key after the commands have run.
 */
export type OnReplies = (replies: readonly RespValue[] | undefined, context?: Uint8Array) => void;

export interface CommandsThere {
  readonly commands: readonly (readonly Buffer[])[];
  /** The keys of the commands. There must be at least one. */
  readonly keys: readonly Buffer[];
  readonly isReadOnly: boolean;
  readonly watched?: readonly SeenKey[];
  /**
   * The RESP version in which the replies are encoded.
   * @default the client's version
   */
  readonly protocol?: RespProtocol;
  /** True if a long reply may come in pieces. Otherwise it is collected first. */
  readonly takesPieces?: boolean;
  /** True if the commands can also run separately. The coordinator then refuses them if they are too much for one turn. */
  readonly isPipelined?: boolean;
  readonly options?: RequestOptions;
  /** The seed for `math.random` in scripts. If absent, each script gets a new seed. */
  readonly seed?: number;
  /** Called if the request does not succeed. Returns true if it takes over, so that the client gets no error. */
  readonly recover?: (failure: WriteFailure) => boolean;
}

/** Whether the request certainly did nothing because no owner could coordinate it. A fallback may still serve single keys. */
export function lacksOwner({ status, reason }: WriteFailure): boolean {
  return status === 'failed' && (reason === 'unreachable' || reason === 'refused' || reason === 'filling');
}

/** Whether the request certainly did nothing because it cannot run as a whole. Smaller ones may succeed. */
export function isRejected({ status, reason }: WriteFailure): boolean {
  return status === 'failed' && (reason === 'rejected' || reason === 'limit');
}

/**
 * Returns a `recover` callback for a failed request. The callback calls `separately` if the request cannot run as a
 * whole, or if `mayFallBack` is set and no owner could coordinate the request.
 */
export function orElse(separately: () => void, mayFallBack: boolean): (failure: WriteFailure) => boolean {
  return (failure) => {
    const mayRecover = isRejected(failure) || (mayFallBack && lacksOwner(failure));
    if (mayRecover) separately();
    return mayRecover;
  };
}

/**
 * Like `runThere`, for one command. `done` receives its reply. If the request fails, `done` receives the error instead
 * of the client.
 */
export function runOneThere(call: Call, request: CommandsThere, done: (reply: RespValue) => void): void {
  runThere(derivedCall(call, { reply: done }), request, (replies) => done(replies?.[0] as RespValue));
}

/**
 * Runs commands at the coordinator of their slot. `done` gets the reply to each command, or undefined if a watched key
 * has changed. If the whole request fails, the client gets the error.
 */
export function runThere(call: Call, request: CommandsThere, done: OnReplies): void {
  const problem = problemOf(call, request);
  if (problem !== undefined) return call.reply(problem);
  if (request.commands.some(isScript)) afterEarlierMessages(call, () => sendScripts(call, request, done));
  else if (request.commands.some(isPublishCommand)) afterEarlierMessages(call, () => send(call, request, done));
  else send(call, request, done);
}

/**
 * Returns the consistency with a longer timeout, unless the client has set its own TIMEOUT. A script or a large request
 * can take seconds to run, and replicas can take half as long to merge its changes.
 */
function withScriptTimeout(call: Call, consistency: Consistency): Consistency {
  if ((call.overrides?.timeoutMs ?? call.session.overrides.timeoutMs) !== undefined) return consistency;
  return { ...consistency, timeoutMs: Math.min(SCRIPT_TIMEOUTS * consistency.timeoutMs, TIMEOUT_MS_MAX) };
}

function sendScripts(call: Call, request: CommandsThere, done: OnReplies): void {
  ship(call, request, (shipped) => {
    const recover = (failure: WriteFailure): boolean => {
      if (failure.cause !== 'script-unknown') return request.recover?.(failure) === true;
      send(call, { ...request, commands: compactCommands(shipped(true)) }, done);
      return true;
    };
    send(call, { ...request, commands: compactCommands(shipped(false)), recover }, done);
  });
}

function send(call: Call, request: CommandsThere, done: OnReplies): void {
  const { keys, isReadOnly: isRead, watched = NOT_WATCHED, protocol = call.protocol } = request;
  const key = keys[0] as Buffer;
  const consistency = consistencyOf(call, key);
  if ('refusal' in consistency) return call.reply(consistency.refusal);
  let commands = request.isPipelined ? [...request.commands, PIPELINE_END] : request.commands;
  if (call.request !== undefined && !isRead) commands = [onceCommand(call.request, key), ...commands];
  const operation: CommandsOperation = { type: 'commands', commands, protocol, isReadOnly: isRead, watched };
  const [bytes, assuredBytes] = [valueBytesOf(operation), memoryPlan(call.services.config).assuredWrittenBytes];
  // Refuse the request here, because the coordinator would refuse it only after allocating the memory. A single command
  // is exempt, because a RESTORE must run its own checks.
  if (!isRead && commands.length > 1 && !call.services.memory.affords(bytes, assuredBytes))
    return call.reply(replyOfError(tooManyBytes(assuredBytes)));
  const isLong = hasScripts(operation) || bytes > SMALL_REQUEST_BYTES;
  const timed = isLong ? withScriptTimeout(call, consistency) : consistency;
  const answered = (outcome: QueryOutcome): void => {
    if (outcome.status !== 'ok') {
      if (!request.recover?.(outcome)) call.reply(isRead ? readFailed(outcome) : writeFailed(outcome, call.services));
      return;
    }
    if (!isRead) call.session.writes.note(call.services, key, consistency, outcome);
    if (outcome.result.value === undefined) return done(undefined);
    if (isRead) watchOf(call, key)?.noteRead(VersionVector.decode(outcome.context));
    const results = sequenceResults(outcome.result);
    if (results.length === request.commands.length) return done(results.map(replyOf), outcome.context);
    const reply = replyInPieces(call, key, consistency, results);
    if (request.takesPieces) done([reply]);
    else collect(call, reply, (whole) => (whole === undefined ? call.reply(REST_LOST) : done([whole])));
  };
  if (isRead) requestsOf(call).query(key, operation, ofReads(timed), answered, request.options);
  else requestsOf(call).write(key, operation, timed, answered, request.options);
}

function replyOf(result: SequenceResult): RespValue {
  return 'rejected' in result ? ErrorReply.parse(result.rejected) : encoded(result.value as Uint8Array);
}

function problemOf(call: Call, { commands, keys }: CommandsThere): RespValue | undefined {
  for (const key of keys) {
    const problem = keyProblem(key);
    if (problem !== undefined) return problem;
  }
  if (keys.length > 1 && commonSlot(call.services, keys) === undefined) return CROSS_SLOT_ERROR;
  for (const args of commands) {
    const problem = argumentProblem(call, args);
    if (problem !== undefined) return problem;
  }
  return undefined;
}
