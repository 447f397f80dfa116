/** What a client may ask of one key, and what it is told: the operations that coordinators evaluate (operation.ts). */

import type { HybridTime } from '../clocks/hybrid-clock.ts';

/** `supersedes`: what a new value replaces: all that the coordinator holds (plain SET), nothing (a sibling on purpose), or exactly what the client has seen, encoded (seen-context.ts). */
export type Supersedes = 'held' | 'nothing' | Uint8Array;

export interface PutOperation {
  readonly type: 'put';
  readonly value: Uint8Array;
  readonly supersedes: Supersedes;
  /** Milliseconds since 1970 when the value expires; 'keep': as the winner that it replaces; undefined: never. */
  readonly deadline?: number | 'keep';
  /** Only when the key is absent (NX) or present (XX) in what the coordinator holds or has read. */
  readonly condition?: 'absent' | 'present';
  /** Only whether there was a value is wanted, not its bytes: they need not travel. */
  readonly answer?: 'presence';
  /** Only for a plain SET that is a request of its own. */
  readonly joint?: Joint;
  /** The client's id of a request of its own, with one character for each byte (request-runs.ts). */
  readonly requestId?: string;
}

/** Names a write that replaces keys of several slots. `firstTime` differs from `time` in its second round. */
export interface Joint {
  readonly time: HybridTime;
  readonly firstTime: HybridTime;
}

/** Stores a JSON document. Only a coordinator's own commands make it, and no message carries it. */
export interface DocumentPut extends PutOperation {
  readonly isDocument: true;
}

/** Not applied, with 'held', when nothing is there to delete. */
export interface DeleteOperation {
  readonly type: 'delete';
  readonly supersedes: Supersedes;
  readonly answer?: 'presence';
  /** As in PutOperation. */
  readonly requestId?: string;
}

/** EXPIRE family and PERSIST. Not applied when the key is absent. A deadline in the past deletes, as in Redis. */
export interface ExpireOperation {
  readonly type: 'expire';
  /** FOREVER_MS (deadline.ts) for PERSIST. */
  readonly atMs: number;
  /** 'XX-LT': both at once (XX with GT is GT alone: a key without a deadline is never exceeded). */
  readonly condition?: 'NX' | 'XX' | 'GT' | 'LT' | 'XX-LT';
  readonly answer?: 'presence';
}

/** APPEND: the winner's bytes, then these; keeps the deadline. */
export interface AppendOperation {
  readonly type: 'append';
  readonly value: Uint8Array;
}

export interface SetRangeOperation {
  readonly type: 'set-range';
  readonly offset: number;
  readonly value: Uint8Array;
}

/** INCRBY and DECRBY on a counter (crdt/counter.ts): 64-bit signed, idempotent by the request's id. */
export interface AddOperation {
  readonly type: 'add';
  readonly delta: bigint;
  /** 16 bytes, the client's own name for the request (KVD.WITH REQUEST): stands in for the request's id, so that a retry by any way counts once. */
  readonly requestToken?: Uint8Array;
  /** Set by the entry node: an earlier coordinator of this request may have run it. */
  readonly repeated?: boolean;
}

/** INCRBYFLOAT. `delta` is the decimal text that the client gave. */
export interface AddFloatOperation {
  readonly type: 'add-float';
  readonly delta: string;
  /** As in AddOperation. */
  readonly requestToken?: Uint8Array;
  /** As in AddOperation. */
  readonly repeated?: boolean;
}

/** What a client asks of one key in one command. */
export type SingleOperation =
  | PutOperation
  | DeleteOperation
  | ExpireOperation
  | AppendOperation
  | SetRangeOperation
  | AddOperation
  | AddFloatOperation;

/**
 * Commands of a pipeline on one key, in their order: one write, with one dot. All build on what is held (`supersedes` is never a context).
 * The result's value is what sequence.ts makes of all results.
 */
export interface SequenceOperation {
  readonly type: 'sequence';
  /** At least one. */
  readonly operations: readonly SingleOperation[];
}

/** A state that another data centre has made: it is merged into what is held, and spread like any write. Nothing new is written. */
export interface MergeOperation {
  readonly type: 'merge';
  readonly record: Uint8Array;
}

/** A key as a client has seen it: WATCH. */
export interface SeenKey {
  /** The address of the key's record. */
  readonly address: Uint8Array;
  /** Encoded version vector of the record; absent: there was none. */
  readonly context: Uint8Array | undefined;
}

/**
 * Commands as clients send them, on keys of one slot. The coordinator runs them one after the other on the keys and the elements of their collections, and
 * writes all that they have changed as one. The result's value has their replies, as sequence.ts encodes results.
 */
export interface CommandsOperation {
  readonly type: 'commands';
  /** Name and arguments of each. */
  readonly commands: readonly (readonly Uint8Array[])[];
  /** The protocol version of the replies: 2 or 3. */
  readonly protocol: number;
  /** None of the commands writes. */
  readonly isReadOnly: boolean;
  /** No command is run unless these keys are unchanged. */
  readonly watched: readonly SeenKey[];
}

/**
 * What a client asks of one key. The coordinator evaluates it (operation.ts) on what it holds, merged with what it has read,
 * in one synchronous section, so that two of them never build on the same base.
 */
export type WriteOperation = SingleOperation | SequenceOperation | MergeOperation | CommandsOperation;

/** What an operation found and made. */
export interface OperationResult {
  /** False: a condition did not hold (NX, XX, an absent key), and nothing was written. */
  readonly applied: boolean;
  /** put, delete, expire: the winner's bytes before (undefined: absent; empty if only presence was asked for). add, add-float: the new value as decimal text. append, set-range: the new length as decimal text. */
  readonly value: Uint8Array | undefined;
}
