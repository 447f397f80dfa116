/**
 * The handshake decides whether two nodes may talk. It is a pure state machine: see docs/internals/protocol.md
 * "Handshake".
 *
 * The node that dialled sends its hello first. The other node checks it, and answers with its own hello or a refusal.
 * The dialling node then checks the answer. With a peer secret, the answer carries a proof, and the dialling node sends
 * its own proof before anything else. Nothing that a peer says is trusted before its proof. A refused peer learns only
 * the reason, and nothing else about this node.
 */
import { Buffer } from 'node:buffer';
import { NodeError } from '../../errors.ts';
import { TYPE_HELLO, TYPE_PROOF, TYPE_REFUSAL } from '../frames/frame.ts';
import {
  AUTH_NONE,
  AUTH_SECRET,
  decodeHello,
  decodeRefusal,
  encodeGeneration,
  encodeHello,
  type Hello,
  REFUSAL,
  type HandshakeRefusal,
  splitProof,
  withProof,
} from './hello.ts';
import type { PeerSecret, Transcript } from './peer-proof.ts';
import {
  completeVersionRefusal,
  PROTOCOL_VERSION_MAX,
  PROTOCOL_VERSION_MIN,
  versionMismatch,
} from './protocol-version.ts';

/**
 * The capability bit that asks for evidence of a generation mismatch. A peer that refuses this node because their
 * cluster generations differ then sends its own generation, with a proof. Only nodes that use this evidence offer the
 * capability.
 */
const CAPABILITY_EVIDENCE = 16;

/** The identity that this node presents in its hello. */
export interface Identity {
  readonly id: string;
  readonly incarnation: number;
  readonly clusterId: Uint8Array;
  readonly generation: number;
}

/** A peer whose hello was accepted, with the protocol version that both ends have negotiated. */
export interface AcceptedPeer {
  readonly id: string;
  readonly incarnation: number;
  /** The highest protocol version that both ends support. */
  readonly version: number;
}

export type HandshakeResult =
  /** The handshake has succeeded. If `proof` is set, the caller must send it before anything else. */
  | { readonly status: 'accepted'; readonly peer: AcceptedPeer; readonly proof?: Buffer }
  /** The hello is valid. The caller must answer with `hello()`, and the peer's next frame must be its proof. */
  | { readonly status: 'challenged'; readonly peer: AcceptedPeer }
  /** The caller must send `refusal`. `peer` is the name that the other end gave, if it could be read. */
  | { readonly status: 'refused'; readonly refusal: HandshakeRefusal; readonly peer: string | undefined }
  /**
   * The other end has refused this node. `refusal.evidence` (the peer's generation) is dropped if its proof is invalid.
   */
  | { readonly status: 'rejected'; readonly refusal: HandshakeRefusal };

export interface HandshakeOptions {
  readonly self: Identity;
  /** New random bytes for each connection. */
  readonly nonce: Uint8Array;
  /** The node that this node has dialled, or `undefined` if this node accepted the connection. */
  readonly expected?: string | undefined;
  /**
   * Returns a reason to refuse this peer that the hellos alone do not show, if any: for example an older incarnation.
   */
  readonly objection?: (hello: Hello) => HandshakeRefusal | undefined;
  /** The secret that both ends must have; `undefined`: no proof is asked for or given. */
  readonly secret?: PeerSecret | undefined;
  /** Whether to ask the peer to send and prove its cluster generation if it refuses this node because theirs differ. */
  readonly wantsEvidence?: boolean | undefined;
}

/** A valid hello whose sender has not sent its proof yet. */
interface Unproven {
  readonly hello: Hello;
  readonly payload: Buffer;
  readonly peer: AcceptedPeer;
}

export class Handshake {
  readonly #options: HandshakeOptions;
  /** This side's hello, without its proof. */
  #sent: Buffer = NOTHING;
  #unproven: Unproven | undefined;

  constructor(options: HandshakeOptions) {
    this.#options = options;
  }

  /** The name that the other end has given, once its hello has passed the checks. */
  get claimedName(): string | undefined {
    return this.#unproven?.peer.id;
  }

