/**
 * Runs EXEC on keys of several slots, as one transaction for each slot. By default, this is allowed only for commands
 * that do what MSET, DEL or EXISTS do across slots. With `--transactions per-slot`, all commands are allowed, and one
 * slot may fail while the others succeed.
 */
import { errorOf, failure, OK, type RespValue, spells } from '@kvd/redis';
import { commonSlot, slotIn } from '../../../cluster/databases/database-layout.ts';
import { argumentProblem, keyProblem } from '../../../database/argument-checks.ts';
import { isReadOnly, keysOf } from '../../../database/command-traits.ts';
import { type Call, type CommandTable, derivedCall, type Queued } from '../../../database/database.ts';
import { RANK } from '../../../database/write-ranks.ts';
import { textOf } from '../../../messaging/broker.ts';
import { decidesTogether } from '../../requests/command-classes.ts';
import { CROSS_SLOT_ERROR } from '../failures.ts';
import { withoutResend } from '../steps/several-writes.ts';
import { type Round, runInRound, writeJointly } from './joint-write.ts';
import { type Parts, partsOf } from './per-slot-parts.ts';
import { type Settled, scatter } from './scatter.ts';

const SETS: ReadonlySet<string> = new Set(['set', 'setex', 'psetex', 'mset']);
const EXPIRES: ReadonlySet<string> = new Set(['expire', 'pexpire', 'expireat', 'pexpireat']);
const OTHERS: ReadonlySet<string> = new Set(['del', 'unlink', 'persist', 'exists']);

const SEVERAL_SLOTS = failure(
  `${errorOf(CROSS_SLOT_ERROR)}; or send no MULTI (in redis-py: pipeline(transaction=False)); nodes started with --transactions per-slot make one transaction for each slot`,
);

/** The commands of one slot. */
type Part = readonly Queued[];

export function execAcrossSlots(
  call: Call,
  queued: readonly Queued[],
  done: (replies: Map<Queued, RespValue>) => void,
): void {
  const { services } = call;
  const splits = queued.map((each) => partsIn(services, each));
  if (!splits.every((each) => each !== undefined)) return call.reply(CROSS_SLOT_ERROR);
  const isPlain = arePlain(call.services.commandTable, queued);
  if (!isPlain && services.config.transactions !== 'per-slot') return call.reply(SEVERAL_SLOTS);
  const split = splits.map(({ commands }, i) => {
    const { spec } = queued[i] as Queued;
    return commands.map((args): Queued => ({ args, spec, keys: keysOf(spec, args) }));
  });
  const commands = split.flat();
  for (const { args, keys } of isPlain ? commands : []) {
    const problem = keys.map(keyProblem).find(Boolean) ?? argumentProblem(call, args);
    if (problem !== undefined) return call.reply(problem);
  }
  const parts = [...Map.groupBy(commands, ({ keys }) => slotIn(services, keys[0] as Buffer)).values()];
  const stages = [...Map.groupBy(parts, stageOf)].sort(([a], [b]) => a - b).map(([, stage]) => stage);
  const replies = new Map<Queued, RespValue>();
  const joined = (i: number): RespValue =>
    (splits[i] as Parts).join((split[i] as Queued[]).map((each) => replies.get(each) as RespValue));
  const reply = (result: RespValue): void =>
    result === OK ? done(new Map(queued.map((each, i) => [each, joined(i)]))) : call.reply(result);
  const write = (own: Call, round?: Round): void =>
    runStages(own, stages, (part, settled) => {
      const answer = (replyTo: (place: number) => RespValue): void => {
        for (const [place, each] of part.entries()) replies.set(each, replyTo(place));
        settled(!request.isReadOnly);
      };
      const failed = (error: RespValue): void => (isPlain ? settled(false, error) : answer(() => error));
      const request = {
        commands: part.map(({ args }) => args),
        keys: part.flatMap(({ keys }) => keys),
        isReadOnly: call.request === undefined && part.every(({ spec }) => isReadOnly(spec)),
      };
      runInRound(derivedCall(own, { reply: failed }), round, request, (all) => answer((at) => all?.[at] as RespValue));
    });
  if (isPlain && replaceAllKeys(commands)) writeJointly(derivedCall(call, { reply }), write);
  else write(derivedCall(call, { reply }));
}

/**
 * Runs the stages one after another. A stage holds the commands of several slots, and these slots run concurrently.
 * Replies OK, or with the first failure.
 */
function runStages(
  call: Call,
  [stage, ...later]: readonly (readonly Part[])[],
  run: (part: Part, settled: Settled<boolean>) => void,
): void {
  if (stage === undefined) return call.reply(OK);
  const reply = (result: RespValue): void => call.reply(withoutResend(result));
  scatter<boolean>(
    call.services.scheduler,
    stage.length,
    (i, settled) => run(stage[i] as Part, settled),
    (_, failed) => (failed === undefined ? runStages(derivedCall(call, { reply }), later, run) : call.reply(failed)),
  );
}

/**
 * Returns the position of a slot's commands in the order of execution. Writes are ranked (`RANK`): values come first,
 * then references to them, then deletes. As in a pipeline, a slot waits for slots with writes of a lower rank. Slots
 * are ordered by their highest rank, and then by their lowest.
 */
function stageOf(part: Part): number {
  const ranks = [...new Set(part.map(({ spec }) => Math.max(spec.rank ?? RANK.value, RANK.value)))];
  return Math.max(...ranks) * (RANK.release + 1) + Math.min(...ranks);
}

/** Returns whether the commands are all writes that depend on no value, or are all checks for existence. */
function arePlain(table: CommandTable, queued: readonly Queued[]): boolean {
  const isKnown = ({ spec: { name } }: Queued): boolean => SETS.has(name) || EXPIRES.has(name) || OTHERS.has(name);
  return (
    queued.every(isKnown) &&
    !decidesTogether(
      table,
      queued.map(({ args }) => args),
    )
  );
}

/**
 * Returns whether the commands overwrite all their keys, so that the result depends neither on the old values nor on
 * how often the commands run.
 */
function replaceAllKeys(commands: readonly Queued[]): boolean {
  const replaced = new Set<string>();
  return commands.every(({ spec, args, keys }) => {
    if (EXPIRES.has(spec.name)) return replaced.has(textOf(keys[0] as Buffer));
    for (const key of keys) replaced.add(textOf(key));
    return SETS.has(spec.name) && !(spec.name === 'set' && args.slice(3).some((arg) => spells(arg, 'keepttl')));
  });
}

/**
 * Splits a command into one part for each slot. Returns undefined if it has no keys, or spans slots and cannot be
 * split.
 */
function partsIn(services: Call['services'], { args, spec, keys }: Queued): Parts | undefined {
  if (keys.length === 0) return undefined;
  if (commonSlot(services, keys) === undefined) return partsOf(spec.name, args);
  return { commands: [args], join: ([reply]) => reply as RespValue };
}
