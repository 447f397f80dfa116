/**
 * Commands that are run where their keys are: at the coordinator of the slot, on all that it holds of them. This
 * applies to all commands on collections and all commands of a transaction.
 *
 *   client ─► handler: one operation with the words of the command ─► coordinator: `run` of its spec ─► the reply, in the client's protocol
 */
import { Buffer } from 'node:buffer';
import {
  type CommandsOperation,
  type Consistency,
  decodeAddress,
  encodeAddress,
  encodeRecord,
  KEY_TYPES,
  type KeyType,
  partAddress,
  type ReadOutcome,
  ReplicationError,
  type SeenKey,
  type SequenceResult,
  sequenceResults,
  VersionVector,
  type WriteOperation,
  type WriteOutcome,
} from '@kvd/replication';
import { slotOf } from '@kvd/ring';
import type { LookedAt } from '../../requests/node-parts.ts';
import { type NodeServices, wrappedServices } from '../../requests/services.ts';
import { type RespProtocol, RespWriter } from '../../resp/encoder.ts';
import { collectPieces, failure, type RespValue, type RestOfReply, type ValueInPieces } from '../../resp/value.ts';
import { noteRead } from '../../sessions/queued.ts';
import { Session } from '../../sessions/session.ts';
import { LongRead } from '../../shard/long-read.ts';
import type { OpenRead, OpenReads } from '../../shard/open-reads.ts';
import { PIPELINED, type UnfinishedCommands } from '../../shard/replica-contract.ts';
import { bytesIn } from '../../shard/request-budget.ts';
import { PASSED_IN_ALL, Refused, TOO_MANY_TO_PASS, TooMuch } from '../../shard/transaction-limits.ts';
import type { Run, Transaction } from '../../shard/transaction.ts';
import { type Call, type CommandGroup, type CommandSpec, isReadOnly, keysOf } from '../command-spec.ts';
import { resolve, run } from '../dispatch.ts';
import { bytesOfReply, numberAt } from '../common/encoded-replies.ts';
import { isTooMuch, needsSteps, runInSteps, type RunStep, WORDS_AT_ONCE } from './in-steps.ts';
import { hasCount, popInSteps } from './large-pops.ts';
import { REMOVAL_STEP, removeInSteps, removeSome } from './large-removals.ts';
import { keyProblem, ofReads, sizeProblem, watchOf, withConsistency, written } from '../common/records.ts';
import { CROSS_SLOT, notAvailable, readFailed, writeFailed } from '../common/reply-errors.ts';
import { withSteps } from '../common/several-writes.ts';

const NOTHING = Buffer.alloc(0);

/** A spec whose command is run at the coordinator of its keys. */
export function atCoordinator(spec: Omit<CommandSpec, 'handler'> & Required<Pick<CommandSpec, 'run'>>): CommandSpec {
  const isRead = isReadOnly(spec as CommandSpec);
  const isStreamed = !isRead && spec.firstKey === 1 && spec.lastKey === 1;
  return {
    ...spec,
    ...(isStreamed && { streamed: true }),
    handler: (call) => {
      const keys = keysOf(spec as CommandSpec, call.args);
      if (keys.length === 0) return call.reply(whyWithoutKeys(spec.run, call.args));
      const steps = call.args.length > WORDS_AT_ONCE ? spec.steps?.(call.args) : undefined;
      if (steps !== undefined && needsSteps(call.args, steps)) return stepwise(call, keys, steps, runInSteps);
      const what = { commands: [call.args], keys, isReadOnly: isRead, takesPieces: true };
      const mayNeedSteps = spec.removal !== undefined || spec.pop !== undefined;
      runThere(mayNeedSteps ? stepsIfTooMuch(call, spec, keys) : call, what, (replies) =>
        call.reply(replies?.[0] as RespValue),
      );
    },
  };
}

/** The call for the atomic attempt at a removal. If that is refused for its size, the command runs in steps. */
function stepsIfTooMuch(
  call: Call,
  { removal, pop }: Pick<CommandSpec, 'removal' | 'pop'>,
  keys: readonly Buffer[],
): Call {
  const reply = (refusal: RespValue): void => {
    if (!isTooMuch(refusal)) call.reply(refusal);
    else if (removal !== undefined) stepwise(call, keys, removal, removeInSteps);
    else if (pop !== undefined && hasCount(call.args, pop)) stepwise(call, keys, pop, popInSteps);
    else call.reply(refusal);
  };
  return { ...call, reply };
}

function stepwise<How>(
  call: Call,
  keys: readonly Buffer[],
  how: How,
  runAll: (call: Call, how: How, run: RunStep) => void,
): void {
  const steps = withSteps(call, keys[0] as Buffer);
  runAll(steps, how, (args, reply) =>
    runThere({ ...steps, reply }, { commands: [args], keys, isReadOnly: false }, (replies) =>
      reply(replies?.[0] as RespValue),
    ),
  );
}

