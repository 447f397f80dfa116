/**
 * RESTORE of a collection that is too large for one write. It is built in steps by the entry node, which checks the whole payload first.
 * The key stays as it is, or absent, until its new value is complete in a staged key (staged-renames.ts). If its deadline passes meanwhile,
 * it is written in place, where it expires at once.
 */
import { Buffer } from 'node:buffer';
import {
  buildDumpPayload,
  chunksOf,
  commandsToAdd,
  elementOfItem,
  errorOf,
  type RdbElement,
  type RedisValue,
  type RespValue,
  readRestoreOptions,
  redisValueOf,
  restoreDeadline,
} from '@kvd/redis';
import { elementAddress, KEY_TYPES } from '@kvd/replication';
import { addressIn } from '../../../cluster/databases/database-layout.ts';
import { stagedKeyOf } from '../../../key-formats/staged-keys.ts';
import { type Call, derivedCall, type Handler } from '../../../database/database.ts';
import { withKeyPinned } from '../../../database/eviction/cache-use.ts';
import { replyOfError } from '../../../database/reply-errors.ts';
import { type ErrorReply, errorIn, isOverLimit, tooMuch } from '../../../resources/error-reply.ts';
import { isOldPayload } from '../../replica/old-formats/old-dump-payloads.ts';
import { fitsEngine } from '../../replica/records/known-address.ts';
import { MARK_BYTES } from '../../replica/store/list-positions.ts';
import { checked, storedElements } from '../../replica/store/restored-values.ts';
import { NAME_TOO_LONG } from '../../replica/transactions/transaction-limits.ts';
import { runThere } from '../at-coordinator.ts';
import type { Claim } from './named-steps.ts';
import { withSteps } from './several-writes.ts';
import { StagedRename } from './staged-rename.ts';
import {
  createInSteps,
  hasGivenUp,
  INTERFERED,
  markerEntry,
  renameInSteps,
  runOnKey,
  whileStored,
} from './staged-renames.ts';

type Arguments = readonly [name: Buffer, key: Buffer, ttl: Buffer, payload: Buffer];
type Step = readonly (readonly (string | Buffer)[])[];

interface Target {
  readonly key: Buffer;
  readonly deadlineMs: number | undefined;
  readonly replaces: boolean;
  /** Ends the error of a step after the first. */
  readonly consequence: string;
}

const CHECKED_AT_ONCE = 2048;
const ANY_MARK = Buffer.alloc(MARK_BYTES, 1);
const EMPTY_STREAM = [elementOfItem({ kind: 'counters', lastId: 0n, added: 0n, maxDeletedId: 0n })];
/** A staged key expires if its entry node dies. */
const STAGED_FOR_MS = 3_600_000;
const UNCHANGED = 'the key is unchanged';
const PARTIAL = 'the key may hold only a part of the payload, so send RESTORE again with REPLACE';

/** The coordinator checks the options and the checksum before it finds a payload too large. */
export function withLargeRestores(usual: Handler): Handler {
  return (call) => {
    const reply = (value: RespValue): void =>
      isOverLimit(value) && !isOldPayload(call.args[3] as Buffer) ? restoreLarge(call) : call.reply(value);
    usual(derivedCall(call, { reply }));
  };
}

export function restoreLarge(call: Call, claim: Claim = (commit) => commit()): void {
  withKeyPinned(call, call.args[1] as Buffer, (pinned) => inSlices(pinned, restoreInSteps(pinned, claim)));
}

function inSlices(call: Call, work: Iterator<undefined>): void {
  try {
    for (let i = 0; i < CHECKED_AT_ONCE; i++) if (work.next().done) return;
  } catch (error) {
    return call.reply(replyOfError(error));
  }
  call.services.scheduler.later(() => inSlices(call, work));
}

