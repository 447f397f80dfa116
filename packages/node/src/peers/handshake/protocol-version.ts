/**
 * The version of the peer protocol, and the explanation for nodes that have no version in common.
 *
 * Raise the highest version when a message changes or a feature needs every member (member-versions.ts), at most once
 * per release. A release speaks its own version and that of the release before, so a cluster upgrades node by node.
 */

export const PROTOCOL_VERSION_MIN = 8;
export const PROTOCOL_VERSION_MAX = 9;

/** The protocol versions that a node speaks. */
export interface Speaker {
  readonly id: string;
  readonly versionMin: number;
  readonly versionMax: number;
}

/** The text with which nodes of version 1 refuse another version. It names neither them nor the way out. */
const VERSION_1_REFUSAL = /^\S+ speaks versions \d+ to \d+, this node 1 to 1$/;

/** Explains why this node, `self`, cannot talk to `peer`. Undefined if they have a version in common. */
export function versionMismatch(self: string, peer: Speaker): string | undefined {
  if (peer.versionMin <= PROTOCOL_VERSION_MAX && peer.versionMax >= PROTOCOL_VERSION_MIN) return undefined;
  const local = { id: self, versionMin: PROTOCOL_VERSION_MIN, versionMax: PROTOCOL_VERSION_MAX };
  const [older, newer] = peer.versionMax < PROTOCOL_VERSION_MIN ? [peer, local] : [local, peer];
  const advice = `upgrade ${older.id} to the kvd release that ${newer.id} runs: stop all nodes for that, or upgrade node by node through each release in between`;
  return `${describe(older)} and ${describe(newer)}; ${advice}`;
}

/** The versions in a request to join, or in its reply. */
export const JOIN_VERSIONS = { versionMin: PROTOCOL_VERSION_MIN, versionMax: PROTOCOL_VERSION_MAX } as const;

/** Reads the versions from a request to join, or from its reply. Nodes of version 1 send none. */
export function speakerOf(id: string, json: unknown): Speaker {
  const { versionMin, versionMax = versionMin } = Object(json) as Readonly<Record<string, unknown>>;
  return { id, versionMin: Number(versionMin ?? 1), versionMax: Number(versionMax ?? 1) };
}

/** Replaces the refusal text of a version 1 node with a complete one. Returns any other text unchanged. */
export function completeVersionRefusal(reason: string, ids: { readonly self: string; readonly peer: string }): string {
  if (!VERSION_1_REFUSAL.test(reason)) return reason;
  return versionMismatch(ids.self, { id: ids.peer, versionMin: 1, versionMax: 1 }) ?? reason;
}

function describe({ id, versionMin, versionMax }: Speaker): string {
  return `${id} speaks peer protocol ${versionMin === versionMax ? versionMin : `${versionMin} to ${versionMax}`}`;
}
