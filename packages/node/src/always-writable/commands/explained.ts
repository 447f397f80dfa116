/** Traces the requests of a command behind KVD.EXPLAIN, and reports them (docs/reference/commands.md "KVD.EXPLAIN"). */
import { Buffer } from 'node:buffer';
import { type Consistency, type ReadOutcome, type TraceStep, VersionVector, type WriteOutcome } from '@kvd/replication';
import { preferenceList } from '@kvd/ring';
import { mapOf, type RespValue } from '@kvd/redis';
import { slotIn } from '../../cluster/keyspaces/database-layout.ts';
import type { KeyRequests, NodeServices } from '../../database/cluster-services.ts';
import { Trace } from '../requests/request-traces.ts';

export interface ExplainedRequest {
  readonly kind: 'read' | 'write';
  readonly key: Uint8Array;
  readonly consistency: Consistency;
  readonly trace: Trace;
  outcome: ReadOutcome | WriteOutcome | undefined;
  /** Microseconds from the request to its outcome. */
  tookUs: number;
}

/** What is asked of the services is put into `requests`, in order. */
export function tracedRequests(services: NodeServices, requests: ExplainedRequest[]): KeyRequests {
  const begin = (kind: 'read' | 'write', key: Uint8Array, consistency: Consistency): ExplainedRequest => {
    const trace = new Trace(() => services.runtime.clock.monotonicMs());
    const request: ExplainedRequest = { kind, key, consistency, trace, outcome: undefined, tookUs: 0 };
    requests.push(request);
    return request;
  };
  const ended = <Outcome extends ReadOutcome | WriteOutcome>(request: ExplainedRequest, outcome: Outcome): Outcome => {
    request.outcome = outcome;
    request.tookUs = request.trace.elapsedUs;
    request.trace.note('ended', services.config.id, { note: outcome.status });
    return outcome;
  };
  return {
    read(key, consistency, done, options) {
      const request = begin('read', key, consistency);
      const { trace } = request;
      services.read(key, consistency, (outcome) => done(ended(request, outcome)), { ...options, trace });
    },
    write(key, operation, consistency, done, options) {
      const isRead = operation.type === 'commands' && operation.isReadOnly;
      const request = begin(isRead ? 'read' : 'write', key, consistency);
      const { trace } = request;
      services.write(key, operation, consistency, (outcome) => done(ended(request, outcome)), { ...options, trace });
    },
  };
}

/** A step, and the node that reported it. */
interface ReportedStep extends TraceStep {
  readonly by: string;
}

/** What is known of one replica, from the last step that says it. */
interface ReplicaPart {
  state: string;
  role: string;
  context: Uint8Array | undefined;
  /** Undefined until the replica reports what it holds. A replica that only stored a write does not report that. */
  values: number | null;
  us: number | null;
  note: string;
}

export function explained(services: NodeServices, request: ExplainedRequest): RespValue {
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
  // A collection is read at an owner, which has asked the other owners first.
  if (kind === 'read') return { outcome: 'ok' };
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
