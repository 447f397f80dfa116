/** Reads what nodes answer to the commands of kvctl. Every reader throws CliError CLI_BAD_REPLY on another shape. */
import type { TransferProgress } from '@kvd/node/internal';
import { Buffer } from 'node:buffer';
import { CliError } from '../errors.ts';
import type { Reply } from './connection.ts';

/** One member as the asked node sees it (`KVD.MEMBERS`). */
export interface MemberStatus {
  readonly id: string;
  readonly host: string;
  readonly port: number;
  /** Undefined where the cluster has no data centres. */
  readonly datacenter?: string | undefined;
  /** Undefined where the cluster has no zones. */
  readonly zone?: string | undefined;
  readonly state: string;
  /** `OK`, or what the node says is wrong with it. */
  readonly health: string;
  /** Set while the member's copies lack data and are being rebuilt. */
  readonly filling?: { readonly percent: number; readonly secondsLeft: number | undefined } | undefined;
  /** Set while the member warms up after its start. */
  readonly warmUpSecondsLeft?: number | undefined;
  /** It has corrupt data that no other node has, in these slots: `12-14,9205`. */
  readonly damagedSlots?: string | undefined;
  readonly suspectedBy: readonly string[];
  /** True for the member that was asked. */
  readonly isSelf?: boolean | undefined;
  /** An operator has said that it is gone for good. */
  readonly isLost: boolean;
  /** Whether the asked node can reach the member now; undefined if it does not say. */
  readonly reachable: boolean | undefined;
  /** The asked node cannot reach the member, but kvctl has. */
  readonly isRunningApart?: true | undefined;
  /** For how long requests have avoided the member because it is slow. */
  readonly slowMs?: number | undefined;
  /** Why the two do not talk to each other, when one has refused. */
  readonly refusal?: string | undefined;
  /** The offset of the member's wall clock from the agreed time. */
  readonly clockAheadMs?: number | undefined;
  /** Only the member itself can tell these. */
  readonly version?: string | undefined;
  readonly certificateExpiresAtMs?: number | undefined;
  readonly certificates?: CertificateReport | undefined;
  readonly transfer?: TransferProgress | undefined;
}

export interface CertificateReport {
  /** Why the member refuses the files on its disk. */
  readonly problem?: string;
  /** The id of the authority that its peers must trust. Absent if it does not dial them with TLS. */
  readonly root?: string;
  readonly authorities: readonly { readonly id: string; readonly subject: string; readonly expiresAtMs: number }[];
}

/** Where a key lives (`KVD.LOCATE`). */
export interface Location {
  readonly slot: number;
  readonly primary: string;
  readonly row: readonly string[];
  readonly fallbacks: readonly string[];
  /** The zone of each member that has one. */
  readonly zones: ReadonlyMap<string, string>;
  /** Owners by data centre; empty where there are none. */
  readonly datacenters: ReadonlyMap<string, readonly string[]>;
}

/** Another data centre, as the asked node sees it (`KVD.STATS`). */
export interface RemoteDatacenter {
  readonly name: string;
  /** How long the data centre has been unreachable; undefined if it is reachable. */
  readonly awayMs: number | undefined;
}

/** Neighbouring slots with the same owners (`CLUSTER SHARDS`). */
export interface SlotRun {
  readonly from: number;
  readonly to: number;
  /** Names of the owners, in order. */
  readonly row: readonly string[];
}

type Fields = Readonly<Record<string, unknown>>;

export function textOf(reply: Reply): string {
  if (typeof reply === 'string') return reply;
  if (Buffer.isBuffer(reply)) return reply.toString('utf8');
  throw badReply('text');
}

/** `name:value` lines, as INFO and CLUSTER INFO answer; `# Section` lines are left out. */
export function parseInfo(text: string): Readonly<Record<string, string>> {
  const entries: (readonly [string, string])[] = [];
  for (const line of text.split(/\r?\n/)) {
    const colon = line.indexOf(':');
    if (colon > 0 && !line.startsWith('#')) entries.push([line.slice(0, colon), line.slice(colon + 1)]);
  }
  return Object.fromEntries(entries);
}

export function parseJson(reply: Reply): unknown {
  try {
    return JSON.parse(textOf(reply));
  } catch (error) {
    throw badReply('JSON', error);
  }
}

