/**
 * The keyspace events of each command, apart from `new` and `del`, which follow from the keys that exist before and after.
 * The commands themselves know nothing of events, so they cost nothing while notifications are off.
 */
import type { Buffer } from 'node:buffer';
import {
  bytesChangedBy,
  type Command,
  comparisonHolds,
  inProtocol,
  isArray,
  nameOf,
  type RespValue,
  readFieldOptions,
  readManySets,
  readValueOptions,
  type Store,
} from '@kvd/redis';
import type { KeyEvent } from '../../messaging/keyspace-events.ts';
import type { CommandSpec } from '../database.ts';

export interface Observed {
  readonly store: Store;
  readonly spec: CommandSpec;
  readonly args: Command;
  readonly keys: readonly Buffer[];
}

/** The outer function runs before the command, and the inner one after it has succeeded. */
type Around<Result> = (command: Observed) => (reply: RespValue) => Result;
export type Rule = Around<readonly KeyEvent[]>;
type Condition = Around<boolean>;

const firstKey = ({ keys }: Observed): Buffer => keys[0] as Buffer;
const lastKey = ({ keys }: Observed): Buffer => keys.at(-1) as Buffer;
const firstExisting = ({ store, keys }: Observed): Buffer | undefined => keys.find((key) => store.typeOf(key));

const always: Condition = () => () => true;
const positive: Condition = () => (reply) => typeof reply === 'number' && reply > 0;
const notNull: Condition = () => (reply) => typeof reply === 'string' || reply instanceof Uint8Array;
const keyExists: Condition = (command) => () => firstExisting(command) !== undefined;
const isLastPage: Condition = () => (reply) => reply instanceof Uint8Array && reply.length === 0;
const isCopyComplete: Condition = () => (reply) => String(reply) === 'complete';
const hasCode =
  (code: number): Condition =>
  () =>
  (reply) =>
    isArray(reply) && reply.includes(code);
const countIsNotZero: Condition =
  ({ args }) =>
  () =>
    String(args[2]) !== '0';
const isMoved: Condition = (command) => (reply) => reply !== 0 && !firstKey(command).equals(lastKey(command));

function changes(probe: (command: Observed) => unknown): Condition {
  return (command) => {
    const before = probe(command);
    return () => probe(command) !== before;
  };
}

const stringChanges = changes(({ store, args }) => bytesChangedBy(store, args));
const scoresChange = changes((command) => {
  const set = command.store.collection(firstKey(command), 'zset');
  return (command.spec.elementsOf?.(command.args) ?? command.args.slice(3)).map((name) => set.score(name)).join();
});
const isTrimmed: Condition = (command) => {
  const length = (): number => command.store.collection(firstKey(command), 'stream').length;
  const before = length();
  return (reply) => reply !== null && length() <= before;
};

function event(
  flag: string,
  name: string,
  condition: Condition,
  keyOf: (command: Observed) => Buffer | undefined = firstKey,
): Rule {
  return (command) => {
    const [key, holds] = [keyOf(command), condition(command)];
    return (reply) => (key !== undefined && holds(reply) ? [{ flag, name, key }] : []);
  };
}

/** The events of the rules that `choose` returns for the command. */
function several(choose: (command: Observed) => readonly Rule[]): Rule {
  return (command) => {
    const begun = choose(command).map((rule) => rule(command));
    return (reply) => begun.flatMap((finish) => finish(reply));
  };
}

const sideOf = (argument: Buffer | undefined): string => nameOf(argument).charAt(0);
const pop = (name: string): Rule => event(name.startsWith('z') ? 'z' : 'l', name, always, firstExisting);
/** The argument of LMPOP and the like that names the end to pop from. */
const endOf = ({ args, keys, spec }: Observed): Buffer | undefined => args[keys.length + (spec.mayBlock ? 3 : 2)];
const move = (from: string, to: string): readonly Rule[] => [
  event('l', `${to}push`, notNull, lastKey),
  event('l', `${from}pop`, notNull),
];
const setAll = (condition: Condition): Rule =>
  several(({ keys }) => keys.map((key) => event('$', 'set', condition, () => key)));

