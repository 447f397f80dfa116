/** SLOWLOG and LATENCY: report the slow commands that this node has recorded. */
import { failure, fieldMap, mapOf, OK, type RespValue, readDecimal, verbatim, wrongUse } from '@kvd/redis';
import type { Call, CommandSpec, CommandTable } from '../../database/database.ts';
import type { CommandCount } from '../../stats/command-stats.ts';
import type { SlowCommand } from '../../stats/slow-log.ts';
import { container, family } from '../spec-builders.ts';
import { latencyGraph } from './latency-graph.ts';

const COUNT_DEFAULT = 10;
const COUNT_OUT_OF_RANGE = failure('ERR count should be greater than or equal to -1');
/** The one kind of latency event that kvd notes. */
const EVENT = 'command';
const NO_MONITORING =
  'Latency monitoring is disabled in this node. Enable it with "CONFIG SET latency-monitor-threshold <milliseconds>".\n';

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

/** Clears the latency events, and replies with the number of event kinds that were cleared. */
function resetLatency(call: Call): void {
  const { slowLog } = call.session.clients;
  const names = call.args.slice(2).map((word) => word.toString('latin1').toLowerCase());
  const isMeant = (names.length === 0 || names.includes(EVENT)) && slowLog.events().length > 0;
  if (isMeant) slowLog.clearEvents();
  call.reply(isMeant ? 1 : 0);
}

function graph(call: Call): void {
  const { slowLog } = call.session.clients;
  const name = call.args[2] as Buffer;
  const events = name.toString('latin1').toLowerCase() === EVENT ? slowLog.events() : [];
  if (events.length === 0) {
    return call.reply(failure(`ERR No samples available for event '${name.toString('utf8', 0, 128)}'`));
  }
  const nowS = Math.floor(call.services.nowMs() / 1000);
  call.reply(verbatim(latencyGraph({ event: EVENT, events, nowS, worstMs: slowLog.worstMs })));
}

function doctor(call: Call): void {
  const { slowLog, settings } = call.session.clients;
  if (settings.latencyThresholdMs === 0) return call.reply(verbatim(NO_MONITORING));
  const times = slowLog.events().map(({ tookMs }) => tookMs);
  if (times.length === 0) return call.reply(verbatim('This node has observed no latency spike.\n'));
  const mean = Math.round(times.reduce((sum, ms) => sum + ms, 0) / times.length);
  const spikes = `${times.length} latency spikes (average ${mean}ms, worst ${Math.max(...times)}ms)`;
  call.reply(verbatim(`1. ${EVENT}: ${spikes}. SLOWLOG GET lists the commands, and KVD.EXPLAIN traces one.\n`));
}

/** `LATENCY HISTOGRAM [command …]`. For a command with subcommands, it shows all of them. */
function histogram(call: Call): void {
  const { commandStats } = call.session.clients;
  const names = call.args
    .slice(2)
    .flatMap((word) => namesOf(call.services.commandTable, word.toString('latin1', 0, 64).toLowerCase()));
  const counts = call.args.length === 2 ? commandStats.counts() : names.map((name) => commandStats.get(name));
  const shown = new Set(counts.filter((count) => count !== undefined).filter(({ calls }) => calls > 0));
  call.reply(mapOf([...shown].map((count) => [count.name, histogramOf(count)])));
}

function namesOf(table: CommandTable, name: string): readonly string[] {
  const subcommands = table.find(name)?.spec.subcommands ?? [];
  return [name, ...subcommands.map((spec) => `${name}|${spec.name}`)];
}

function histogramOf({ calls, times }: CommandCount): RespValue {
  return fieldMap({ calls, histogram_usec: mapOf(times.powers()) });
}

function resetSlowLog(call: Call): void {
  call.session.clients.slowLog.clear();
  call.reply(OK);
}

const slowlog = family({ flags: ['admin', 'loading', 'stale'], group: 'server' });
const latency = family({ flags: ['admin', 'noscript', 'loading', 'stale'], group: 'server' });

export const SLOW_LOG_COMMANDS: readonly CommandSpec[] = [
  container('slowlog', [
    slowlog('get', -2, get),
    slowlog('len', 2, (call) => call.reply(call.session.clients.slowLog.length)),
    slowlog('reset', 2, resetSlowLog),
  ]),
  container('latency', [
    latency('doctor', 2, doctor),
    latency('graph', 3, graph),
    latency('histogram', -2, histogram),
    latency('history', 3, history),
    latency('latest', 2, latest),
    latency('reset', -2, resetLatency),
  ]),
];
