/**
 * Before a new node creates data, it asks whether the running members accept it. Without this check, a node started
 * with the wrong member list would run as a separate cluster.
 *
 * It sends each member a hello that is addressed to nobody. The answer is always a refusal, whose code says whether
 * everything else was right. So the check leaves no state at either end.
 */
import { Buffer } from 'node:buffer';
import type { Runtime } from '../../runtime/runtime.ts';
import { Scheduler } from '../../resources/scheduler.ts';
import { Handshake, type Identity, NOBODY } from './handshake.ts';
import { NONCE_BYTES, REFUSAL } from './hello.ts';
import { resolveTransportOptions } from '../options.ts';
import { type CloseReason, type ConnectionOwner, PeerConnection } from '../peer-connection.ts';
import { PeerSecret } from './peer-proof.ts';
import type { PeerAddress } from '../transport.ts';

/** How long to wait for members that say nothing: a machine that is off does not refuse a connection. */
const TIMEOUT_MS = 2000;

export interface MembershipCheck<Member extends PeerAddress> {
  readonly self: Identity;
  readonly others: readonly Member[];
  readonly peerSecret: string;
  readonly runtime: Pick<Runtime, 'clock' | 'timers' | 'secrets' | 'mac' | 'network'>;
  /** @default 2000 */
  readonly patienceMs?: number;
}

export interface MemberRefusal<Member extends PeerAddress> {
  readonly by: Member;
  readonly code: number;
  readonly reason: string;
}

/** If no member accepts this node, returns one that refused it. Undefined if a member accepts it or nobody answers. */
export function refusedByAll<Member extends PeerAddress>({
  self,
  others,
  peerSecret,
  runtime,
  patienceMs = TIMEOUT_MS,
}: MembershipCheck<Member>): Promise<MemberRefusal<Member> | undefined> {
  return new Promise((resolve) => {
    let refusal: MemberRefusal<Member> | undefined;
    let isOver = false;
    const open = new Map<PeerConnection, Member>();
    const finish = (answer: MemberRefusal<Member> | undefined): void => {
      if (isOver) return;
      isOver = true;
      runtime.timers.clear(patience);
      for (const connection of open.keys()) connection.close({ kind: 'stopped' });
      resolve(answer);
    };
    const patience = runtime.timers.set(patienceMs, () => finish(refusal));
    const owner: ConnectionOwner = {
      scheduler: new Scheduler(runtime),
      isUrgent: () => false,
      now: () => runtime.clock.monotonicMs(),
      reading: () => ({ wallMs: runtime.clock.wallMs(), agreedMs: 0 }),
      timeReported: () => {},
      closed: (connection: PeerConnection, reason: CloseReason) => {
        const by = open.get(connection);
        open.delete(connection);
        if (reason.kind === 'refused' && by !== undefined) {
          const { code, reason: text } = reason.refusal;
          if (code === REFUSAL.onlyAsked) return finish(undefined);
          refusal ??= { by, code, reason: text };
        }
        if (open.size === 0) finish(refusal);
      },
      busy: () => {},
      opened: () => {},
      message: () => {},
      gone: () => {},
      waiting: () => {},
      flushed: () => {},
      isFar: () => false,
      remoteCapacity: () => Number.POSITIVE_INFINITY,
      crossed: () => {},
    };
    const secret = peerSecret === '' ? undefined : new PeerSecret(Buffer.from(peerSecret, 'utf8'), runtime.mac);
    const options = resolveTransportOptions(undefined);
    for (const member of others) {
      const nonce = Buffer.alloc(NONCE_BYTES);
      runtime.secrets.fill(nonce);
      const handshake = new Handshake({ self, nonce, expected: NOBODY, secret });
      open.set(new PeerConnection({ dialled: NOBODY, handshake, owner, options }), member);
    }
    for (const [connection, { host, peerPort: port }] of [...open]) {
      connection.attach(runtime.network.connect({ host, port }, connection));
    }
    if (others.length === 0) finish(undefined);
  });
}