/** Yields after each element that it has checked. Throws Refused. */
function* restoreInSteps(call: Call, claim: Claim): Generator<undefined> {
  const { services, args } = call;
  const [, key, ttl, payload] = args as Arguments;
  const { maxValueBytes } = services.config;
  const address = addressIn(services, key);
  const value = redisValueOf(payload, maxValueBytes);
  const stored = { type: value.type, elements: storedElements(value, () => ANY_MARK) };
  for (const { name } of checked(stored, maxValueBytes)) {
    if (!fitsEngine(elementAddress(address, KEY_TYPES.indexOf(value.type), name))) throw tooMuch(NAME_TOO_LONG);
    yield;
  }
  const options = readRestoreOptions(args);
  const deadlineMs = restoreDeadline(ttl, options, services.livesFromMs());
  const target = { key, deadlineMs, replaces: options.replaces, consequence: PARTIAL };
  const inPlace = (): void => whileStored(call, [markerEntry(key)], (done) => build(call, value, target, done));
  stage(call, value, target, claim, inPlace);
}

/** Calls `onExpired` in place of a reply if the deadline has passed before the value is complete. */
function stage(call: Call, value: RedisValue, final: Target, claim: Claim, onExpired: () => void): void {
  const [{ services }, { key, deadlineMs, replaces }] = [call, final];
  const staged = stagedKeyOf(key, () => services.runtime.random.uint32());
  const cleanUp = withSteps(call, { outlivesClient: true });
  const discard = (error: RespValue): void => runOnKey(cleanUp, [Buffer.from('DEL'), staged], () => call.reply(error));
  const renamed = (reply: RespValue): void => (hasGivenUp(reply) ? discard(reply) : call.reply(reply));
  const target = { key: staged, deadlineMs: services.nowMs() + STAGED_FOR_MS, replaces: false, consequence: UNCHANGED };
  const rename = replaces ? renameInSteps : createInSteps;
  const expiry = deadlineMs === undefined ? ['PERSIST', staged] : ['PEXPIREAT', staged, `${deadlineMs}`];
  const commit = (): void => {
    if (services.nowMs() >= (deadlineMs ?? Infinity)) onExpired();
    else rename(derivedCall(call, { reply: renamed }), new StagedRename({ staged, target: key }));
  };
  build(derivedCall(call, { reply: discard }), value, target, () =>
    runOnKey(call, commandOf(expiry), (reply) =>
      errorOf(reply) === undefined ? claim(commit, discard) : discard(reply),
    ),
  );
}

function commandOf(args: Step[number]): readonly Buffer[] {
  return args.map((arg) => (typeof arg === 'string' ? Buffer.from(arg) : arg));
}

/** The first step is a small RESTORE, which decides about an existing key. */
function* stepsOf(
  { services }: Call,
  { type, elements }: RedisValue,
  { key, deadlineMs, replaces }: Target,
): Generator<Step> {
  const chunks = chunksOf(elements());
  const first = type === 'stream' ? EMPTY_STREAM : (chunks.next().value as RdbElement[]);
  const flags = replaces ? ['ABSTTL', 'REPLACE'] : ['ABSTTL'];
  yield [['RESTORE', key, `${deadlineMs ?? 0}`, buildDumpPayload(type, first), ...flags]];
  // A step that arrives after the deadline would create the key anew, without one.
  const expiry = deadlineMs === undefined ? [] : [['PEXPIREAT', key, `${deadlineMs}`]];
  for (const chunk of chunks) {
    if (services.nowMs() > (deadlineMs ?? Infinity)) return;
    yield [...commandsToAdd(key, type, chunk), ...expiry];
  }
}

function build(call: Call, value: RedisValue, target: Target, onComplete: () => void): void {
  const [stepwise, steps] = [withSteps(call), stepsOf(call, value, target)];
  const address = addressIn(call.services, target.key);
  const next = (context?: Uint8Array): void => {
    const step = steps.next();
    if (step.done) return onComplete();
    const watched = context === undefined ? [] : [{ address, context }];
    const fail = (error: RespValue): void =>
      stepwise.reply(watched.length === 0 ? error : (errorIn(error) as ErrorReply).after(target.consequence));
    const request = { commands: step.value.map(commandOf), keys: [target.key], isReadOnly: false, watched };
    runThere(derivedCall(stepwise, { reply: fail }), request, (replies, written) => {
      const error = replies === undefined ? INTERFERED : replies.find((each) => errorOf(each) !== undefined);
      if (error === undefined) next(written);
      else fail(error);
    });
  };
  next();
}
