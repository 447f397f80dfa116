/**
 * KVD.KEYSPACE: shows and changes the settings of keys by their prefix, at all members. Grammar and replies:
 * docs/manual/reference/commands.md "KVD.KEYSPACE".
 */
import { Buffer } from 'node:buffer';
import { failure, fieldMap, mapOf, optionName, Refused, type RespValue, refuse } from '@kvd/redis';
import {
  CONFLICT_RULES,
  type ConflictRule,
  type Consistency,
  isPresetName,
  type Keyspace,
  type KeyspaceSettings,
  type PresetName,
} from '@kvd/replication';
import { consistencyIn, inheritedBy } from '../../cluster/keyspaces/consistency.ts';
import type { TableChange } from '../../cluster/keyspaces/registry.ts';
import type { SpreadResult } from '../../cluster/keyspaces/spread.ts';
import type { Call, CommandSpec, DatabaseServices } from '../../database/database.ts';
import { givenTwice, SYNTAX_ERROR } from '../../database/reply-errors.ts';
import { readOptions } from '../common/consistency-options.ts';
import { changeAtMajority } from '../common/majority-change.ts';
import { consistencyFields, NO_SUCH_PRESET, presetOverrides } from '../connection/kvd-session.ts';
import type { Granted } from '../grants.ts';
import { container, family } from '../spec-builders.ts';

type Services = Granted<'settingChanges'>;

/** The most bytes of an argument that are logged. Among valid arguments, only a key prefix can be longer. */
const WORD_BYTES_LOGGED = 128;
const NO_PREFIX = Buffer.alloc(0);
const NO_TARGET = failure('ERR syntax error: expected DEFAULT, or PREFIX and a key prefix');
const NO_SETTING = failure(
  'ERR syntax error: name a setting: N R W PR PW DW TIMEOUT STRICT SLOPPY DURABILITY DATACENTERS DECISIONS RULE PRESET',
);
const NO_RULE = failure(`ERR kvd: there is no such rule; there are ${CONFLICT_RULES.join(', ')}`);
const NOT_SET = failure('ERR kvd: nothing is set for this prefix');
const PRESET_ALONE = failure('ERR syntax error: PRESET sets R, W, PR, PW and DW; leave them out');
const NO_REQUEST = failure('ERR syntax error: REQUEST names one request; use it with KVD.WITH');
/** Settings that are shown under another name. */
const SHOWN_AS: Readonly<Record<string, string>> = { timeoutMs: 'timeout', copiesIn: 'n' };
const SET_BY_PRESET = ['r', 'w', 'pr', 'pw', 'dw'] as const;

interface Target {
  readonly prefix: Buffer;
  /** The index of the first argument after `DEFAULT` or `PREFIX prefix`. */
  readonly at: number;
}

interface Given {
  readonly settings: KeyspaceSettings;
  readonly preset: PresetName | undefined;
}

function list(call: Call): void {
  const { services } = call;
  const table = services.keyspaces();
  const prefixes = table.entries.filter(({ prefix, settings }) => prefix.length > 0 && settings !== undefined);
  call.reply([
    shown(services, table.default, undefined),
    ...prefixes.map(({ prefix }) => shown(services, table.settingsOf(prefix), prefix)),
  ]);
}

function show(call: Call): void {
  const key = call.args[2] as Buffer;
  call.reply(shown(call.services, call.services.keyspaceOf(key), key));
}

/**
 * Builds the reply that describes a keyspace's settings. `key` is any key of the keyspace, or undefined for the default
 * keyspace.
 */
function shown(services: DatabaseServices, keyspace: Keyspace, key: Uint8Array | undefined): RespValue {
  const made = services.consistency({}, key);
  if (typeof made === 'string') return failure(`ERR ${made}`);
  const settings = services.keyspaces().entryOf(keyspace.prefix)?.settings ?? {};
  const { carried, ...known } = settings;
  const copies = Object.entries(known.copiesIn ?? {}).map(([name, n]) => `${name}=${n}`);
  return mapOf([
    ['prefix', keyspace.prefix],
    ['version', keyspace.version],
    ...consistencyFields(services, made),
    ...(copies.length === 0 ? [] : [['copies', copies.join(',')] as const]),
    ['rule', keyspace.rule],
    ['set', Object.keys(known).map((name) => SHOWN_AS[name] ?? name)],
  ]);
}

/** Changes the settings that the command names. The other settings keep their values. */
function set(call: Call<Services>): void {
  const { prefix, at } = readTarget(call.args);
  const given = readSettings(call.args, at);
  checkCopies(call.services, given.settings);
  change(call, prefix, (table, stamp) => {
    const before = table.entryOf(prefix)?.settings ?? {};
    const inherited = prefix.length === 0 ? {} : table.default.settings;
    const settings = withPreset(call.services, inherited, { ...before, ...given.settings }, given.preset);
    return table.withSettings({ prefix, settings, ...stamp });
  });
}

