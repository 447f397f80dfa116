/**
 * What a request asks of its replicas: pure.
 *
 *   request (KVD.WITH)  over  connection (KVD.SESSION)  over  prefix  over  default keyspace  over  the node's configuration
 *
 * Inherited values adapt to what is set above them: if only N is set, R and W are capped at N. Values that are set
 * explicitly must be consistent with all the rest, or they are refused.
 */
import {
  checkConsistency,
  type Consistency,
  type DatacenterScope,
  type KeyspaceSettings,
  type KeyspaceTable,
} from '@kvd/replication';
import { TIMEOUT_MS_MAX } from '../../settings/config.ts';
import { NodeError } from '../../errors.ts';

/** What a session or KVD.WITH sets over the keyspace's settings. */
export type ConsistencyOverrides = { -readonly [Field in keyof Consistency]?: Consistency[Field] };

export interface ConsistencyLimits {
  /** The data centre in which the request is answered; absent if the cluster has none. */
  readonly datacenter?: string | undefined;
  /** The number of owners of each slot. */
  readonly owners: number;
  /**
   * Fewer where some keys have not got all their owners yet: the cluster is growing.
   * @default owners
   */
  readonly copies?: number;
  readonly members: number;
}

const COUNTS = ['n', 'r', 'w', 'pr', 'pw', 'dw'] as const;

/**
 * Caps the counts for a slot that does not have all its owners yet. A request that explicitly asks for a number of
 * copies is not given fewer.
 */
export function fitted(consistency: Consistency, owners: number): Consistency {
  if (consistency.n <= owners) return consistency;
  const fit = { ...consistency };
  for (const name of COUNTS) fit[name] = Math.min(fit[name], owners);
  return fit;
}

/** `inherited` with the overrides applied; or, if the result is invalid, an error text for the client. */
export function consistencyOver(
  inherited: Consistency,
  overrides: ConsistencyOverrides,
  { owners, copies = owners, members }: ConsistencyLimits,
): Consistency | string {
  const asked = Math.max(...COUNTS.map((name) => overrides[name] ?? 0));
  if (asked > copies && copies < owners) {
    return `kvd: ${asked} copies cannot be asked for yet: some keys have ${copies} until the cluster has grown (kvctl cluster watch)`;
  }
  const n = overrides.n ?? Math.min(inherited.n, owners);
  if (n > owners)
    return `kvd: N ${n} is more than the ${owners} replicas that the ring keeps; more replicas need a ring change`;
  const r = overrides.r ?? Math.min(inherited.r, n);
  const w = overrides.w ?? Math.min(inherited.w, n);
  const fit = { r, w, pr: Math.min(inherited.pr, r), pw: Math.min(inherited.pw, w), dw: Math.min(inherited.dw, w) };
  const wanted: Consistency = { ...inherited, ...fit, ...overrides, n };
  if (wanted.timeoutMs > TIMEOUT_MS_MAX) return `kvd: TIMEOUT must be at most ${TIMEOUT_MS_MAX} milliseconds`;
  const problem = checkConsistency(wanted, members);
  return problem === undefined ? wanted : `kvd: ${problem}`;
}

/** The data centres that must answer a request. */
export function scopeOf({ datacenters, mode }: Consistency): DatacenterScope {
  return datacenters ?? (mode === 'strict' ? 'all' : 'local');
}

/** What a keyspace's settings say about replicas in a data centre. */
export function consistencyIn(settings: KeyspaceSettings, datacenter = ''): ConsistencyOverrides {
  const { rule, carried, copiesIn, ...consistency } = settings;
  const n = copiesIn?.[datacenter];
  return n === undefined ? consistency : { ...consistency, n };
}

/**
 * The configuration with the keyspace's settings applied. Always valid, because from here on both count as inherited.
 */
export function inheritedBy(configured: Consistency, settings: KeyspaceSettings, datacenter?: string): Consistency {
  return { ...configured, ...consistencyIn(settings, datacenter) };
}

/**
 * Returns `made`, the table derived from `before`. Throws NODE_BAD_KEYSPACE if any of its settings conflicts with what
 * it inherits.
 */
export function checkedTable(
  made: KeyspaceTable,
  before: KeyspaceTable,
  rest: ConsistencyLimits & { readonly configured: Consistency },
): KeyspaceTable {
  if (made.entries === before.entries) return made;
  for (const { prefix, settings } of made.entries) {
    if (settings === undefined) continue;
    const { configured, datacenter } = rest;
    const inherited = prefix.length === 0 ? configured : inheritedBy(configured, made.default.settings, datacenter);
    const problem = consistencyOver(inherited, consistencyIn(settings, datacenter), rest);
    if (typeof problem === 'string') throw new NodeError('NODE_BAD_KEYSPACE', withPlace(problem, prefix));
  }
  return made;
}

/** Names the keyspace in the error, because a change may break another prefix that inherits from it. */
function withPlace(problem: string, prefix: Uint8Array): string {
  const place = prefix.length === 0 ? 'the default keyspace' : `prefix '${Buffer.from(prefix).toString('latin1')}'`;
  return `${problem.replace(/^kvd: /, '')} (${place})`;
}
