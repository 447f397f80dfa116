/**
 * Runs a blocking command of a consistent database, at the entry node. The client waits at the shard's leader, which
 * serves the client within the write that wakes it. The timeout runs on the entry node, so it survives a failover. If
 * the keys are in several shards, the client waits in each shard, and the entry node retries the command.
 *
 * Each retry runs the command on all its keys, because the key that wakes the client may not be the client's first
 * choice.
 */
import { type Command, errorOf, failure, firstsOf, NO_ARRAY, NOTHING, type RespValue } from '@kvd/redis';
import { shardOfKey, layoutOf } from '../../cluster/databases/database-layout.ts';
import type { Attempt, Wait } from '../../database/command-traits.ts';
import { type Call, derivedCall } from '../../database/database.ts';
import { bytesOfReply, encoded, isNothing } from '../../database/encoded-replies.ts';
import { attemptOf, END_WAIT, WAIT_ENDED } from '../../database/executor/internal-commands.ts';
import { onceCommand } from '../../database/request-ids.ts';
import { whyNotPermitted } from '../../database/rights/authorization.ts';
import { NextStep, TIMER_MS_MAX } from '../../runtime/next-step.ts';
import type { Clock } from '../../runtime/runtime.ts';
import type { Blocked } from '../../sessions/session.ts';
import type { Outcome, Pending } from '../pending.ts';
import type { Request, WaitRequest } from '../protocol.ts';
import { databasesOf, NOT_WATCHED, runAtLeader, toLeader } from './requests.ts';

export function block(client: Call, wait: Wait): void {
  const request = client.request && { ...client.request, waitsOn: wait.keys[0] as Buffer };
  const call = request === undefined ? client : derivedCall(client, { request });
  const untilMs = timeOf(call.services.runtime.clock) + (wait.timeoutMs || Infinity);
  const { args, beside } = wait.first[0] as Attempt;
  const commands = beside === undefined ? [args] : [args, beside.args];
  const done = ([reply, besideReply]: readonly RespValue[] = []): void => {
    if (!isNothing(reply as RespValue)) return deliver(call, wait, reply as RespValue);
    beside?.took(besideReply as RespValue);
    if (call.session.mayWait()) waitAtLeader(call, wait, untilMs);
    else call.reply(NO_ARRAY);
  };
  runAtLeader({ commands, watched: NOT_WATCHED, isReadOnly: wait.isReadOnly, call, done });
}

function timeOf(clock: Clock): number {
  return clock.monotonicMs() + (clock.advancedMs ?? 0);
}

function waitAtLeader(call: Call, wait: Wait, untilMs: number): void {
  const { session, services, protocol } = call;
  const { clock, timers, clientTimers = timers } = services.runtime;
  const shards = new Set(wait.keys.map((key) => shardOfKey(key, layoutOf(services.generation()).shards)));
  /** The pending wait in each shard. A wait can change data only if the client waits in a single shard. */
  let waits = new Map<number, Pending | undefined>();
  let ending: RespValue | undefined;
  const cancel = (): void => {
    for (const [shard, pending] of waits)
      if (pending !== undefined) databasesOf(services).group(services.database, shard)?.forwarder.cancel(pending);
  };
  const blocked: Blocked = {
    unblock: (reply) => {
      if (ending === undefined) cancel();
      ending ??= reply;
    },
  };
  const checkTime = (): void => {
    const leftMs = untilMs - timeOf(clock);
    if (leftMs > 0) timer.after(Math.min(Math.ceil(leftMs), TIMER_MS_MAX));
    else blocked.unblock(NO_ARRAY);
  };
  const timer = new NextStep(clientTimers, checkTime);
  const end = (reply: RespValue | undefined): void => {
    timer.stop();
    session.blocked = undefined;
    if (reply !== undefined) return deliver(call, wait, reply);
    if (ending !== NO_ARRAY || call.request === undefined || session.isClientGone)
      return call.reply(ending ?? NO_ARRAY);
    const own = derivedCall(call, { reply: (stored) => deliver(call, wait, stored) });
    runAtLeader({ commands: [[END_WAIT, wait.keys[0] as Buffer]], watched: NOT_WATCHED, isReadOnly: false, call: own });
  };
  const onAll = nextAttempt(wait.againOnAll());
  const tried = (reply: RespValue): void => {
    if (errorOf(reply) !== undefined || !isNothing(reply)) end(reply);
    else if (ending === undefined) begin();
    else end(undefined);
  };
  const ended = (outcome: Outcome): void => {
    cancel();
    waits = new Map();
    if (typeof outcome === 'string') return end(failure(outcome));
    const reply = outcome[0]?.replies.at(0);
    if (outcome[0]?.status !== 'changed') return end(reply && encoded(reply));
    if (ending !== undefined) return end(undefined);
    const [commands, { isReadOnly }] = [[onAll], wait];
    runAtLeader({ commands, watched: NOT_WATCHED, isReadOnly, call: derivedCall(call, { reply: tried }) });
  };
  const once = call.request === undefined ? [] : onceCommand(call.request, NOTHING);
  const attempts = attemptsOf(wait, shards.size === 1 ? [...once, ...onAll] : undefined);
  const request: Request = { kind: 'wait', protocol, queue: wait.queue, attempts };
  const begin = (): void => {
    const own = waits;
    for (const shard of shards)
      own.set(
        shard,
        toLeader(call, shard, request, (outcome) => own === waits && ended(outcome)),
      );
  };
  session.blocked = blocked;
  begin();
  checkTime();
}

function nextAttempt(args: Command): Command {
  return attemptOf(args, { isFirst: false, reportTo: undefined });
}

/**
 * Pairs each key of a blocking command with the command to try when that key wakes the client. If `onAll` is given, it
 * is the command for all keys, after `run-request-once` if the request has an id, and only the first pair carries it.
 * Otherwise each key gets its own command.
 */
function attemptsOf(wait: Wait, onAll: Command | undefined): WaitRequest['attempts'] {
  const keys = wait.keys.filter(firstsOf());
  if (onAll === undefined) return keys.map((key) => ({ key, command: nextAttempt(wait.again(key).args) }));
  return keys.map((key, i) => ({ key, command: i === 0 ? onAll : [] }));
}

/**
 * Sends the reply of a blocking command. If the client has disconnected or lost its permissions while it waited, puts
 * the popped element back where possible. A client that has given a request id gets the element with its retry.
 */
function deliver(call: Call, { undo }: Wait, reply: RespValue): void {
  if (errorOf(reply) === WAIT_ENDED) return call.reply(NO_ARRAY);
  const { services, session } = call;
  const denial = whyNotPermitted(services, session, call.args);
  const isUnwanted =
    (denial !== undefined || (session.isClientGone && call.request === undefined)) && errorOf(reply) === undefined;
  if (!isUnwanted || undo === undefined) return call.reply(denial ?? reply);
  const ended = (result: RespValue): void => {
    const error = errorOf(result);
    if (error !== undefined) services.runtime.log('warn', 'element-not-returned', { client: session.address, error });
    call.reply(denial ?? NO_ARRAY);
  };
  const commands = [undo(bytesOfReply(reply))];
  runAtLeader({
    commands,
    watched: NOT_WATCHED,
    isReadOnly: false,
    call: derivedCall(call, { request: undefined, reply: ended }),
  });
}