function checkCopies(services: DatabaseServices, { copiesIn = {} }: KeyspaceSettings): void {
  const { datacenters } = services.ring();
  for (const [name, n] of Object.entries(copiesIn)) {
    const there = datacenters.get(name);
    if (there === undefined) throw new Refused(`ERR kvd: there is no data centre '${name}'`);
    if (n > there.copies)
      throw new Refused(`ERR kvd: N ${n} is more than the ${there.copies} replicas that ${name} keeps`);
  }
}

function unset(call: Call<Services>): void {
  const { prefix, at } = readTarget(call.args);
  if (at < call.args.length) return call.reply(SYNTAX_ERROR);
  if (call.services.keyspaces().entryOf(prefix) === undefined) return call.reply(NOT_SET);
  change(call, prefix, (table, stamp) => table.withUnset({ prefix, ...stamp }));
}

function change(call: Call<Services>, prefix: Buffer, make: TableChange): void {
  const { services, session, args } = call;
  const onStored = (): void => {
    const words = args
      .slice(1)
      .map((word) => word.toString('utf8', 0, WORD_BYTES_LOGGED))
      .join(' ');
    services.runtime.log('warn', 'keyspace-changed', { client: session.described, command: `KVD.KEYSPACE ${words}` });
  };
  changeAtMajority(call, { subject: 'a keyspace', make, onStored, succeeded: (result) => changed(result, prefix) });
}

/**
 * Builds the reply to a change: the keyspace's new version, and which members have it. The other members will get it
 * later.
 */
function changed({ table, holders, missing }: SpreadResult, prefix: Buffer): RespValue {
  const line = table.entries.find((entry) => prefix.equals(entry.prefix));
  return fieldMap({ version: line?.version ?? 0, members: holders.length + missing.length, holders, missing });
}

function readTarget(args: readonly Buffer[]): Target {
  const word = optionName(args[2]);
  if (word === 'DEFAULT') return { prefix: NO_PREFIX, at: 3 };
  const prefix = args[3];
  return word === 'PREFIX' && prefix !== undefined && prefix.length > 0 ? { prefix, at: 4 } : refuse(NO_TARGET);
}

/** Parses the settings of KVD.KEYSPACE SET. They are the options of KVD.WITH, plus RULE and PRESET, in any order. */
function readSettings(args: readonly Buffer[], from: number): Given {
  let settings: KeyspaceSettings = {};
  let preset: PresetName | undefined;
  for (let at = from; at < args.length; at += 2) {
    const options = readOptions(args, at, settings);
    if (options.requestToken !== undefined) refuse(NO_REQUEST);
    settings = { ...settings, ...options.overrides };
    if (options.copiesIn !== undefined) settings = { ...settings, copiesIn: options.copiesIn };
    at = options.commandAt;
    if (at === args.length) break;
    const word = optionName(args[at]);
    const value = args[at + 1]?.toString('latin1').toLowerCase();
    if (value === undefined || (word !== 'RULE' && word !== 'PRESET')) refuse(SYNTAX_ERROR);
    if (word === 'RULE' ? settings.rule !== undefined : preset !== undefined) refuse(givenTwice(word));
    if (word === 'PRESET') preset = isPresetName(value) ? value : refuse(NO_SUCH_PRESET);
    else settings = { ...settings, rule: isRule(value) ? value : refuse(NO_RULE) };
  }
  if (preset !== undefined && SET_BY_PRESET.some((name) => settings[name] !== undefined)) refuse(PRESET_ALONE);
  return preset === undefined && Object.keys(settings).length === 0 ? refuse(NO_SETTING) : { settings, preset };
}

function isRule(word: string): word is ConflictRule {
  return (CONFLICT_RULES as readonly string[]).includes(word);
}

/** Sets R, W, PR, PW, DW and durability to the preset's values for the keyspace's N. */
function withPreset(
  services: DatabaseServices,
  inherited: KeyspaceSettings,
  settings: KeyspaceSettings,
  preset: PresetName | undefined,
): KeyspaceSettings {
  if (preset === undefined) return settings;
  const configured = services.config.consistency as Consistency;
  const base = { ...inheritedBy(configured, inherited), ...consistencyIn(settings) };
  const { datacenters: _, ...kept } = settings;
  return { ...kept, ...presetOverrides(services, base, preset) };
}

const reads = family({ flags: ['loading', 'stale', 'fast'], group: 'kvd', outermost: true });
const changes = family({ flags: ['admin'], categories: ['clusteradmin'], group: 'kvd', outermost: true });

export const KEYSPACE_COMMAND: CommandSpec<Services> = container(
  'kvd.keyspace',
  [reads('list', 2, list), reads('show', 3, show), changes('set', -4, set), changes('unset', -3, unset)],
  { outermost: true },
);
