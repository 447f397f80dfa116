/**
 * A blocking command of a consistent database, at its entry node. The client waits at the leader, which serves it within
 * the write that wakes it. The timeout runs here, so it outlasts a failover.
 */
import { errorOf, failure, firstsOf, NO_ARRAY, type RespValue } from '@kvd/redis';
import type { Outcome } from '../../consistent/forwarder.ts';
import type { Request } from '../../consistent/protocol.ts';
import { shardOfKey, shardsOf } from '../../keyspaces/database-layout.ts';
import { NextStep } from '../../runtime/next-step.ts';
import type { Blocked } from '../../sessions/session.ts';
import { whyNotPermitted } from '../access/authorization.ts';
import { type Attempt, type Call, derivedCall, type Wait } from '../command-spec.ts';
import { TIMER_MS_MAX } from '../blocking/blocked-command.ts';
import { bytesOfReply, isNothing } from '../common/encoded-replies.ts';
import { attemptOf } from '../execution/internal-commands.ts';
import { encoded, NOT_WATCHED, runAtLeader, toLeader } from './requests.ts';

export function block(call: Call, wait: Wait): void {
  const untilMs = call.services.runtime.clock.monotonicMs() + (wait.timeoutMs || Infinity);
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

function waitAtLeader(call: Call, wait: Wait, untilMs: number): void {
  const { session, services, protocol } = call;
  const { clock, timers } = services.runtime;
  const shard = shardOfKey(wait.keys[0] as Buffer, shardsOf(services.generation()));
  let ending: RespValue | undefined;
  const blocked: Blocked = {
    unblock: (reply) => {
      if (ending === undefined && pending !== undefined)
        services.consistent.group(services.database, shard)?.forwarder.cancel(pending);
      ending ??= reply;
    },
  };
  const checkTime = (): void => {
    const leftMs = untilMs - clock.monotonicMs();
    if (leftMs > 0) timer.after(Math.min(Math.ceil(leftMs), TIMER_MS_MAX));
    else blocked.unblock(NO_ARRAY);
  };
  const timer = new NextStep(timers, checkTime);
  const ended = (outcome: Outcome): void => {
    timer.stop();
    session.blocked = undefined;
    if (typeof outcome === 'string') return call.reply(failure(outcome));
    const reply = outcome[0]?.replies.at(0);
    if (reply === undefined) call.reply(ending ?? NO_ARRAY);
    else deliver(call, wait, encoded(reply));
  };
  const attempts = wait.keys.filter(firstsOf()).map((key) => {
    return { key, command: attemptOf(wait.again(key).args, { isFirst: false, reportTo: undefined }) };
  });
  const request: Request = { kind: 'wait', protocol, queue: wait.queue, attempts };
  session.blocked = blocked;
  const pending = toLeader(call, shard, request, ended);
  checkTime();
}

/** An element goes back if its client has gone or lost its rights meanwhile. */
function deliver(call: Call, { undo }: Wait, reply: RespValue): void {
  const { services, session } = call;
  const denial = whyNotPermitted(services, session, call.args);
  const isUnwanted = (denial !== undefined || session.isClientGone) && errorOf(reply) === undefined;
  if (!isUnwanted || undo === undefined) return call.reply(denial ?? reply);
  const ended = (result: RespValue): void => {
    const error = errorOf(result);
    if (error !== undefined) services.runtime.log('warn', 'element-not-returned', { client: session.address, error });
    call.reply(denial ?? NO_ARRAY);
  };
  const commands = [undo(bytesOfReply(reply))];
  runAtLeader({ commands, watched: NOT_WATCHED, isReadOnly: false, call: derivedCall(call, { reply: ended }) });
}
