/** Finds out whether a running source has, or will get, writes that an import has not read. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { RedisNode } from './redis-servers.ts';
import type { RedisSource } from './redis-source.ts';

type Info = Readonly<Record<string, string>>;

/** By default, a primary sends PING to its replicas every 10 s. */
const HEARTBEAT_MS_MAX = 30_000;
const POLL_MS = 50;
/** In the replication stream, these look like the expiry of a key or field. */
const DELETES = /^(?:del|unlink|getdel|delex|delifeq|hdel|hgetdel)$/;

function replicationOf({ servers }: RedisSource): Promise<(readonly [RedisNode, Info])[]> {
  return Promise.all(servers.primaries.map(async (node) => [node, await servers.infoOf(node, 'replication')] as const));
}

function isCutOff(info: Info): boolean {
  return info['role'] === 'slave' && info['master_link_status'] !== 'up';
}

function staleReplica({ address }: RedisNode, info: Info): string {
  const primary = `${info['master_host']}:${info['master_port']}`;
  return `the source ${address} is a replica that does not hear from its primary ${primary}, so it may lack writes; repair that link or import from the primary. If the primary is gone for good, send REPLICAOF NO ONE to the replica`;
}

/** The problem, if the source is a replica that knows that it has lost its primary. */
export async function brokenLinkOf(source: RedisSource): Promise<string | undefined> {
  const broken = (await replicationOf(source)).find(([, info]) => isCutOff(info));
  return broken && staleReplica(...broken);
}

/**
 * A replica takes a minute to notice a silent primary. So the returned function waits until the source has received
 * something after this call, and resolves with the problem if it does not. A primary needs no wait.
 */
export async function expectHeartbeat(
  source: RedisSource,
  onWait: () => void,
): Promise<() => Promise<string | undefined>> {
  const before = new Map(await replicationOf(source));
  const untilMs = Date.now() + HEARTBEAT_MS_MAX;
  const isSilent = (node: RedisNode, info: Info): boolean =>
    info['role'] === 'slave' && info['master_repl_offset'] === before.get(node)?.['master_repl_offset'];
  return async () => {
    for (; ; await sleep(POLL_MS)) {
      const silent = (await replicationOf(source)).find(([node, info]) => isCutOff(info) || isSilent(node, info));
      if (silent === undefined) return undefined;
      if (isCutOff(silent[1]) || Date.now() > untilMs) return staleReplica(...silent);
      onWait();
    }
  };
}

/** A text that changes when the source is written, restarts, or has other primaries. */
export async function writeMarkOf(source: RedisSource): Promise<string> {
  const { servers, commands } = source;
  const markOf = async (node: RedisNode): Promise<string> => {
    const writes =
      commands.size > 0
        ? await callsOf(source, node, (name) => commands.get(name)?.isWrite === true)
        : (await servers.infoOf(node, 'persistence'))['rdb_changes_since_last_save'];
    return `${(await servers.infoOf(node, 'server'))['run_id']} ${writes}`;
  };
  return (await Promise.all((await servers.findPrimaries()).map(markOf))).join();
}

/** How many deletes clients have sent. A replica cannot tell them from expiry, and counts none. */
export async function clientDeletesOf(source: RedisSource): Promise<number> {
  let count = 0;
  for (const [node, { role }] of await replicationOf(source))
    if (role === 'master') count += await callsOf(source, node, (name) => DELETES.test(name));
  return count;
}

async function callsOf(
  { servers }: RedisSource,
  node: RedisNode,
  isCounted: (name: string) => boolean,
): Promise<number> {
  const stats = String(await servers.command(node, 0, ['INFO', 'commandstats']));
  let count = 0;
  for (const [, name = '', calls] of stats.matchAll(/^cmdstat_(.+?):calls=(\d+)/gm))
    if (isCounted(name)) count += Number(calls);
  return count;
}