export function parseMembers(value: unknown): readonly MemberStatus[] {
  if (!Array.isArray(value)) throw badReply('a list of members');
  return value.map(fieldsOf).map((member) => ({
    id: stringField(member, 'id'),
    host: stringField(member, 'host'),
    port: numberField(member, 'port'),
    datacenter: typeof member['datacenter'] === 'string' ? member['datacenter'] : undefined,
    zone: typeof member['zone'] === 'string' ? member['zone'] : undefined,
    state: stringField(member, 'state'),
    health: stringField(member, 'health'),
    filling: fillingOf(member['filling']),
    warmUpSecondsLeft: typeof member['warmUpSecondsLeft'] === 'number' ? member['warmUpSecondsLeft'] : undefined,
    damagedSlots: typeof member['damagedSlots'] === 'string' ? member['damagedSlots'] : undefined,
    suspectedBy: Object.hasOwn(member, 'suspectedBy') ? stringsField(member, 'suspectedBy') : [],
    isLost: Object.hasOwn(member, 'isLost') && member['isLost'] === true,
    isSelf: member['self'] === true || undefined,
    reachable: typeof member['reachable'] === 'boolean' ? member['reachable'] : undefined,
    slowMs: typeof member['slowMs'] === 'number' ? member['slowMs'] : undefined,
    refusal: typeof member['refusal'] === 'string' ? member['refusal'] : undefined,
    clockAheadMs: typeof member['clockAheadMs'] === 'number' ? member['clockAheadMs'] : undefined,
  }));
}

function fillingOf(value: unknown): MemberStatus['filling'] {
  if (value === null || value === undefined) return undefined;
  const filling = fieldsOf(value);
  const secondsLeft = filling['secondsLeft'];
  return {
    percent: numberField(filling, 'percent'),
    secondsLeft: typeof secondsLeft === 'number' ? secondsLeft : undefined,
  };
}

export function parseLocation(value: unknown): Location {
  const location = fieldsOf(value);
  const zones = fieldsOf(location['zones'] ?? {});
  const datacenters = fieldsOf(location['datacenters'] ?? {});
  return {
    slot: numberField(location, 'slot'),
    primary: stringField(location, 'primary'),
    row: stringsField(location, 'row'),
    fallbacks: stringsField(location, 'fallbacks'),
    zones: new Map(Object.keys(zones).map((id) => [id, stringField(zones, id)])),
    datacenters: new Map(Object.keys(datacenters).map((name) => [name, stringsField(datacenters, name)])),
  };
}

/** The reply has the 40-digit ids of the owners; `names` maps them to names. An unknown owner is shown by its address. */
export function parseShards(reply: unknown, names: ReadonlyMap<string, string>): SlotRun[] {
  if (!Array.isArray(reply)) throw badReply('a list of shards');
  const runs = reply.map(fieldsOf).flatMap(({ slots, nodes }): SlotRun[] => {
    if (!Array.isArray(slots) || !Array.isArray(nodes)) throw badReply('a shard');
    const row = nodes.map(fieldsOf).map((node) => {
      const address = `${textOf(node['ip'] as Reply)}:${numberField(node, 'port')}`;
      return names.get(textOf(node['id'] as Reply)) ?? address;
    });
    return slots.flatMap((from, i) => (i % 2 === 0 ? [{ from: Number(from), to: Number(slots[i + 1]), row }] : []));
  });
  return runs.sort((left, right) => left.from - right.from);
}

/** The other data centres, as the asked node sees them (`KVD.STATS`). */
export function datacentersOf(stats: unknown): readonly RemoteDatacenter[] {
  const list = fieldsOf(stats)['datacenters'] ?? [];
  if (!Array.isArray(list)) throw badReply('a list of data centres');
  return list.map(fieldsOf).map((each) => ({
    name: stringField(each, 'name'),
    awayMs: typeof each['awayMs'] === 'number' ? each['awayMs'] : undefined,
  }));
}

/** Members that hints are kept for, with the number of slots, the most first (`KVD.STATS`). */
export function hintsOf(stats: unknown): readonly (readonly [target: string, slots: number])[] {
  const pending = fieldsOf(fieldsOf(stats)['hintsPending'] ?? {});
  const entries = Object.keys(pending).map((target) => [target, numberField(pending, target)] as const);
  return entries.filter(([, slots]) => slots > 0).sort(([, left], [, right]) => right - left);
}

function fieldsOf(value: unknown): Fields {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) throw badReply('a JSON object');
  return value as Fields;
}

function stringField(fields: Fields, name: string): string {
  const value = fields[name];
  if (typeof value === 'string') return value;
  throw badReply(`text in "${name}"`);
}

function numberField(fields: Fields, name: string): number {
  const value = fields[name];
  if (typeof value === 'number') return value;
  throw badReply(`a number in "${name}"`);
}

function stringsField(fields: Fields, name: string): readonly string[] {
  const value = fields[name];
  const isList = Array.isArray(value) && value.every((item) => typeof item === 'string');
  if (isList) return value;
  throw badReply(`a list of names in "${name}"`);
}

function badReply(expected: string, cause?: unknown): CliError {
  const message = `the answer is not from kvd, or from another version of it: expected ${expected}`;
  return new CliError('CLI_BAD_REPLY', message, { cause });
}
