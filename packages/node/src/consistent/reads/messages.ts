/** The messages of optimistic reads. They pass between hosts, and belong to no shard. Version 7. */
import type { Buffer } from 'node:buffer';
import type { Command, RespProtocol } from '@kvd/redis';
import { fields, type MemberId, raftFields } from '@kvd/replication/internal';
import { BUFFER, COMMAND } from '../../requests/packed-list.ts';

const { byte, flag, list, number, optional, structure, variants } = fields;

/** A command whose keys are all in one shard. */
export interface ShardRead {
  readonly shard: number;
  readonly command: Command;
}

/** What a node has read, and when (key-versions.ts). The entry node keeps it between the two rounds. */
export interface ReadSet {
  readonly version: number;
  readonly shards: readonly number[];
  readonly buckets: readonly number[];
}

export interface RunRequest {
  readonly kind: 'run';
  readonly id: number;
  readonly protocol: RespProtocol;
  /** True if no other node takes part. The answer is then confirmed, and no validation follows. */
  readonly isWhole: boolean;
  readonly reads: readonly ShardRead[];
}

export interface ValidateRequest {
  readonly kind: 'validate';
  readonly id: number;
  readonly nowMs: number;
  readonly readSet: ReadSet;
}

export type ReadRequest = RunRequest | ValidateRequest;

export interface Unvalidated {
  readonly nowMs: number;
  /** When the first of the keys expires. */
  readonly validUntilMs: number;
  readonly readSet: ReadSet;
}

export interface ReadAnswer {
  readonly id: number;
  /** Undefined if the node declines. */
  readonly replies: readonly Buffer[] | undefined;
  readonly unvalidated: Unvalidated | undefined;
}

/** Asks a voter whether it still is in the leader's term. `heldIndex` is as in a Raft message. */
export interface Claim {
  readonly shard: number;
  readonly epoch: number;
  readonly term: number;
  readonly voter: MemberId;
  readonly heldIndex: number;
}

export type ReadsBody =
  | { readonly type: 'reads'; readonly requests: readonly ReadRequest[] }
  | { readonly type: 'read-answers'; readonly answers: readonly ReadAnswer[] }
  | { readonly type: 'claims'; readonly round: number; readonly claims: readonly Claim[] }
  | { readonly type: 'claims-confirmed'; readonly round: number; readonly shards: readonly number[] };

const readSet = structure<ReadSet>({ version: number, shards: list(byte), buckets: list(number) });

export const READS_BODIES: fields.Variants<ReadsBody, 'type'> = {
  reads: {
    requests: list(
      variants<ReadRequest, 'kind'>('kind', {
        run: {
          id: number,
          protocol: byte as fields.Field<RespProtocol>,
          isWhole: flag,
          reads: list(structure({ shard: byte, command: COMMAND })),
        },
        validate: { id: number, nowMs: number, readSet },
      }),
    ),
  },
  'read-answers': {
    answers: list(
      structure<ReadAnswer>({
        id: number,
        replies: optional(list(BUFFER)),
        unvalidated: optional(structure({ nowMs: number, validUntilMs: number, readSet })),
      }),
    ),
  },
  claims: {
    round: number,
    claims: list(structure({ shard: byte, epoch: number, term: number, voter: raftFields.member, heldIndex: number })),
  },
  'claims-confirmed': { round: number, shards: list(byte) },
};

export function isReadsBody(body: { readonly type: string }): body is ReadsBody {
  return body.type in READS_BODIES;
}