function consumerEvent(name: string, groupAt: number): Rule {
  return several(({ store, args, keys }) => {
    const [group, consumer] = args.slice(groupAt) as readonly Buffer[] as readonly [Buffer, Buffer];
    const exists = (key: Buffer): boolean =>
      store.collection(key, 'stream').group(group)?.hasConsumer(consumer) === true;
    const distinct = new Map(keys.map((key) => [key.toString('latin1'), key]));
    return Array.from(distinct.values(), (key) =>
      event(
        't',
        name,
        changes(() => exists(key)),
        () => key,
      ),
    );
  });
}

function isIncrement({ args }: Observed): boolean {
  const words = args.slice(2, 10).map(nameOf);
  return words.find((word) => !/^(nx|xx|gt|lt|ch)$/.test(word)) === 'incr';
}

const hasValue: Condition = () => (reply) => isArray(reply) && reply.some((value) => value !== null);

function fieldLifetimeRules({ store, args }: Observed, isApplied: Condition): readonly Rule[] {
  const { fields, deadline } = readFieldOptions(args, store.livesFromMs());
  if (typeof deadline === 'number') return [event('h', deadline <= store.nowMs ? 'hdel' : 'hexpire', isApplied)];
  const expires = (field: Buffer): boolean =>
    store.collection(args[1] as Buffer, 'hash').deadlineOf(field) !== undefined;
  return deadline === 'PERSIST' && fields.some(expires) ? [event('h', 'hpersist', always)] : [];
}

/** Any other SET is an operation (operation-events.ts). */
function compareAndSetRules({ store, args }: Observed): readonly Rule[] {
  const options = readValueOptions(args, 'SET');
  if (!options?.comparison || !comparisonHolds(options.comparison, store.peek(args[1] as Buffer) ?? undefined))
    return [];
  return [event('$', 'set', keyExists), ...(options.time ? [event('g', 'expire', keyExists)] : [])];
}

function manySetsRules({ store, args, keys }: Observed): readonly Rule[] {
  const { deadline } = readManySets(args, store);
  if (typeof deadline !== 'number') return [setAll(positive)];
  if (deadline <= store.nowMs) return [];
  return keys.flatMap((key) => [event('$', 'set', positive, () => key), event('g', 'expire', positive, () => key)]);
}

/** A JSON command replies with null for each match that it has left alone. */
const changesDocument: Condition = () => (reply) =>
  ([inProtocol(reply, 3)] as unknown[]).flat().some((each) => each !== null);

type Row = readonly [commands: string, rule: Rule];

/** Rows for commands whose event has their own name. */
function named(flag: string, commands: string, ...rest: [Condition, typeof firstExisting?]): readonly Row[] {
  return commands.split(' ').map((name) => [name, event(flag, name.replace('|', '-'), ...rest)]);
}

