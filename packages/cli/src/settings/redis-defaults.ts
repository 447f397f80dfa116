/**
 * What a redis.conf means by the lines that it leaves out. kvd takes the default of Redis where that keeps clients out, or
 * where it has no default itself. Another port or layout would break a node that already has data, so kvd keeps its own
 * default there, and names the line to add.
 */
import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { isLoopback } from '@kvd/node/internal/settings';
import { CliError } from '../errors.ts';
import { wordOf } from './redis-settings.ts';

/** Values by the name of a setting, as they were written. */
export type Written = ReadonlyMap<string, unknown>;

export interface RedisContext {
  /** The settings of kvd from all sources, including those that were given under a name of Redis. */
  readonly own: Written;
  /** The settings that only Redis has, from all sources. */
  readonly redis: Written;
  /** The lines of the config file, if it is a redis.conf. */
  readonly conf: Written | undefined;
  /** True if the settings describe one node, which is a cluster by itself. */
  readonly isSingle: boolean;
}

/** Values for the settings of kvd that were not given. Throws CliError CLI_BAD_CONFIG. */
export function redisDefaults(context: RedisContext): Readonly<Record<string, unknown>> {
  const { own, conf, isSingle } = context;
  if (hasTlsPort(context) && !own.has('tls-cert-file'))
    throw new CliError('CLI_BAD_CONFIG', 'tls-port needs tls-cert-file, tls-key-file and tls-ca-cert-file');
  return {
    ...(needsClientCertificates(context) && { 'tls-clients': 'mutual' }),
    ...(conf !== undefined && isSingle && { data: './' }),
    ...(needsPeerSecret(context) && { 'peer-secret': randomBytes(24).toString('hex') }),
  };
}

function hasTlsPort({ redis }: RedisContext): boolean {
  return wordOf(redis.get('tls-port') ?? '0') !== '0';
}

/** A file that names its authority as `tls-ca-file` was written for kvd, so it gets kvd's default. */
function needsClientCertificates(context: RedisContext): boolean {
  const { own, redis, conf } = context;
  if (!own.has('tls-cert-file')) return false;
  if (redis.has('tls-auth-clients')) return wordOf(redis.get('tls-auth-clients')) === 'yes';
  return hasTlsPort(context) || conf?.has('tls-ca-cert-file') === true;
}

/** Redis has no peer port. A random secret keeps that port closed while the node is alone. */
function needsPeerSecret({ own, conf, isSingle }: RedisContext): boolean {
  const has = (name: string): boolean => own.has(name) || own.has(`${name}-file`);
  const isOpen = own.has('host') && !isLoopback(wordOf(own.get('host')));
  return (
    conf !== undefined && isSingle && isOpen && has('requirepass') && !has('peer-secret') && !own.has('unsafe-no-auth')
  );
}

/** Where the node will not behave as Redis would with the same file. `values` are the node's final settings. */
export function differencesFromRedis(context: RedisContext, values: Readonly<Record<string, unknown>>): string[] {
  const { own, redis, conf } = context;
  if (conf === undefined) return [];
  const { host, port, data } = values;
  const hasTls = own.has('tls-cert-file');
  const hasLayout = own.has('join') || own.has('consistent-databases') || own.has('single-slot-databases');
  const nameOf = (setting: string, usual: string): string => join(String(data), String(redis.get(setting) ?? usual));
  const [snapshot, ...logs] = [
    nameOf('dbfilename', 'dump.rdb'),
    nameOf('appenddirname', 'appendonlydir'),
    nameOf('appendfilename', 'appendonly.aof'),
  ];
  const log = logs.find((path) => existsSync(path));
  return [
    existsSync(snapshot) && `dbfilename: kvd does not load ${snapshot}; "kvctl import ${snapshot}" does`,
    log !== undefined && `appendonly: kvd does not load ${log}; "kvctl import --from" copies from a running Redis`,
    !own.has('host') && `bind: kvd listens on ${host} only; for other machines, add "bind 0.0.0.0" and requirepass`,
    !own.has('port') && `port: kvd listens on ${port}; add "port 6379" before the first start`,
    hasTlsPort(context) && !conf.has('port') && `port: kvd listens only on tls-port, not on 6379; add "port 0"`,
    hasTls &&
      !hasTlsPort(context) &&
      !own.has('tls-clients') &&
      `tls-port: tls-cert-file makes port ${port} require TLS; for plain clients, add "tls-clients allow" or remove the TLS files`,
    hasTls &&
      values['tls-clients'] === 'require' &&
      !own.has('tls-clients') &&
      !redis.has('tls-auth-clients') &&
      'tls-auth-clients: with tls-ca-file, clients need no certificate; to require one, add "tls-auth-clients yes"',
    !hasLayout &&
      'cluster-enabled: as in a Redis Cluster, RENAME, MULTI and scripts need keys of one slot; for any keys, add "consistent-databases 0" (or "0-15") before the first start',
    !own.has('max-value-bytes') &&
      `proto-max-bulk-len: a value has at most ${values['max-value-bytes']} bytes; to raise that, add up to "max-value-bytes 64mb"`,
    needsPeerSecret(context) &&
      'peer-secret: no other node can join; to allow that, add "peer-secret" with 16 or more characters',
  ].filter((line) => line !== false);
}
