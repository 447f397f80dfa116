/**
 * RESTORE of a collection that is too large for one write. It is built in steps by the entry node, which checks the whole payload first.
 * Each step watches the key, so OK means that the key holds the payload and nothing else. A key that is left incomplete
 * keeps its loading marker.
 */
import { Buffer } from 'node:buffer';
import { elementAddress, KEY_TYPES } from '@kvd/replication';
import type { RdbElement, RedisValue, RespValue } from '@kvd/redis';
import {
  buildDumpPayload,
  chunksOf,
  commandsToAdd,
  elementOfItem,
  errorOf,
  failure,
  OK,
  readRestoreOptions,
  redisValueOf,
  Refused,
  restore,
  restoreDeadline,
} from '@kvd/redis';
import { addressIn } from '../../keyspaces/database-layout.ts';
import { loadingMarkerOf } from '../../keyspaces/loading-markers.ts';
import type { KeyRequests } from '../../driver/services.ts';
import { fitsEngine } from '../../replica/records/known-address.ts';
import { NAME_TOO_LONG } from '../../replica/transactions/transaction-limits.ts';
import { type Call, type CommandSpec, derivedCall } from '../command-spec.ts';
import { replyOfError } from '../common/reply-errors.ts';
import { withSteps } from '../common/several-writes.ts';
import { runOneThere, runThere } from './at-coordinator.ts';
import { withKeyPinned } from './cache-use.ts';
import { isTooMuch } from './in-steps.ts';
import { MARK_BYTES } from '../../replica/store/list-positions.ts';
import { isOldPayload, restoreOld } from '../compat/old-dump-payloads.ts';
import { checked, storedElements } from '../../replica/store/restored-values.ts';

type Arguments = readonly [name: Buffer, key: Buffer, ttl: Buffer, payload: Buffer];
type Step = readonly (readonly (string | Buffer)[])[];

const CHECKED_AT_ONCE = 2048;
const ANY_MARK = Buffer.alloc(MARK_BYTES, 1);
const EMPTY_STREAM = [elementOfItem({ kind: 'counters', lastId: 0n, added: 0n, maxDeletedId: 0n })];
const INTERFERED = 'ERR kvd: another client wrote the key during RESTORE';
const PARTIAL = 'the key may hold only a part of the payload, so send RESTORE again with REPLACE';

/** The coordinator checks the options and the checksum before it finds a payload too large. */
export function withLargeRestores(spec: CommandSpec): CommandSpec {
  const handler = (call: Call): void => {
    const reply = (value: RespValue): void =>
      isTooMuch(value) && !isOldPayload(call.args[3] as Buffer)
        ? withKeyPinned(call, call.args[1] as Buffer, (pinned) => inSlices(pinned, restoreInSteps(pinned)))
        : call.reply(value);
    spec.handler?.(derivedCall(call, { reply }));
  };
  return {
    ...spec,
    handler,
    run: (store, args) => (isOldPayload(args[3] as Buffer) ? restoreOld : restore)(store, args),
  };
}

function inSlices(call: Call, work: Iterator<undefined>): void {
  try {
    for (let i = 0; i < CHECKED_AT_ONCE; i++) if (work.next().done) return;
  } catch (error) {
    return call.reply(replyOfError(error));
  }
  call.services.budget.later(() => inSlices(call, work));
}

/** Yields after each element that it has checked. Throws Refused. */
function* restoreInSteps(call: Call): Generator<undefined> {
  const { services, args } = call;
  const [, key, , payload] = args as Arguments;
  const { maxValueBytes } = services.config;
  const address = addressIn(services, key);
  const value = redisValueOf(payload, maxValueBytes);
  const stored = { type: value.type, elements: storedElements(value, () => ANY_MARK) };
  for (const { name } of checked(stored, maxValueBytes)) {
    if (!fitsEngine(elementAddress(address, KEY_TYPES.indexOf(value.type), name))) throw new Refused(NAME_TOO_LONG);
    yield;
  }
  whileMarked(call, key, (done) => runSteps(withSteps(call), address, stepsOf(call, value), done));
}

/** Replies OK once `work` has called back. If the marker cannot be deleted then, the key is complete all the same. */
function whileMarked(call: Call, key: Buffer, work: (done: () => void) => void): void {
  const marker = Buffer.from(loadingMarkerOf(key));
  const run = (name: string, rest: readonly Buffer[], done: (reply: RespValue) => void): void =>
    runOneThere(call, { commands: [[Buffer.from(name), marker, ...rest]], keys: [marker], isReadOnly: false }, done);
  run('SET', [key], (reply) => {
    if (errorOf(reply) === undefined) work(() => run('DEL', [], () => call.reply(OK)));
    else call.reply(reply);
  });
}

/** The first step is a small RESTORE, which decides about an existing key. */
function* stepsOf({ args, services }: Call, { type, elements }: RedisValue): Generator<Step> {
  const [, key, ttl] = args as Arguments;
  const options = readRestoreOptions(args);
  const deadlineMs = restoreDeadline(ttl, options, services.livesFromMs());
  const chunks = chunksOf(elements());
  const first = type === 'stream' ? EMPTY_STREAM : (chunks.next().value as RdbElement[]);
  const flags = options.replaces ? ['ABSTTL', 'REPLACE'] : ['ABSTTL'];
  yield [['RESTORE', key, `${deadlineMs ?? 0}`, buildDumpPayload(type, first), ...flags]];
  // A step that arrives after the deadline would create the key anew, without one.
  const expiry = deadlineMs === undefined ? [] : [['PEXPIREAT', key, `${deadlineMs}`]];
  for (const chunk of chunks) {
    if (services.nowMs() > (deadlineMs ?? Infinity)) return;
    yield [...commandsToAdd(key, type, chunk), ...expiry];
  }
}

function runSteps(call: Call, address: Buffer, steps: Iterator<Step>, onComplete: () => void): void {
  const requests = call.via ?? call.services;
  const keys = [call.args[1] as Buffer];
  let context: Uint8Array | undefined;
  const via: KeyRequests = {
    read: requests.read.bind(requests),
    write: (key, operation, consistency, done, options) => {
      const noted: typeof done = (outcome) => {
        if (outcome.status === 'ok') context = outcome.context;
        done(outcome);
      };
      requests.write(key, operation, consistency, noted, options);
    },
  };
  const next = (): void => {
    const step = steps.next();
    if (step.done) return onComplete();
    const commands = step.value.map((args) => args.map((arg) => (typeof arg === 'string' ? Buffer.from(arg) : arg)));
    const watched = context === undefined ? [] : [{ address, context }];
    const fail = (error: RespValue): void =>
      call.reply(watched.length === 0 ? error : failure(`${errorOf(error)}; ${PARTIAL}`));
    runThere(derivedCall(call, { via, reply: fail }), { commands, keys, isReadOnly: false, watched }, (replies) => {
      const error = replies === undefined ? failure(INTERFERED) : replies.find((each) => errorOf(each) !== undefined);
      if (error === undefined) next();
      else fail(error);
    });
  };
  next();
}