const ROWS: readonly Row[] = [
  ['del unlink', several(() => [])],
  ['rename renamenx', several(() => [event('g', 'rename_from', isMoved), event('g', 'rename_to', isMoved, lastKey)])],
  ['copy', event('g', 'copy_to', positive, lastKey)],
  ['restore', event('g', 'restore', keyExists)],
  ['sort', event('l', 'sortstore', positive, lastKey)],

  ['mset', setAll(always)],
  ['msetnx', setAll(positive)],
  ['msetex', several(manySetsRules)],
  ['bitop', event('$', 'set', positive)],
  ['setbit bitfield', event('$', 'setbit', stringChanges)],
  ['pfadd', event('$', 'pfadd', positive)],
  ['pfmerge', event('$', 'pfadd', always)],

  ...named('h', 'hincrby hincrbyfloat', always),
  ['hset hmset', event('h', 'hset', always)],
  ['hsetnx', event('h', 'hset', positive)],
  ['hdel', event('h', 'hdel', positive)],
  ['hpersist', event('h', 'hpersist', hasCode(1))],
  [
    'hexpire hpexpire hexpireat hpexpireat',
    several(() => [event('h', 'hexpire', hasCode(1)), event('h', 'hdel', hasCode(2))]),
  ],

  ['hgetdel', event('h', 'hdel', hasValue)],
  ['hgetex', several((command) => fieldLifetimeRules(command, hasValue))],
  ['hsetex', several((command) => [event('h', 'hset', positive), ...fieldLifetimeRules(command, positive)])],
  ['set', several(compareAndSetRules)],
  ['evict', event('e', 'evicted', positive)],
  ['delifeq delex', several(() => [])],
  ['copy-to copy-siblings', event('g', 'copy_to', positive)],
  ['copy-page', event('g', 'restore', isLastPage)],
  ['resume-copy', event('g', 'restore', isCopyComplete)],
  ['put-siblings', event('$', 'set', positive)],
  ['move-to move-siblings', event('g', 'move_to', positive)],
  ['move-from', event('g', 'move_from', positive)],
  ['move-undo', several(() => [])],

  ...named('l', 'linsert lrem', positive),
  ...named('l', 'lset ltrim', always, firstExisting),
  ...named('l', 'lpop rpop', countIsNotZero, firstExisting),
  ['lpush lpushx', event('l', 'lpush', positive)],
  ['rpush rpushx', event('l', 'rpush', positive)],
  ['blpop brpop bzpopmin bzpopmax', several(({ spec }) => [pop(spec.name.slice(1))])],
  ['lmpop blmpop', several((command) => [pop(`${sideOf(endOf(command))}pop`)])],
  ['lmove blmove', several(({ args }) => move(sideOf(args[3]), sideOf(args[4])))],
  ['rpoplpush brpoplpush', several(() => move('r', 'l'))],

  ...named('s', 'sadd srem sinterstore sunionstore sdiffstore', positive),
  ...named('s', 'spop', countIsNotZero, firstExisting),
  [
    'smove',
    several(({ store, args }) => {
      const isAdded = changes(() => store.collection(args[2] as Buffer, 'set').has(args[3] as Buffer));
      return [event('s', 'srem', isMoved), event('s', 'sadd', isAdded, lastKey)];
    }),
  ],

  ...named('z', 'zrem zremrangebyscore zremrangebyrank zremrangebylex', positive),
  ...named('z', 'zinterstore zunionstore zdiffstore zrangestore geosearchstore', positive),
  ...named('z', 'zpopmin zpopmax', countIsNotZero, firstExisting),
  ['zadd geoadd', several((command) => [event('z', isIncrement(command) ? 'zincr' : 'zadd', scoresChange)])],
  ['zincrby', event('z', 'zincr', scoresChange)],
  ['zmpop bzmpop', several((command) => [pop(`zpop${nameOf(endOf(command))}`)])],
  ['georadius georadiusbymember', event('z', 'georadiusstore', positive, lastKey)],

  ...named('d', 'json.set json.merge json.toggle json.numincrby json.nummultby json.numpowby', changesDocument),
  ...named('d', 'json.strappend json.arrappend json.arrinsert json.arrpop json.arrtrim', changesDocument),
  ...named('d', 'json.clear', positive),
  ['json.del json.forget', event('d', 'json.del', positive)],
  ['json.mset', several(({ keys }) => keys.map((key) => event('d', 'json.mset', always, () => key)))],

  ...named('t', 'xdel xtrim xgroup|destroy xgroup|createconsumer', positive),
  ...named('t', 'xsetid xgroup|create xgroup|setid', always),
  [
    'xdelex xackdel',
    event(
      't',
      'xdel',
      changes((command) => command.store.collection(firstKey(command), 'stream').length),
    ),
  ],
  ['xadd', several(() => [event('t', 'xadd', notNull), event('t', 'xtrim', isTrimmed)])],
  ['xgroup|delconsumer', consumerEvent('xgroup-delconsumer', 3)],
  ['xclaim xautoclaim', consumerEvent('xgroup-createconsumer', 2)],
  [
    'xreadgroup',
    several(({ args }) => [consumerEvent('xgroup-createconsumer', 1 + args.map(nameOf).indexOf('group'))]),
  ],
];

/** By the full name of the command. */
export const EVENT_RULES: ReadonlyMap<string, Rule> = new Map(
  ROWS.flatMap(([commands, rule]) => commands.split(' ').map((name) => [name, rule] as const)),
);
