/** Sees each message of a consistent database as it arrives. It checks I49, and lets a scenario drop or delay messages. */
import { Group } from '../../../packages/node/src/consistent/group/group.ts';
import type { Envelope } from '../../../packages/node/src/consistent/protocol.ts';
import { InvariantViolation } from '../invariant.ts';
import { examined } from '../observers/examined.ts';

/** Returns whether the message is delivered. */
export type MessageTap = (from: string, envelope: Envelope, receiver: Group) => boolean;

const realReceive = Group.prototype.receive;

/** Returns a function that removes the tap. */
export function installMessageTap(tap: MessageTap): () => void {
  Group.prototype.receive = function receive(this: Group, from, envelope) {
    if (tap(from, envelope, this)) realReceive.call(this, from, envelope);
  };
  return () => {
    Group.prototype.receive = realReceive;
  };
}

/** I49: a term has one leader. */
export class Leaders {
  readonly #byTerm = new Map<string, string>();

  see({ epoch, body }: Envelope, shard: number): InvariantViolation | undefined {
    const isHeartbeat = body.type === 'raft' && body.message.body.type === 'heartbeat';
    if (!isHeartbeat && body.type !== 'announcement') return undefined;
    const { from, term } = isHeartbeat ? body.message : { from: body.members[0].member, term: body.term };
    const known = this.#byTerm.get(`${shard} ${epoch} ${term}`) ?? from;
    this.#byTerm.set(`${shard} ${epoch} ${term}`, known);
    examined('I49 heartbeats');
    return known === from
      ? undefined
      : new InvariantViolation('I49 one leader', `${known} and ${from} lead term ${term} of shard ${shard}`);
  }
}
