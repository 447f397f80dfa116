/**
 * A joint write replaces several keys with several requests, as an MSET across slots does. If two joint writes are
 * concurrent, the one with the later time wins on every key that they share. A coordinator ensures this by keeping a
 * value that has a later time (replica/joint-writes.ts).
 *
 * If this node's clock is behind, the write with the later time may have ended before this one began. So a write that
 * finds a later time is sent again, with a time after all those that it found. Any write with a still later time is
 * concurrent, and may win. So there is no third round, however many clients write the keys.
 */
import { Buffer } from 'node:buffer';
import { errorOf, type RespValue } from '@kvd/redis';
import type { HybridTime, Joint } from '@kvd/replication';
import { type Call, derivedCall, type DatabaseServices } from '../../../database/database.ts';
import { bulkStrings, bytesOfReply } from '../../../database/encoded-replies.ts';
import { followUpOf } from '../../../database/request-ids.ts';
import { JOINT_WRITE } from '../../replica/commands/record-commands.ts';
import { type CommandsThere, type OnReplies, runThere } from '../at-coordinator.ts';
import { clusterOf } from '../cluster-access.ts';
import { withoutResend } from '../steps/several-writes.ts';

/** The first protocol version that supports joint writes, which give all keys of a multi-slot write the same time. */
const JOINT_VERSION = 9;

export class Round {
  readonly joint: Joint;
  /** The latest time of a competing write that a coordinator has reported, or 0 if none was reported. */
  rival: HybridTime = 0;

  constructor(joint: Joint) {
    this.joint = joint;
  }

  /** Records the time of a later write that a coordinator has reported. */
  meet(reported: Uint8Array | undefined): void {
    if (reported?.length) this.rival = Math.max(this.rival, Number(String(Buffer.from(reported))));
  }
}

/**
 * Runs `write` as a joint write (see the top of this file). Calls `write` a second time, with a later time, if a
 * coordinator reports a later write. `write` must replace the same keys each time, and reply to its `call`. If `round`
 * is undefined, `write` must make an ordinary write.
 */
export function writeJointly(call: Call, write: (call: Call, round: Round | undefined) => void): void {
  const { services } = call;
  if (clusterOf(services).versions.lowest < JOINT_VERSION) return write(call, undefined);
  const firstTime = ownTimeAfter(services, 0);
  const first = new Round({ time: firstTime, firstTime });
  const reply = (value: RespValue): void => {
    if (first.rival === 0 || errorOf(value) !== undefined) return call.reply(value);
    const second = new Round({ time: ownTimeAfter(services, first.rival), firstTime });
    const request = call.request && followUpOf(call.request);
    write(derivedCall(call, { request, reply: (again) => call.reply(withoutResend(again)) }), second);
  };
  write(derivedCall(call, { reply }), first);
}

/**
 * Runs commands at the coordinator of their slot, like `runThere`, and as part of a joint write if `round` is given.
 * The commands must replace all their keys, and may afterwards change the keys' expiry times.
 */
export function runInRound(call: Call, round: Round | undefined, request: CommandsThere, done: OnReplies): void {
  if (round === undefined) return runThere(call, request, done);
  const times = [round.joint.time, round.joint.firstTime].map((time) => Buffer.from(String(time)));
  const commands = [[JOINT_WRITE, ...times, ...request.keys], ...request.commands];
  runThere(call, { ...request, commands }, ([rivals = null, ...replies] = []) => {
    if (errorOf(rivals) !== undefined) return call.reply(rivals);
    for (const rival of bulkStrings(bytesOfReply(rivals))) round.meet(rival);
    done(replies);
  });
}

/**
 * Returns a new time that no other member can choose. Each member uses only times whose remainder, modulo the number of
 * members, is its own index.
 */
function ownTimeAfter(services: DatabaseServices, after: HybridTime): HybridTime {
  const { members } = services.ring();
  const place = Math.max(
    0,
    members.findIndex(({ id }) => id === services.config.id),
  );
  const least = Math.max(clusterOf(services).mark(), after + 1);
  const steps = (place + members.length - (least % members.length)) % members.length;
  // Advance the clock past the chosen time, or the next write would get the same time.
  for (let i = 0; i < steps; i++) clusterOf(services).mark();
  return least + steps;
}
