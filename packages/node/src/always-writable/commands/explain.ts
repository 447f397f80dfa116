/**
 * Traces the requests of a command behind KVD.EXPLAIN, and reports them (docs/internals/tool-commands.md
 * "KVD.EXPLAIN").
 */
import { Buffer } from 'node:buffer';
import { collectPieces, errorOf, fieldMap, isInPieces, mapOf, NOTHING, type RespValue } from '@kvd/redis';
import { type Consistency, type ReadOutcome, type TraceStep, VersionVector, type WriteOutcome } from '@kvd/replication';
import { fields } from '@kvd/replication/internal';
import { preferenceList } from '@kvd/ring';
import { slotIn } from '../../cluster/databases/database-layout.ts';
import { keysOf } from '../../database/command-traits.ts';
import {
  type Call,
  type CommandSpec,
  derivedCall,
  type DatabaseServices,
  shardWithKey,
} from '../../database/database.ts';
import { statusFields, TRACE } from '../../database/node-stats.ts';
import { run } from '../../database/run-command.ts';
import { type KeyRequests, type QueryOutcome, type RequestOptions, type Via, wrapping } from '../requests/request.ts';
import { Trace } from '../requests/request-traces.ts';
import { entryOf } from './key-requests.ts';
import { REST_LOST } from './reply-pieces.ts';

interface ExplainedRequest {
  readonly kind: 'read' | 'write';
  readonly key: Uint8Array;
  readonly consistency: Consistency;
  readonly trace: Trace;
  outcome: ReadOutcome | QueryOutcome | WriteOutcome | undefined;
  /** Microseconds from the request to its outcome. */
  tookUs: number;
}

/**
 * Runs KVD.EXPLAIN in both kinds of database, because a command such as MOVE may use an always-writable database from a
 * consistent one.
 */
export function explain(call: Call, spec: CommandSpec): void {
  const { services, session } = call;
  const [args, requests, startedMs] = [
    call.args.slice(1),
    [] as ExplainedRequest[],
    services.runtime.clock.monotonicMs(),
  ];
  const report = (reply: RespValue, tookUs: number): RespValue => {
    for (const { trace } of requests) entryOf(services).endTrace(trace);
    const [error, status] = [errorOf(reply), shardWithKey(services, keysOf(spec, call.args)[0] ?? NOTHING)?.status];
    return fieldMap({
      reply: error === undefined ? reply : null,
      error: error ?? null,
      us: tookUs,
      requests: requests.map((request) => explained(services, request)),
      ...(session.lastTrace && { transaction: fieldMap({ ...fields.decode(TRACE, session.lastTrace) }) }),
      ...(status && {
        consistent: fieldMap({ ...statusFields(status), ...(status.shard !== undefined && { shard: status.shard }) }),
      }),
    });
  };
  const tell = (reply: RespValue): void => {
    const tookUs = Math.round((services.runtime.clock.monotonicMs() - startedMs) * 1000);
    // Defer the report, so that it includes the repairs that follow the reply in the same turn.
    services.runtime.timers.defer(() => call.reply(report(reply, tookUs)));
  };
  const reply = (value: RespValue): void =>
    isInPieces(value) ? collectPieces(value, (whole) => tell(whole ?? REST_LOST)) : tell(value);
  const via: Via = (inner) => traced(services, inner, requests);
  session.lastTrace = undefined;
  run(call.services.commandTable.resolve(args), derivedCall(call, { via, args, reply }));
}

/** Wraps `inner`, so that each request is traced and appended to `requests`. */
function traced({ runtime, config }: DatabaseServices, inner: KeyRequests, requests: ExplainedRequest[]): KeyRequests {
  const begin = <Outcome extends ReadOutcome | QueryOutcome>(
    asked: Pick<ExplainedRequest, 'kind' | 'key' | 'consistency'>,
    done: (outcome: Outcome) => void,
    options: RequestOptions | undefined,
  ): readonly [typeof done, RequestOptions] => {
    const trace = new Trace(() => runtime.clock.monotonicMs());
    const request: ExplainedRequest = { ...asked, trace, outcome: undefined, tookUs: 0 };
    const ended = (outcome: Outcome): void => {
      [request.outcome, request.tookUs] = [outcome, trace.elapsedUs];
      trace.note('ended', config.id, { note: outcome.status });
      done(outcome);
    };
    requests.push(request);
    return [ended, { ...options, trace }];
  };
  return {
    ...wrapping(
      inner,
      (send, kind) => (key, operation, consistency, done, options) =>
        send(key, operation, consistency, ...begin({ kind, key, consistency }, done, options)),
    ),
    read: (key, consistency, done, options) =>
      inner.read(key, consistency, ...begin({ kind: 'read', key, consistency }, done, options)),
  };
}