/** The error for an invalid number of keys. The command reports it before it looks at any key. */
function whyWithoutKeys(command: Run, args: readonly Buffer[]): RespValue {
  try {
    return command(undefined as unknown as Transaction, args) as RespValue;
  } catch (error) {
    if (error instanceof Refused) return failure(error.message);
    throw error;
  }
}

export interface CommandsThere {
  readonly commands: readonly (readonly Buffer[])[];
  /** At least one key. */
  readonly keys: readonly Buffer[];
  readonly isReadOnly: boolean;
  readonly watched?: readonly SeenKey[];
  /** @default that of the client */
  readonly protocol?: RespProtocol;
  /** True if a long reply may come in pieces. Otherwise it is collected first. */
  readonly takesPieces?: boolean;
}

/**
 * `done` gets the reply to each command, or undefined if a watched key has changed. If the whole request fails, the
 * client gets the error.
 */
export function runThere(
  call: Call,
  what: CommandsThere,
  done: (replies: readonly RespValue[] | undefined) => void,
): void {
  const { commands, keys, isReadOnly: isRead, watched = [], protocol = call.protocol } = what;
  const [key] = keys as [Buffer];
  const problem = problemOf(call, what);
  if (problem !== undefined) return call.reply(problem);
  const operation: CommandsOperation = { type: 'commands', commands, protocol, isReadOnly: isRead, watched };
  const settled = (outcome: WriteOutcome, consistency: Consistency): void => {
    if (outcome.status !== 'ok') {
      return call.reply(isRead ? readFailed(outcome) : writeFailed(outcome, () => call.services.members()));
    }
    if (outcome.result.value === undefined) return done(undefined);
    const read = isRead ? watchOf(call, key) : undefined;
    if (read !== undefined) noteRead(read, VersionVector.decode(outcome.context));
    const results = sequenceResults(outcome.result);
    if (results.length === commands.length) return done(results.map(replyOf));
    const [bytes, place] = results.map((result) => ('rejected' in result ? NOTHING : (result.value ?? NOTHING)));
    const rest = restOf(call, key, consistency, String(place));
    const reply = { kind: 'pieces', bytes: bytes as Uint8Array, rest } as const;
    if (what.takesPieces) done([reply]);
    else collect(call, reply, (whole) => (whole === undefined ? call.reply(REST_LOST) : done([whole])));
  };
  withConsistency(call, key, (consistency) => {
    const done = (outcome: WriteOutcome): void => settled(outcome, consistency);
    if (isRead) call.services.write(key, operation, ofReads(consistency), done);
    else written(call, key, consistency, operation, done);
  });
}

/**
 * Collects a long reply, unless it announces more items than a transaction may have. A few bytes of arguments can ask
 * for a hundred million random members. It stops when the client has gone.
 */
function collect({ session }: Call, first: ValueInPieces, done: (whole: RespValue | undefined) => void): void {
  const { rest } = first;
  if (numberAt(bytesOfReply(first)).value > PASSED_IN_ALL) {
    rest.drop();
    return done(failure(TOO_MANY_TO_PASS));
  }
  const whileWanted: RestOfReply = {
    get isOver() {
      return rest.isOver;
    },
    next: (take) => {
      if (session.writeOptions.pipeline?.isClientGone !== true) return rest.next(take);
      rest.drop();
      take(undefined);
    },
    drop: rest.drop,
  };
  collectPieces({ ...first, rest: whileWanted }, done);
}

export const REST_LOST = failure(
  'NOREPLICAS kvd: the node that told of the collection was lost before the end; try again',
);

/** `place`: the node that has the rest of the reply, and the name of the rest on that node. */
function restOf({ services }: Call, key: Buffer, consistency: Consistency, place: string): RestOfReply {
  const [at = '', first = ''] = place.split(' ');
  let name = first;
  const fromThere = ofReads({ ...consistency, r: 1, pr: 0, mode: 'sloppy' });
  const ask = (words: readonly string[], done: (outcome: WriteOutcome) => void): void => {
    const commands = [words.map((word) => Buffer.from(word))];
    const operation: CommandsOperation = { type: 'commands', commands, protocol: 2, isReadOnly: true, watched: [] };
    services.write(key, operation, fromThere, done, { at });
  };
  const rest = {
    isOver: false,
    next: (done: (piece: Uint8Array | undefined) => void): void =>
      ask([NEXT_PIECE, name], (outcome) => {
        const results = outcome.status === 'ok' ? sequenceResults(outcome.result) : [];
        const [bytes, next] = results.map((result) => ('rejected' in result ? undefined : result.value));
        if (next === undefined) rest.isOver = true;
        else name = String(next).split(' ')[1] as string;
        // The reply was dropped while this piece was made. The rest has a new name now, so drop it again.
        if (next !== undefined && rest.isOver) rest.drop();
        done(bytes);
      }),
    drop: (): void => {
      rest.isOver = true;
      ask([NEXT_PIECE, name, 'DROP'], () => undefined);
    },
  };
  return rest;
}