  /**
   * Returns the payload of this node's hello to `to`. With a peer secret, the hello includes a proof if it answers the
   * peer's hello, or if it is a membership probe (`to` is `NOBODY`).
   */
  hello(to: string): Buffer {
    const { secret } = this.#options;
    this.#sent = this.#plainHello(to);
    if (secret !== undefined && to === NOBODY) {
      return withProof(this.#sent, secret.prove('ask', { dialled: this.#sent, answer: NOTHING }));
    }
    if (secret === undefined || this.#unproven === undefined) return this.#sent;
    return withProof(this.#sent, secret.prove('accept', this.#transcriptOf(this.#unproven)));
  }

  #plainHello(to: string): Buffer {
    const { self, nonce, secret, wantsEvidence } = this.#options;
    return encodeHello({
      versionMin: PROTOCOL_VERSION_MIN,
      versionMax: PROTOCOL_VERSION_MAX,
      clusterId: self.clusterId,
      generation: self.generation,
      incarnation: self.incarnation,
      offered: wantsEvidence ? CAPABILITY_EVIDENCE : 0,
      required: 0,
      nonce,
      auth: secret === undefined ? AUTH_NONE : AUTH_SECRET,
      from: self.id,
      to,
    });
  }

  /** Checks a frame from the other end: first its hello, and then its proof if it must give one. */
  receive(type: number, payload: Buffer): HandshakeResult {
    if (type === TYPE_REFUSAL) return { status: 'rejected', refusal: this.#readRefusal(payload) };
    if (this.#unproven !== undefined) return this.#judgeProof(this.#unproven, type, payload);
    if (type !== TYPE_HELLO) {
      return { status: 'refused', refusal: refuse('hello', `the first frame has type ${type}`), peer: undefined };
    }
    try {
      return this.#judge(decodeHello(payload), payload);
    } catch (error) {
      if (!(error instanceof NodeError)) throw error;
      return { status: 'refused', refusal: refuse('hello', error.message), peer: undefined };
    }
  }

  #readRefusal(payload: Buffer): HandshakeRefusal {
    const { code, reason, evidence } = decodeRefusal(payload);
    const { self, expected, secret } = this.#options;
    if (evidence !== undefined && expected !== undefined) {
      const transcript = { dialled: this.#sent, answer: encodeGeneration(evidence.generation) };
      if (secret === undefined || secret.isProof(evidence.proof, 'refuse', transcript))
        return { code, reason, evidence };
    }
    return { code, reason: completeVersionRefusal(reason, { self: self.id, peer: expected || 'the other node' }) };
  }

  #judge(hello: Hello, payload: Buffer): HandshakeResult {
    const { self, expected, objection, secret } = this.#options;
    const auth = secret === undefined ? AUTH_NONE : AUTH_SECRET;
    const refusal = objectionTo(hello, { self, auth, expected }) ?? objection?.(hello);
    if (refusal?.code === REFUSAL.onlyAsked && secret !== undefined) {
      const { proof, unproven } = splitProof(payload);
      if (!secret.isProof(proof, 'ask', { dialled: unproven, answer: NOTHING })) return this.#disproved(hello.from);
    }
    if (refusal?.code === REFUSAL.generation && hello.to === self.id && (hello.offered & CAPABILITY_EVIDENCE) !== 0) {
      const { generation } = self;
      const proof = secret?.prove('refuse', { dialled: payload, answer: encodeGeneration(generation) }) ?? NOTHING;
      return { status: 'refused', refusal: { ...refusal, evidence: { generation, proof } }, peer: hello.from };
    }
    if (refusal) return { status: 'refused', refusal, peer: hello.from };
    const peer = {
      id: hello.from,
      incarnation: hello.incarnation,
      version: Math.min(hello.versionMax, PROTOCOL_VERSION_MAX),
    };
    if (secret === undefined) return { status: 'accepted', peer };
    if (expected !== undefined) return this.#judgeAnswer(payload, peer, secret);
    this.#unproven = { hello, payload: Buffer.from(payload), peer };
    return { status: 'challenged', peer };
  }

  /** Checks the proof in the peer's answer, at the node that dialled. If it is valid, returns this node's own proof. */
  #judgeAnswer(payload: Buffer, peer: AcceptedPeer, secret: PeerSecret): HandshakeResult {
    const { proof, unproven } = splitProof(payload);
    const transcript = { dialled: this.#sent, answer: unproven };
    if (!secret.isProof(proof, 'accept', transcript)) return this.#disproved(peer.id);
    return { status: 'accepted', peer, proof: secret.prove('dial', transcript) };
  }

  /**
   * Checks the peer's proof, at the node that accepted the connection. It also calls `objection` a second time, because
   * a newer incarnation of the peer may have connected since the hello.
   */
  #judgeProof(unproven: Unproven, type: number, proof: Buffer): HandshakeResult {
    const { objection, secret } = this.#options;
    const { hello, peer } = unproven;
    if (type !== TYPE_PROOF || !secret?.isProof(proof, 'dial', this.#transcriptOf(unproven))) {
      return this.#disproved(peer.id);
    }
    const refusal = objection?.(hello);
    return refusal ? { status: 'refused', refusal, peer: peer.id } : { status: 'accepted', peer };
  }

  #transcriptOf({ payload }: Unproven): Transcript {
    return { dialled: payload, answer: this.#sent };
  }

  #disproved(peer: string): HandshakeResult {
    const text = `${peer} does not have the peer secret of ${this.#options.self.id}`;
    return { status: 'refused', refusal: refuse('auth', text), peer };
  }
}

const NOTHING = Buffer.alloc(0);
/** The recipient of a hello that only asks whether its sender belongs to the cluster. */
export const NOBODY = '';

interface Expectation {
  readonly self: Identity;
  readonly auth: number;
  readonly expected: string | undefined;
}

/**
 * Returns the first reason to refuse the sender of `hello`. The reasons name both nodes, because an operator may read
 * them in the log of either node.
 */
function objectionTo(hello: Hello, { self, auth, expected }: Expectation): HandshakeRefusal | undefined {
  return (
    objectionToCluster(hello, self) ??
    objectionToProtocol(hello, self) ??
    objectionToAuth(hello, self, auth) ??
    objectionToName(hello, self, expected)
  );
}

function objectionToCluster(hello: Hello, self: Identity): HandshakeRefusal | undefined {
  if (!Buffer.from(self.clusterId).equals(hello.clusterId)) {
    // Report the sender's own cluster id, not ours: a node that does not know our id must not learn it.
    const both = `${hello.from} is of cluster ${hex(hello.clusterId)}, ${self.id} is of another one`;
    return refuse('cluster', `${both}: they were first started with different --initial-members`);
  }
  if (hello.generation !== self.generation) {
    const both = `${hello.from} is of generation ${hello.generation} of the cluster, ${self.id} of ${self.generation}`;
    const later = hello.generation > self.generation ? hello.from : self.id;
    const earlier = hello.generation > self.generation ? self.id : hello.from;
    const todo = `to join ${later} again, start ${earlier} with an empty directory and --join`;
    return refuse('generation', `${both}: one goes on without the other since kvctl cluster force; ${todo}`);
  }
  return undefined;
}

function objectionToProtocol(hello: Hello, self: Identity): HandshakeRefusal | undefined {
  const { from: id, versionMin, versionMax } = hello;
  const mismatch = versionMismatch(self.id, { id, versionMin, versionMax });
  if (mismatch !== undefined) return refuse('version', mismatch);
  if (hello.required !== 0)
    return refuse('capability', `${hello.from} asks for capabilities that are unknown here: ${hello.required}`);
  return undefined;
}

function objectionToAuth(hello: Hello, self: Identity, auth: number): HandshakeRefusal | undefined {
  if (hello.auth === auth) return undefined;
  if (hello.auth > AUTH_SECRET) {
    return refuse('auth', `${hello.from} uses the unknown authentication method ${hello.auth}`);
  }
  const [has, lacks] = auth === AUTH_SECRET ? [self.id, hello.from] : [hello.from, self.id];
  return refuse(
    'auth',
    `${has} has a peer secret and ${lacks} has none: --peer-secret-file must be given to all nodes`,
  );
}

function objectionToName(hello: Hello, self: Identity, expected: string | undefined): HandshakeRefusal | undefined {
  if (hello.from === self.id) {
    const same = hello.incarnation === self.incarnation;
    return refuse('self', same ? `${self.id} has dialled itself` : `another running node also has the id ${self.id}`);
  }
  if (hello.to === NOBODY) return refuse('onlyAsked', `${hello.from} has asked whether it belongs here, and it does`);
  if (hello.to !== self.id) return refuse('wrongNode', `${hello.from} looks for ${hello.to}, this is ${self.id}`);
  if (expected !== undefined && hello.from !== expected) {
    return refuse('wrongNode', `${self.id} looks for ${expected}, this is ${hello.from}`);
  }
  return undefined;
}

export function refuse(code: keyof typeof REFUSAL, reason: string): HandshakeRefusal {
  return { code: REFUSAL[code], reason };
}

function hex(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('hex');
}
