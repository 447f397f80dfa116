/** `kvctl explain COMMAND …`: runs it, and shows who was asked and what came back. */
import { Buffer, isUtf8 } from 'node:buffer';
import type { ExplainedRequest } from '@kvd/client';
import { shown } from '../../byte-text.ts';
import { CliError } from '../../errors.ts';
import { EXIT_CODES } from '../../exit-codes.ts';
import { formatTable, jsonBytes } from '../../output.ts';
import { type CommandContext, print } from '../context.ts';
import { pairsOf } from '../reply-decoder.ts';
import { shardNames } from '../shards.ts';

export async function runExplain(
  context: CommandContext,
  command: string,
  key: string | undefined,
  args: readonly string[],
): Promise<number> {
  const explanation = await context.connection.kvd.explain(command, ...(key === undefined ? [] : [key]), ...args);
  const { reply, error, us, requests, consistent, transaction } = explanation;
  const answer = error === null ? replyText(reply, shown) : `error: ${error}`;
  const lines = formatTable([
    ['answer', answer],
    ['took', milliseconds(us)],
    ...(consistent === undefined
      ? []
      : [
          ...(consistent.shard === undefined ? [] : [['shard', `${consistent.shard}`]]),
          ['leader', `${consistent.leader ?? 'none'}, in term ${consistent.term}`],
          [
            'voters',
            `${consistent.voters.join(', ')}${consistent.lag === null ? '' : `; the slowest lacks ${consistent.lag} log entries`}`,
          ],
        ]),
    ...(transaction === undefined
      ? []
      : [
          ['across', shardNames(transaction.shards)],
          ['rounds', `${transaction.rounds}${transaction.attempts > 1 ? `, in ${transaction.attempts} attempts` : ''}`],
          ['waited', `${transaction.waitedMs} ms for locks`],
        ]),
  ]);
  print(context, { reply: jsonReply(reply), error, us, requests, consistent, transaction }, [
    ...lines,
    ...requests.flatMap(requestLines),
  ]);
  if (requests.length === 0 && error !== null && !context.json) throw new CliError('CLI_COMMAND_FAILED', error);
  return error === null ? EXIT_CODES.ok : EXIT_CODES.failed;
}

function requestLines(request: ExplainedRequest): readonly string[] {
  const { kind, key, keyspace, rule, slot, entry, coordinator, outcome, need, met, why, replicas, steps } = request;
  const counts = met === null ? '' : `, ${met} of ${need ?? '?'} needed`;
  const about = formatTable([
    [kind, key],
    ['outcome', `${outcome}${counts}${why === null ? '' : `: ${why}`}`],
    ['asked for', `N=${request.n} R=${request.r} W=${request.w} ${request.mode}`],
    ['slot', String(slot)],
    ['keyspace', `${keyspace === '' ? '(default)' : keyspace}, rule ${rule}`],
    [
      'coordinator',
      coordinator === entry ? `${entry} (the node asked)` : `${coordinator ?? 'none'}, asked through ${entry}`,
    ],
    ['took', milliseconds(request.us)],
  ]);
  // Sort by the time of the answer. Replicas that were not asked come last.
  const inTurn = replicas.toSorted((left, right) => (left.us ?? Infinity) - (right.us ?? Infinity) || 0);
  const held = inTurn.map(({ node, role, state, values, context, us, note }) => [
    ...[node, role, state, String(values ?? '-'), us === null ? '-' : milliseconds(us), context ?? '-', note],
  ]);
  const path = steps.map(({ us, by, step, node, note }) => [milliseconds(us), by, step, node, note]);
  return [
    '',
    ...about,
    '',
    ...formatTable([['REPLICA', 'ROLE', 'STATE', 'VALUES', 'AT', 'HAS SEEN', 'NOTE'], ...held]),
    '',
    ...formatTable([['AT', 'TOLD BY', 'STEP', 'NODE', 'NOTE'], ...path]),
  ];
}

function milliseconds(us: number): string {
  return `${(us / 1000).toFixed(2)} ms`;
}

export function replyText(reply: unknown, bytesText: (bytes: Buffer) => string): string {
  if (reply === null || reply === undefined) return '(nil)';
  if (Array.isArray(reply)) return `[${reply.map((each) => replyText(each, bytesText)).join(', ')}]`;
  if (Buffer.isBuffer(reply)) return bytesText(reply);
  if (typeof reply !== 'object') return String(reply);
  const pairs = pairsOf(reply).map((pair) => pair.map((each) => replyText(each, bytesText)).join(': '));
  return `{${pairs.join(', ')}}`;
}

/** The reply for `--json`. Bytes that are not UTF-8 become `{ valueBase64 }`, or `\xNN` in the name of a field. */
export function jsonReply(reply: unknown): unknown {
  if (Array.isArray(reply)) return reply.map(jsonReply);
  if (reply !== null && typeof reply === 'object' && !Buffer.isBuffer(reply))
    return Object.fromEntries(pairsOf(reply).map(([name, value]) => [replyText(name, nameText), jsonReply(value)]));
  if (!Buffer.isBuffer(reply)) return reply;
  const json = jsonBytes(reply);
  return 'value' in json ? json.value : json;
}

function nameText(bytes: Buffer): string {
  return isUtf8(bytes) ? bytes.toString() : shown(bytes);
}