/** A step of a request's trace, and the node that reported the step. */
interface ReportedStep extends TraceStep {
  readonly by: string;
}

/** The state of one replica. Each field comes from the last step that reported it. */
interface ReplicaPart {
  state: string;
  role: string;
  context: Uint8Array | undefined;
  /** Null until the replica reports what it holds. A replica that only stored a write does not report that. */
  values: number | null;
  us: number | null;
  note: string;
}

function explained(services: DatabaseServices, request: ExplainedRequest): RespValue {
  const { kind, key, consistency, trace } = request;
  const slot = slotIn(services, key);
  const { owners, fallbacks } = preferenceList(services.ring().near(services.config.id), slot, consistency.n);
  const keyspace = services.keyspaceOf(key);
  const self = services.config.id;
  const steps = allSteps(request, self);
  const coordinates = steps.findLast((step) => step.word === 'coordinates')?.node;
  const coordinator = coordinates ?? (kind === 'read' ? self : null);
  return mapOf([
    ['kind', kind],
    ['key', Buffer.from(key)],
    ['keyspace', keyspace.prefix],
    ['rule', keyspace.rule],
    ['slot', slot],
    ['entry', self],
    ['coordinator', coordinator],
    ['row', owners],
    ['fallbacks', fallbacks],
    ...(['mode', 'n', 'r', 'w', 'pr', 'pw', 'dw', 'durability'] as const).map(
      (name) => [name, consistency[name]] as const,
    ),
    ['timeout', consistency.timeoutMs],
    ['us', request.tookUs],
    ...Object.entries(outcomeOf(request)),
    ['replicas', replicasOf(steps, owners).map(([node, part]) => replicaReply(node, part))],
    ['steps', steps.map(stepReply)],
    ['dropped-steps', trace.dropped],
  ]);
}

function allSteps({ trace }: ExplainedRequest, self: string): readonly ReportedStep[] {
  const own = trace.steps.map((step) => ({ ...step, by: self }));
  return [...own, ...trace.relayed.flatMap(({ by, steps }) => steps.map((step) => ({ ...step, by })))];
}

function outcomeOf({ kind, outcome, consistency }: ExplainedRequest): Record<string, RespValue> {
  const need = kind === 'read' ? consistency.r : consistency.w;
  if (outcome === undefined) return { outcome: 'none' };
  if (outcome.status !== 'ok') return { outcome: outcome.status, need, why: outcome.detail };
  if ('answered' in outcome) return { outcome: 'ok', need, met: outcome.answered, degraded: outcome.degraded ? 1 : 0 };
  // A collection read has no replica counts to report. It runs at one owner, which has asked the other owners first.
  if (kind === 'read' || !('hinted' in outcome)) return { outcome: 'ok' };
  return { outcome: 'ok', need, met: outcome.acknowledged, hinted: outcome.hinted };
}

function replicasOf(
  steps: readonly ReportedStep[],
  owners: readonly string[],
): readonly (readonly [string, ReplicaPart])[] {
  const parts = new Map<string, ReplicaPart>();
  for (const owner of owners) parts.set(owner, newPart('owner'));
  for (const step of steps) {
    if (step.word === 'forwarded' || step.word === 'coordinates' || step.word === 'ended') continue;
    // The answer to a forwarded write is the coordinator's, not a replica's.
    if (step.word === 'answered' && step.role === 'none') continue;
    let part = parts.get(step.node);
    if (part === undefined) parts.set(step.node, (part = newPart('fallback')));
    noteStep(part, step);
  }
  return [...parts];
}

function newPart(role: string): ReplicaPart {
  return { state: 'not asked', role, context: undefined, values: null, us: null, note: '' };
}

function noteStep(part: ReplicaPart, step: ReportedStep): void {
  // A hint or a repair does not replace the replica's earlier answer.
  if (step.word !== 'hint' && step.word !== 'repaired') part.state = step.word;
  else part.state = part.state === 'not asked' ? step.word : `${part.state}, ${step.word}`;
  part.us = step.atUs;
  if (step.note !== '') part.note = step.note;
  if (step.word !== 'answered' && step.word !== 'merged') return;
  part.context = step.context;
  part.values = step.siblings;
}

function replicaReply(node: string, { role, state, context, values, us, note }: ReplicaPart): RespValue {
  return mapOf(Object.entries({ node, role, state, context: contextText(context), values, us, note }));
}

function stepReply({ atUs, by, word, node, context, siblings, note }: ReportedStep): RespValue {
  const fields = { us: atUs, by, step: word, node, context: contextText(context), values: siblings, note };
  return mapOf(Object.entries(fields));
}

function contextText(context: Uint8Array | undefined): string | null {
  return context === undefined ? null : VersionVector.decode(context).toString();
}