function replyOf(result: SequenceResult): RespValue {
  return 'rejected' in result ? failure(result.rejected) : { kind: 'encoded', bytes: result.value as Uint8Array };
}

function problemOf(call: Call, { commands, keys }: CommandsThere): RespValue | undefined {
  const slot = slotOf(keys[0] as Buffer);
  for (const key of keys) {
    const problem = keyProblem(key);
    if (problem !== undefined) return problem;
    if (slotOf(key) !== slot) return CROSS_SLOT;
  }
  for (const words of commands) {
    for (const word of unwrapped(words).args) {
      const isTooLong = word.length > call.services.config.maxValueBytes && !isPayload(words, word);
      const problem = isTooLong && sizeProblem(call, keys[0] as Buffer, word);
      if (problem) return problem;
    }
  }
  return undefined;
}

/** The DUMP payload of a collection may be longer than a value may be. RESTORE checks each of its elements. */
function isPayload(words: readonly Buffer[], word: Buffer): boolean {
  return word === words[3] && resolve(words).name === 'restore';
}

/** Groups whose commands can be element of a transaction: they are about keys and nothing else. */
const ON_KEYS: ReadonlySet<CommandGroup> = new Set([
  'string',
  'generic',
  'hash',
  'set',
  'sorted-set',
  'list',
  'geo',
  'hyperloglog',
]);

/** Whether the command can be run beside others at the coordinator of its keys. */
export function mayRunThere(spec: CommandSpec): boolean {
  return ON_KEYS.has(spec.group) && !spec.alone;
}

/** The coordinator's side: runs the commands, and answers with their replies. */
export function commandsAtCoordinator(
  services: () => NodeServices,
  openReads: OpenReads,
): (transaction: Transaction, operation: CommandsOperation) => readonly SequenceResult[] | UnfinishedCommands {
  const writer = new RespWriter();
  const session = new Session();
  return (transaction, operation) => {
    const protocol = operation.protocol === 3 ? 3 : 2;
    const replies: SequenceResult[] = [];
    for (const words of operation.commands) {
      const args = words.map((word) => (Buffer.isBuffer(word) ? word : Buffer.from(word)));
      const name = String(args[0]);
      if (name === NEXT_PIECE) return nextPiece(openReads, args);
      if (name === PIPELINED) break;
      const reply = replyTo(transaction, args, { services, session });
      if (reply instanceof LongRead) {
        transaction.budget.lift();
        return inPieces(reply, protocol, (open) => `${services().config.id} ${openReads.put(open)}`);
      }
      // A reply is in memory twice: encoded here, and in the message that carries it.
      transaction.budget.keep(2 * bytesIn(reply));
      writer.write(reply as RespValue, protocol);
      replies.push({ applied: true, value: writer.take() });
    }
    return replies;
  };
}

/** An internal command between nodes: gives the next piece of a long reply, or drops the rest. */
const NEXT_PIECE = 'next-piece';

/** `keep` stores the open read for the request for the next piece, and returns where it is. */
function inPieces(read: LongRead, protocol: RespProtocol, keep: (open: OpenRead) => string): OpenRead {
  const open = {
    goOn: (): readonly SequenceResult[] | undefined => {
      const piece = read.goOn(protocol);
      if (piece === undefined) return undefined;
      const told = { applied: true, value: piece.bytes };
      return piece.isLast ? [told] : [told, { applied: true, value: Buffer.from(keep(open)) }];
    },
    close: () => read.close(),
  };
  return open;
}

function nextPiece(openReads: OpenReads, [, name, isDropped]: readonly Buffer[]): readonly SequenceResult[] | OpenRead {
  const open = openReads.take(String(name));
  if (open !== undefined && isDropped === undefined) return open;
  open?.close();
  return [{ rejected: 'ERR kvd: the rest of the reply is not here any more' }];
}

interface Host {
  readonly services: () => NodeServices;
  readonly session: Session;
}

/** The client's command, and its progress if this is a step of a large removal. */
function unwrapped(words: readonly Buffer[]): { readonly args: readonly Buffer[]; readonly progress?: Buffer } {
  const isStep = words[0]?.length === REMOVAL_STEP.length && String(words[0]) === REMOVAL_STEP;
  return isStep ? { args: words.slice(2), progress: words[1] as Buffer } : { args: words };
}

