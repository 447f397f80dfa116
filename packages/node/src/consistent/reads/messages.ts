/** The messages of optimistic reads. They pass between hosts, and belong to no shard. `run-since` needs protocol 8. */
import type { Buffer } from 'node:buffer';
import type { Command, RespProtocol } from '@kvd/redis';
import { fields, type MemberId, raftFields } from '@kvd/replication/internal';
import { BUFFER, COMMAND } from '../../resources/packed-list.ts';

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

/** A run of a part of a read. If its keys are unchanged since this version, it is also validated and confirmed. */
export interface RunSinceRequest {
  readonly kind: 'run-since';
  readonly id: number;
  readonly protocol: RespProtocol;
  readonly version: number;
  readonly reads: readonly ShardRead[];
}

export interface ValidateRequest {
  readonly kind: 'validate';
  readonly id: number;
  readonly nowMs: number;
  readonly readSet: ReadSet;
}

export type ReadRequest = RunRequest | RunSinceRequest | ValidateRequest;

export interface Unvalidated {
  readonly nowMs: number;
  /** When the first of the keys expires. */
  readonly validUntilMs: number;
  /** It has the version of a `run-since` request if that is validated and confirmed. */
  readonly readSet: ReadSet;
}

export interface ReadAnswer {
  readonly id: number;
  /** Undefined if the node declines. */
  readonly replies: readonly Buffer[] | undefined;
  readonly unvalidated: Unvalidated | undefined;
}

/** A voter's word that it is in this term, and how long its log is. It confirms the reads that began before. */
export interface Support {
  readonly shard: number;
  readonly epoch: number;
  readonly term: number;
  readonly voter: MemberId;
  readonly lastIndex: number;
}

export type ReadsBody =
  | { readonly type: 'reads'; readonly requests: readonly ReadRequest[]; readonly support: readonly Support[] }
  | { readonly type: 'read-answers'; readonly answers: readonly ReadAnswer[] }
  | { readonly type: 'support-wanted'; readonly round: number; readonly shards: readonly number[] }
  | { readonly type: 'support'; readonly round: number; readonly support: readonly Support[] };

const support = list(
  structure<Support>({ shard: byte, epoch: number, term: number, voter: raftFields.member, lastIndex: number }),
);
const readSet = structure<ReadSet>({ version: number, shards: list(byte), buckets: list(number) });
const protocol = byte as fields.Field<RespProtocol>;
const reads = list(structure<ShardRead>({ shard: byte, command: COMMAND }));

export const READS_BODIES: fields.Variants<ReadsBody, 'type'> = {
  reads: {
    requests: list(
      variants<ReadRequest, 'kind'>('kind', {
        run: { id: number, protocol, isWhole: flag, reads },
        validate: { id: number, nowMs: number, readSet },
        'run-since': { id: number, protocol, version: number, reads },
      }),
    ),
    support,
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
  'support-wanted': { round: number, shards: list(byte) },
  support: { round: number, support },
};

export function isReadsBody(body: { readonly type: string }): body is ReadsBody {
  return body.type in READS_BODIES;
}

export function shardsOfRequest(request: ReadRequest): readonly number[] {
  if (request.kind === 'validate') return request.readSet.shards;
  const shards: number[] = [];
  for (const { shard } of request.reads) if (!shards.includes(shard)) shards.push(shard);
  return shards;
}
