/** Runs a command of a transaction, and publishes its keyspace events with the transaction's other messages. */
import type { Command, KeyArguments, KeyOperation, Read, RespValue, Run, Store } from '@kvd/redis';
import { errorOf, Refused, TooMuch } from '@kvd/redis';
import { textOf } from '../../messaging/broker.ts';
import type { KeyEvent } from '../../messaging/keyspace-events.ts';
import { type CommandSpec, keysOf } from '../command-spec.ts';
import { resolve } from '../command-table.ts';
import { checkedOperation } from '../../always-writable/commands/as-operation.ts';
import { internalSpec } from '../executor/internal-commands.ts';
import type { Surroundings } from '../scripts/script-run.ts';
import { EVENT_RULES, type Observed, type Rule } from './event-rules.ts';
import { operationEvents } from './operation-events.ts';

/** As in Redis, the key of these events is new even if it replaces one. */
const CREATING: readonly string[] = ['rename_to', 'copy_to', 'restore'];

/** No `del` follows these. */
const REMOVING: readonly string[] = ['rename_from', 'move_from', 'evicted', 'json.del'];

export type Publisher = Pick<Surroundings, 'services' | 'publishLater'>;

export function hasEvents({ services }: Publisher, { flags }: CommandSpec): boolean {
  return services.events.isOn && flags.includes('write');
}

export interface Execution<On> {
  /** What the command does, unless it is one operation on its key. */
  readonly run: Run<On> | undefined;
  /** Runs the function as one command of the store, and turns its error into a reply. */
  readonly execute: (run: Run<On>) => RespValue;
  /** The reply that a client would get, if `run` returns something else. */
  readonly clientReply?: ((reply: RespValue) => RespValue) | undefined;
  /** Returns true if the command goes on in later steps. The caller then calls `publish` with the final reply. */
  readonly postpone?: (publish: (reply: RespValue) => void) => boolean;
}

export function runWithEvents<On extends Store>(publisher: Publisher, args: Command, how: Execution<On>): RespValue {
  const found = resolve(args);
  const spec = found.spec ?? (internalSpec(args) as CommandSpec);
  const rule = EVENT_RULES.get(found.name || spec.name);
  let finish: ReturnType<Rule> = () => [];
  const reply = how.execute((store) => {
    const command = { store, spec, args, keys: keysOf(spec, args) };
    if (spec.operation !== undefined) {
      const [result, events] = runOperation(spec.operation, command);
      finish = () => events;
      return result;
    }
    if (rule !== undefined && command.keys.length > 0) finish = observe(rule, command);
    return (how.run as Run<On>)(store, args);
  });
  if (errorOf(reply) !== undefined) return reply;
  const { events, database } = publisher.services;
  const publish = (final: RespValue): void => {
    for (const event of finish(how.clientReply?.(final) ?? final))
      for (const message of events.messagesOf(database, event)) publisher.publishLater(message);
  };
  if (!how.postpone?.(publish)) publish(reply);
  return reply;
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
