/** Finds the keyspace events of a command, by watching its keys while it runs. */
import {
  type KeyArguments,
  type KeyOperation,
  type Read,
  Refused,
  type RespValue,
  type Run,
  TooMuch,
} from '@kvd/redis';
import { textOf } from '../../messaging/broker.ts';
import type { KeyEvent } from '../../messaging/keyspace-events.ts';
import { keysOf } from '../command-traits.ts';
import type { CommandSpec } from '../database.ts';
import { checkedOperation } from '../executor/key-operations.ts';
import { EVENT_RULES, type Observed, type Rule } from './event-rules.ts';
import { operationEvents } from './operation-events.ts';

/** As in Redis, the key of these events is new even if it replaces one. */
const CREATING: readonly string[] = ['rename_to', 'copy_to', 'restore'];

/** No `del` follows these. */
const REMOVING: readonly string[] = ['rename_from', 'move_from', 'evicted', 'json.del'];

export interface Observer {
  /** Takes the place of the command's own function. */
  readonly run: Run;
  /** Call it with the client's reply, after the command has succeeded. */
  eventsOf(reply: RespValue): readonly KeyEvent[];
}

/** `own` is what the command does, unless it is one operation on its key. */
export function observerOf(spec: CommandSpec, own: Run | undefined): Observer {
  const rule = EVENT_RULES.get(spec.fullName ?? spec.name);
  let finish: ReturnType<Rule> = () => [];
  const run: Run = (store, args) => {
    const command = { store, spec, args, keys: keysOf(spec, args) };
    if (spec.operation !== undefined) {
      const [result, events] = runOperation(spec.operation, command);
      finish = () => events;
      return result;
    }
    if (rule !== undefined && command.keys.length > 0) finish = observe(rule, command);
    return (own as Run)(store, args);
  };
  return { run, eventsOf: (reply) => finish(reply) };
}

function runOperation(
  command: KeyOperation,
  { store, spec, args }: Observed,
): readonly [RespValue, readonly KeyEvent[]] {
  const operation = checkedOperation(command, args, store, store.strings?.bytesMax ?? store.valueBytesMax);
  const key = args[1] as Buffer;
  const context = { key, existed: store.typeOf(key) !== undefined, nowMs: store.nowMs };
  const result = command.write(store.write, args as KeyArguments, store);
  if (operation === undefined || result === undefined) return [(spec.read as Read)(store, args), []];
  return [command.reply(result, args), operationEvents([operation], [result], context)];
}

function observe(rule: Rule, command: Observed): ReturnType<Rule> {
  const existing = (): Map<string, Buffer> =>
    new Map(command.keys.filter((key) => command.store.typeOf(key)).map((key) => [textOf(key), key]));
  try {
    const [before, finish] = [existing(), rule(command)];
    return (reply) => withNewAndDel(finish(reply), before, existing());
  } catch (error) {
    // The command reports a wrong type itself, after the errors in its arguments.
    if (error instanceof Refused && !(error instanceof TooMuch) && !error.isUnclear) return () => [];
    throw error;
  }
}

function withNewAndDel(
  own: readonly KeyEvent[],
  before: Map<string, Buffer>,
  after: ReadonlyMap<string, Buffer>,
): readonly KeyEvent[] {
  const created = own.find(({ name }) => CREATING.includes(name));
  const events: KeyEvent[] = created === undefined ? [] : [{ flag: 'n', name: 'new', key: created.key }];
  const lastOf = new Map(own.map((event) => [textOf(event.key), event]));
  for (const event of own) {
    const { key } = event;
    const name = textOf(key);
    if (!before.has(name) && event !== created) events.push({ flag: 'n', name: 'new', key });
    before.set(name, key as Buffer);
    events.push(event);
    if (!after.has(name) && lastOf.get(name) === event && !REMOVING.includes(event.name))
      events.push({ flag: 'g', name: 'del', key });
  }
  for (const [name, key] of before)
    if (!after.has(name) && !lastOf.has(name)) events.push({ flag: 'g', name: 'del', key });
  return events;
}
