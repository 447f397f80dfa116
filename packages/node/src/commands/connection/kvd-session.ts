/** KVD.SESSION: the consistency of a connection, for all its commands that do not set their own. */
import { failure, mapOf, notAvailable, OK, optionName, type RespValue } from '@kvd/redis';
import { applyPreset, type Consistency, isPresetName, PRESETS, type PresetName } from '@kvd/replication';
import { type ConsistencyOverrides, scopeOf } from '../../cluster/keyspaces/consistency.ts';
import { layoutOf } from '../../cluster/databases/database-layout.ts';
import type { Call, CommandSpec, DatabaseServices } from '../../database/database.ts';
import { SYNTAX_ERROR } from '../../database/reply-errors.ts';
import { CausalSession } from '../../sessions/causal-session.ts';
import { readOptions } from '../common/consistency-options.ts';
import { family } from '../spec-builders.ts';

export const NO_SUCH_PRESET = failure(`ERR kvd: there is no such preset; there are ${Object.keys(PRESETS).join(', ')}`);
export const ONE_COUNT = failure('ERR kvd: N per data centre is a keyspace setting; use KVD.KEYSPACE SET');

function session(call: Call): void {
  const { args } = call;
  if (args.length === 1) return show(call);
  const word = optionName(args[1]);
  if (word === 'RESET' && args.length === 2) return reset(call);
  if (word === 'PRESET' && args.length === 3) return preset(call, (args[2] as Buffer).toString('latin1').toLowerCase());
  if ((word === 'CAUSAL' || word === 'ORDERED') && args.length === 3) return toggle(call, word, optionName(args[2]));
  options(call);
}

function show(call: Call): void {
  const { services, session } = call;
  const made = session.consistency(services);
  if (typeof made === 'string') return call.reply(failure(`ERR ${made}`));
  call.reply(
    mapOf([
      ...consistencyFields(services, made),
      ['causal', session.causal === undefined ? 'off' : 'on'],
      ['ordered', (session.isOrdered ?? layoutOf(call.services.generation()).shards > 1) ? 'on' : 'off'],
      ['set', Object.keys(session.overrides).map((name) => (name === 'timeoutMs' ? 'timeout' : name))],
    ]),
  );
}

/**
 * Returns to the keyspace's settings, turns CAUSAL off, and restores the default of ORDERED. The rest of the session is
 * unchanged.
 */
function reset(call: Call): void {
  call.session.overrides = {};
  call.session.causal = undefined;
  call.session.isOrdered = undefined;
  call.reply(OK);
}

function options(call: Call): void {
  const prefix = readOptions(call.args);
  if (prefix.commandAt < call.args.length) return call.reply(SYNTAX_ERROR);
  if (prefix.copiesIn !== undefined) return call.reply(ONE_COUNT);
  if (prefix.requestToken !== undefined) {
    const why = 'an id names one request; use it with KVD.WITH';
    return call.reply(notAvailable('REQUEST of a whole session', why));
  }
  adopt(call, { ...call.session.overrides, ...prefix.overrides });
}

/**
 * Makes `overrides` the session's consistency settings, and replies. If they are invalid together, replies with an
 * error and leaves the session unchanged.
 */
function adopt(call: Call, overrides: ConsistencyOverrides): void {
  const made = call.services.consistency(overrides);
  if (typeof made === 'string') return call.reply(failure(`ERR ${made}`));
  call.session.overrides = overrides;
  call.reply(OK);
}

/**
 * The reply fields that describe a consistency. The fields for data centres and decisions are omitted if they add no
 * information.
 */
export function consistencyFields(
  services: DatabaseServices,
  made: Consistency,
): readonly (readonly [string, RespValue])[] {
  return [
    ...(['n', 'r', 'w', 'pr', 'pw', 'dw', 'mode', 'durability'] as const).map((name) => [name, made[name]] as const),
    ['timeout', made.timeoutMs],
    ...(services.ring().datacenters.size === 0 ? [] : [['datacenters', scopeOf(made)] as const]),
    ...(made.decisions === undefined ? [] : [['decisions', made.decisions] as const]),
  ];
}

/** The settings by which the preset changes `base`: R, W, PR, PW, DW, and perhaps durability and data centres. */
export function presetOverrides(
  services: DatabaseServices,
  base: Consistency,
  preset: PresetName,
): ConsistencyOverrides {
  const { r, w, pr, pw, dw, durability, datacenters } = applyPreset(base, preset);
  return {
    ...{ r, w, pr, pw, dw },
    ...(durability !== base.durability && { durability }),
    ...(services.ring().datacenters.size > 0 && datacenters !== undefined && { datacenters }),
  };
}

/**
 * Sets R, W, PR, PW, DW and durability to the preset's values for the session's N. N, mode and timeout do not change.
 */
function preset(call: Call, name: string): void {
  if (!isPresetName(name)) return call.reply(NO_SUCH_PRESET);
  const { services, session } = call;
  const { r, w, pr, pw, dw, durability, datacenters, ...kept } = session.overrides;
  const base = services.consistency(kept);
  if (typeof base === 'string') return call.reply(failure(`ERR ${base}`));
  adopt(call, { ...kept, ...presetOverrides(services, base, name) });
}

/**
 * Turns the session's CAUSAL or ORDERED setting on or off. CAUSAL OFF forgets the versions that the session has seen.
 * CAUSAL ON starts with no versions, or changes nothing if CAUSAL is already on.
 */
function toggle({ session, reply }: Call, name: 'CAUSAL' | 'ORDERED', word: string): void {
  if (word !== 'ON' && word !== 'OFF') return reply(failure(`ERR syntax error: ${name} takes ON or OFF`));
  if (name === 'ORDERED') session.isOrdered = word === 'ON';
  else session.causal = word === 'ON' ? (session.causal ?? new CausalSession()) : undefined;
  reply(OK);
}

const setting = family({
  flags: ['noscript', 'loading', 'stale', 'fast'],
  categories: ['connection'],
  group: 'kvd',
  outermost: true,
});

export const SESSION_COMMANDS: readonly CommandSpec[] = [
  // Earlier commands that still wait must run with the settings under which they were sent.
  setting('kvd.session', -1, session, { alone: 'behind-keys' }),
];
