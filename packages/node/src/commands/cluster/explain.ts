/** KVD.EXPLAIN: runs a command, and tells what was done for it. */
import { collectPieces, errorOf, fieldMap, isInPieces, nameOf, NOTHING, type RespValue } from '@kvd/redis';
import { fields } from '@kvd/replication/internal';
import { TRACE } from '../../consistent/transactions/steps.ts';
import { explained, type ExplainedRequest, tracedRequests } from '../../always-writable/commands/explained.ts';
import { type Call, type CommandSpec, derivedCall, keysOf } from '../../database/command-spec.ts';
import { resolve, type Resolved, run } from '../../database/command-table.ts';
import { REST_LOST } from '../../always-writable/commands/reply-pieces.ts';
import { statusFields, statusOfKey } from './database.ts';
import { commandBehindOptions, keysOfInner, notAllowedBehind, prefix } from './kvd.ts';

/** Each key adds one or two requests to the report, each with its steps. */
const KEYS_MAX = 16;

function explain(call: Call): void {
  const { services } = call;
  const args = call.args.slice(1);
  const resolved = resolve(args);
  const problem = whyNot(resolved, args);
  if (problem !== undefined) return call.reply(problem);
  call.session.lastTrace = undefined;
  const requests: ExplainedRequest[] = [];
  const startedMs = services.runtime.clock.monotonicMs();
  const tell = (reply: RespValue): void => {
    const tookUs = Math.round((services.runtime.clock.monotonicMs() - startedMs) * 1000);
    // Also report what follows the answer in the same turn: repairs.
    services.runtime.timers.defer(() => call.reply(explanation(call, reply, tookUs, requests)));
  };
  const reply = (value: RespValue): void =>
    isInPieces(value) ? collectPieces(value, (whole) => tell(whole ?? REST_LOST)) : tell(value);
  run(resolved, derivedCall(call, { via: tracedRequests(services, requests), args, reply }));
}

function whyNot(resolved: Resolved, args: readonly Buffer[]): RespValue | undefined {
  if (resolved.spec === undefined) return resolved.refusal;
  const command = commandOf(args);
  const inner = resolve(command);
  const { spec } = inner;
  if (spec === undefined) return undefined;
  const keys = spec.outermost || spec.group === 'cluster' ? [] : keysOf(spec, command);
  if (keys.length > 0 && keys.length <= KEYS_MAX) return undefined;
  const why = `it runs commands on 1 to ${KEYS_MAX} keys, and those behind KVD.WITH`;
  return notAllowedBehind('KVD.EXPLAIN', inner, why);
}

/** The command after KVD.WITH and its options. Any other command is returned unchanged. */
function commandOf(args: readonly Buffer[]): readonly Buffer[] {
  const inner = nameOf(args[0]) === 'kvd.with' ? commandBehindOptions(args) : [];
  return inner.length > 0 ? inner : args;
}

function explanation(call: Call, reply: RespValue, tookUs: number, requests: readonly ExplainedRequest[]): RespValue {
  for (const { trace } of requests) call.services.endTrace(trace);
  const error = errorOf(reply);
  const [key = NOTHING] = keysOfInner(commandOf(call.args.slice(1)));
  const status = statusOfKey(call.services, key);
  return fieldMap({
    reply: error === undefined ? reply : null,
    error: error ?? null,
    us: tookUs,
    requests: requests.map((request) => explained(call.services, request)),
    ...(call.session.lastTrace && { transaction: fieldMap({ ...fields.decode(TRACE, call.session.lastTrace) }) }),
    ...(status && {
      consistent: fieldMap({ ...statusFields(status), ...(status.shard !== undefined && { shard: status.shard }) }),
    }),
  });
}

export const EXPLAIN_COMMANDS: readonly CommandSpec[] = [
  prefix('kvd.explain', -2, explain, {
    findKeys: (args) => keysOfInner(commandOf(args.slice(1))),
    behind: (args) => args.slice(1),
  }),
];