function replyTo(transaction: Transaction, words: readonly Buffer[], host: Host): ReturnType<Run> {
  const { args, progress } = unwrapped(words);
  const resolved = resolve(args);
  if (resolved.spec === undefined) return resolved.refusal;
  const { spec } = resolved;
  try {
    return transaction.run(() => {
      if (progress !== undefined && spec.removal !== undefined)
        return removeSome(transaction, spec.removal, args, progress);
      return spec.run === undefined ? handled(transaction, args, host) : spec.run(transaction, args);
    });
  } catch (error) {
    if (error instanceof TooMuch) throw error;
    if (error instanceof Refused && !error.isUnclear) return failure(error.message);
    if (error instanceof ReplicationError && error.code.startsWith('REPLICATION_'))
      return failure(`ERR kvd: ${error.message}`);
    throw error;
  }
}

/**
 * Runs the handler of a command on strings or whole keys, with services that read and write through the transaction.
 */
function handled(transaction: Transaction, args: readonly Buffer[], { services, session }: Host): RespValue {
  let reply: RespValue | undefined;
  run(resolve(args), {
    services: servicesOver(transaction, services()),
    session,
    protocol: session.protocol,
    args,
    overrides: undefined,
    local: false,
    reply: (value) => {
      reply = value;
    },
  });
  if (reply !== undefined) return reply;
  return notAvailable(String(args[0]).toUpperCase(), 'it has to wait for others', 'in a transaction');
}

function servicesOver(transaction: Transaction, services: NodeServices): NodeServices {
  const budget = {
    isSpent: false,
    isTaken: false,
    later: (go: () => void) => go(),
  } as unknown as NodeServices['budget'];
  return wrappedServices(services, {
    budget,
    nowMs: () => transaction.nowMs,
    livesFromMs: () => transaction.livesFromMs(),
    read: (key: Uint8Array, _consistency: Consistency, done: (outcome: ReadOutcome) => void) => {
      const isEmptied = transaction.valueOf(key)?.collection === 'mark' && transaction.typeOf(key) === undefined;
      const record = isEmptied ? undefined : transaction.recordOf(key);
      const bytes = record && encodeRecord(record);
      transaction.budget.borrow(bytes?.length ?? 0);
      done({ status: 'ok', record: bytes, answered: 1, degraded: false });
    },
    write: (
      key: Uint8Array,
      operation: WriteOperation,
      _consistency: Consistency,
      done: (outcome: WriteOutcome) => void,
    ) => {
      // The handler asks whether a collection has elements. It has, because `read` has returned it.
      if (operation.type === 'commands')
        return done({ status: 'failed', reason: 'rejected', detail: 'it has elements' });
      try {
        const result = transaction.change(key, operation as Parameters<Transaction['change']>[1]);
        done({ status: 'ok', context: transaction.contextOfKey(key), acknowledged: 0, hinted: 0, result });
      } catch (error) {
        if (!(error instanceof Refused) || error.isUnclear || error instanceof TooMuch) throw error;
        done({ status: 'failed', reason: 'rejected', detail: error.message });
      }
    },
  });
}

/** Key flags of commands that return elements to the client and remove them. */
const TAKES = ['access', 'delete'] as const;

/** The records and collections that the commands read. `address`: the record of their first key. */
export function lookedAt({ commands }: CommandsOperation, address: Uint8Array): LookedAt {
  const { slot, keyspace, generation } = decodeAddress(address);
  const records = new Map<string, Uint8Array>();
  const keys = new Map<string, Uint8Array>();
  let hasWhole = false;
  let isTaking = false;
  for (const words of commands) {
    const { args } = unwrapped(words as readonly Buffer[]);
    const { spec } = resolve(args);
    if (spec === undefined) continue;
    const isWhole = spec.run !== undefined && spec.elementsOf === undefined;
    hasWhole ||= isWhole;
    isTaking ||= isWhole && TAKES.every((flag) => spec.keyFlags?.includes(flag) === true);
    for (const key of keysOf(spec, args)) {
      const ofKey = encodeAddress({ slot, keyspace, generation, key, subkey: NOTHING });
      records.set(ofKey.toString('latin1'), ofKey);
      keys.set(ofKey.toString('latin1'), ofKey);
      const type = KEY_TYPES.indexOf(TYPE_OF_GROUP[spec.group] ?? 'string');
      for (const name of spec.elementsOf?.(args) ?? []) {
        const element = partAddress(ofKey, type, name);
        records.set(element.toString('latin1'), element);
      }
    }
  }
  records.delete(Buffer.from(address).toString('latin1'));
  // A transaction that reads a whole collection runs only on a node that is not behind on any of its keys (write-runner.ts).
  return { records: [...records.values()], collections: hasWhole ? [...keys.values()] : [], isTaking };
}

const TYPE_OF_GROUP: Readonly<Partial<Record<CommandGroup, KeyType>>> = {
  hash: 'hash',
  set: 'set',
  'sorted-set': 'zset',
  list: 'list',
  geo: 'zset',
};
