/**
 * KVD.GET KVD.PUT KVD.DEL KVD.SIBLINGS: values with what their reader has seen, so that a write replaces that and nothing else.
 *
 * The context that a write answers with stands for what its writer has seen: its own write, and all before it but the values that were
 * left beside it. A writer that always gives its last context has one value, whoever else writes.
 */
import { Buffer } from 'node:buffer';
import {
  failure,
  fieldMap,
  lifetime,
  optionName,
  REPLY_BYTES_MAX,
  Refused,
  type RespValue,
  replyTooLarge,
  SYNTAX,
  spells,
  TIME_UNITS,
  WRONG_TYPE,
} from '@kvd/redis';
import {
  type DottedRecord,
  type DottedValue,
  deadlineMsOf,
  encodeSeen,
  formatDot,
  memberNumberOf,
  type WriteOperation,
  type Supersedes,
  seenIn,
  siblings,
  VersionVector,
  wallMsOf,
} from '@kvd/replication';
import { isString, REQUEST_ID_BYTES } from '@kvd/replication/internal';
import { keyProblem } from '../../../database/argument-checks.ts';
import {
  type Call,
  derivedCall,
  type Handler,
  type DatabaseServices,
  type NamedRequest,
} from '../../../database/database.ts';
import { noteLookup } from '../../../database/eviction/cache-use.ts';
import { DELETE_HELD } from '../../replica/transactions/touched-record.ts';
import { NO_COPY } from '../failures.ts';
import { operate, readRecord, sizeProblem, withConsistency } from '../key-requests.ts';
import { openContext, sealContext } from './context-token.ts';

const NOTHING_SEEN = VersionVector.EMPTY.encode();
/** The context of a KVD.GET that has reached neither an owner nor a copy. It has seen nothing. */
const INCOMPLETE = 'incomplete';

/** Without a copy of the key, the client can still write a sibling. Under `lww` that would replace the unseen value. */
function kvdGet(call: Call): void {
  const mayBeIncomplete = (): boolean => call.services.keyspaceOf(call.args[1]).rule === 'siblings';
  const reply = (value: RespValue): void =>
    call.reply(value === NO_COPY && mayBeIncomplete() ? [INCOMPLETE, []] : value);
  replyFromRecord(derivedCall(call, { reply }), (record, key) => {
    const values = record === undefined ? [] : siblings(record, call.services.nowMs());
    const cache = call.services.caches[call.services.database];
    if (cache !== undefined) noteLookup(cache, call, key, values.length > 0);
    if (!values.every(isString)) return failure(WRONG_TYPE);
    const shown = values.map((value) => value.bytes);
    if (shown.reduce((sum, bytes) => sum + bytes.length, 0) > REPLY_BYTES_MAX) return replyTooLarge(REPLY_BYTES_MAX);
    return [tokenOf(call.services, key, record), shown];
  });
}

function kvdSiblings(call: Call): void {
  replyFromRecord(call, (record, key) =>
    fieldMap({
      context: tokenOf(call.services, key, record),
      vector: record?.context.toString() ?? VersionVector.EMPTY.toString(),
      siblings: (record?.values ?? []).map((value) => describe(call.services, value)),
    }),
  );
}

function tokenOf(services: DatabaseServices, key: Buffer, record: DottedRecord | undefined): string {
  return sealContext(services, key, record === undefined ? NOTHING_SEEN : encodeSeen(seenIn(record)));
}

/**
 * Reads the record and answers with what `reply` returns for it. `reply` gets `undefined` if the key was never written.
 */
function replyFromRecord(call: Call, reply: (record: DottedRecord | undefined, key: Buffer) => RespValue): void {
  const key = call.args[1] as Buffer;
  withConsistency(call, key, (consistency) =>
    readRecord(call, consistency, key, (record, failed) => call.reply(failed ?? reply(record, key))),
  );
}

function describe(services: DatabaseServices, value: DottedValue): RespValue {
  const number = memberNumberOf(value.dot.actor);
  const node = services.ring().members.find((member) => member.number === number)?.id ?? null;
  const liveKind = value.delta ? 'delta' : value.collection === 'mark' ? 'collection' : 'value';
  return fieldMap({
    dot: formatDot(value.dot),
    node,
    'time-ms': wallMsOf(value.hybridTime),
    bytes: value.lengthBytes,
    kind: value.tombstone ? 'tombstone' : liveKind,
    'expires-ms': deadlineMsOf(value) ?? null,
  });
}

interface WriteOptions {
  readonly context: Uint8Array | undefined;
  readonly deadline: number | 'keep' | undefined;
}

function kvdPut(call: Call): void {
  const [, key, value] = call.args as readonly [Buffer, Buffer, Buffer];
  const problem = sizeProblem(call, key, value);
  if (problem !== undefined) return call.reply(problem);
  const { context, deadline } = readOptions(call, key, 3, true);
  const supersedes: Supersedes = context ?? 'nothing';
  write(call, key, { type: 'put', value, supersedes, ...(deadline !== undefined && { deadline }) });
}

/** Without a context it deletes what DEL would: all that the coordinator holds or reads. */
function kvdDel(call: Call): void {
  const key = call.args[1] as Buffer;
  const problem = keyProblem(key);
  if (problem !== undefined) return call.reply(problem);
  const { context } = readOptions(call, key, 2, false);
  // It has nothing to delete, and its tombstone would hide the unseen values from GET.
  if (context === NOTHING_SEEN) return call.reply(INCOMPLETE);
  write(call, key, context === undefined ? DELETE_HELD : { type: 'delete', supersedes: context });
}

/** Each option may be given once, in any order. Throws Refused. */
function readOptions(call: Call, key: Buffer, from: number, mayExpire: boolean): WriteOptions {
  const { args, services } = call;
  let context: Uint8Array | undefined;
  let deadline: WriteOptions['deadline'];
  for (let i = from; i < args.length; i++) {
    const option = optionName(args[i]);
    if (mayExpire && option === 'KEEPTTL' && deadline === undefined) {
      deadline = 'keep';
      continue;
    }
    const word = args[++i];
    if (word === undefined) throw new Refused(SYNTAX);
    if (option === 'CONTEXT' && context === undefined) {
      const opened = spells(word, INCOMPLETE) ? NOTHING_SEEN : openContext(services, key, word);
      if (typeof opened === 'string') throw new Refused(`ERR ${opened}`);
      context = opened;
    } else if (mayExpire && (option === 'EX' || option === 'PX') && deadline === undefined) {
      deadline = lifetime(word, TIME_UNITS[option], services.livesFromMs(), 'kvd.put');
    } else throw new Refused(SYNTAX);
  }
  return { context, deadline };
}

/** The id under which the key's record lists the request. */
function idOf({ token, checksum }: NamedRequest): string {
  return Buffer.concat([token.subarray(0, REQUEST_ID_BYTES.name), checksum], REQUEST_ID_BYTES.all).toString('latin1');
}

function write(call: Call, key: Buffer, plain: Extract<WriteOperation, { readonly type: 'put' | 'delete' }>): void {
  const operation = call.request === undefined ? plain : { ...plain, requestId: idOf(call.request) };
  withConsistency(call, key, (consistency) =>
    operate(call, consistency, key, operation, (outcome, failed) =>
      call.reply(outcome === undefined ? (failed as RespValue) : sealContext(call.services, key, outcome.context)),
    ),
  );
}

export const VERSION_ROUTES: Readonly<Record<string, Handler>> = {
  'kvd.get': kvdGet,
  'kvd.siblings': kvdSiblings,
  'kvd.put': kvdPut,
  'kvd.del': kvdDel,
};
