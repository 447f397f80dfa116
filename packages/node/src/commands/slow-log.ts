/** SLOWLOG and LATENCY: what this node has noted of commands that took long. */
import { failure, mapOf, OK, type RespValue } from '../resp/value.ts';
import { readDecimal } from '../resp/decimal.ts';
import type { CommandCount } from '../stats/command-stats.ts';
import type { SlowCommand } from '../stats/slow-log.ts';
import type { Call, CommandRow } from './command-row.ts';
import { commandTable } from './command-table.ts';
import { helpRow } from './help.ts';
import { wrongUse } from './reply-errors.ts';

const COUNT_DEFAULT = 10;
const COUNT_OUT_OF_RANGE = failure('ERR count should be greater than or equal to -1');
/** The one kind of latency event that kvd notes. */
const EVENT = 'command';
function get(call: Call): void {
  const [, , word] = call.args;
  if (call.args.length > 3) return call.reply(wrongUse('slowlog', call.args[1] as Buffer));
  const count = word === undefined ? COUNT_DEFAULT : readDecimal(word);
  if (!(count >= -1)) return call.reply(COUNT_OUT_OF_RANGE);
  call.reply(call.session.clients.slowLog.commands(count).map(entryOf));
}

function entryOf({ id, atS, tookUs, words, address, clientName }: SlowCommand): RespValue {
  return [id, atS, tookUs, words, address, clientName];
}

function latest(call: Call): void {
  const { slowLog } = call.session.clients;
  const events = slowLog.events();
  const last = events.at(-1);
  if (last === undefined) return call.reply([]);
  call.reply([[EVENT, last.atS, last.tookMs, slowLog.worstMs]]);
}

function history(call: Call): void {
  const isKnown = (call.args[2] as Buffer).toString('latin1').toLowerCase() === EVENT;
  const events = isKnown ? call.session.clients.slowLog.events() : [];
  call.reply(events.map(({ atS, tookMs }) => [atS, tookMs]));
}

/** How many kinds of events were forgotten. */
function resetLatency(call: Call): void {
  const { slowLog } = call.session.clients;
  const names = call.args.slice(2).map((word) => word.toString('latin1').toLowerCase());
  const isMeant = (names.length === 0 || names.includes(EVENT)) && slowLog.events().length > 0;
  if (isMeant) slowLog.clearEvents();
  call.reply(isMeant ? 1 : 0);
}

/** `LATENCY HISTOGRAM [command …]`. For a command with subcommands, it shows all of them. */
function histogram(call: Call): void {
  const { commandStats } = call.session.clients;
  const names = call.args.slice(2).flatMap((word) => namesOf(word.toString('latin1', 0, 64).toLowerCase()));
  const counts = call.args.length === 2 ? commandStats.counts() : names.map((name) => commandStats.get(name));
  const shown = new Set(counts.filter((count) => count !== undefined).filter(({ calls }) => calls > 0));
  call.reply(mapOf([...shown].map((count) => [count.name, histogramOf(count)])));
}

function namesOf(name: string): readonly string[] {
  const subcommands = commandTable().find(name)?.row.subcommands ?? [];
  return [name, ...subcommands.map((row) => `${name}|${row.name}`)];
}

function histogramOf({ calls, times }: CommandCount): RespValue {
  return mapOf([
    ['calls', calls],
    ['histogram_usec', mapOf(times.powers())],
  ]);
}

const ADMIN = { flags: ['admin', 'loading', 'stale'], group: 'server' } as const;
const LATENCY_FLAGS = { ...ADMIN, flags: ['admin', 'noscript', 'loading', 'stale'] } as const;
const REPORT = {
  ...LATENCY_FLAGS,
} as const;

const SLOWLOG: readonly CommandRow[] = [
  {
    name: 'get',
    arity: -2,
    ...ADMIN,
    handler: get,
  },
  {
    name: 'len',
    arity: 2,
    ...ADMIN,
    handler: (call) => call.reply(call.session.clients.slowLog.length),
  },
  {
    name: 'reset',
    arity: 2,
    ...ADMIN,
    handler: (call) => {
      call.session.clients.slowLog.clear();
      call.reply(OK);
    },
  },
];

const LATENCY: readonly CommandRow[] = [
  {
    name: 'histogram',
    arity: -2,
    ...REPORT,
    handler: histogram,
  },
  {
    name: 'history',
    arity: 3,
    ...REPORT,
    handler: history,
  },
  {
    name: 'latest',
    arity: 2,
    ...REPORT,
    handler: latest,
  },
  {
    name: 'reset',
    arity: -2,
    ...LATENCY_FLAGS,
    handler: resetLatency,
  },
];

export const SLOW_LOG_ROWS: readonly CommandRow[] = [
  {
    name: 'slowlog',
    arity: -2,
    flags: [],
    group: 'server',
    subcommands: [...SLOWLOG, helpRow('slowlog', SLOWLOG)],
  },
  {
    name: 'latency',
    arity: -2,
    flags: [],
    group: 'server',
    subcommands: [...LATENCY, helpRow('latency', LATENCY)],
  },
];
