/** CLUSTER: what cluster clients ask to find the owner of a key, in the shapes of Redis 7. */
import type { Buffer } from 'node:buffer';
import { failure, fieldMap, mapOf, NOT_AN_INTEGER, type RespValue, readDecimal, verbatim } from '@kvd/redis';
import { preferenceList, SLOT_COUNT, slotOf } from '@kvd/ring';
import { type Call, type CommandSpec, kindOf } from '../../database/database.ts';
import type { Granted } from '../grants.ts';
import { container, family } from '../spec-builders.ts';
import { clusterIdOf } from './cluster-id.ts';
import { type ClusterNode, type ClusterView, clusterView, joined, ringView, type SlotRange } from './cluster-view.ts';

type Services = Granted<'membership'>;

const NO_METADATA = mapOf([]);

/**
 * Lists only the coordinator of each slot. If a node were also listed as a replica of another slot, some clients would
 * treat it as a replica and send it neither writes nor commands for all primaries. CLUSTER SHARDS lists all owners.
 */
function slots(call: Call<Services>): void {
  const { ranges } = clusterView(call.services);
  const byFirst = joined(ranges.map((range) => ({ ...range, nodes: range.nodes.slice(0, 1) })));
  call.reply(byFirst.map(({ from, to, nodes }) => [from, to, ...nodes.map(nodeOfSlots)]));
}

function nodeOfSlots({ member, port, clusterId }: ClusterNode): RespValue {
  return [member.host, port, clusterId, NO_METADATA];
}

/** The reply to CLUSTER SHARDS. A shard consists of the slots that have the same nodes in the same order. */
export function shardsReply({ ranges }: ClusterView): RespValue {
  const byRow = Map.groupBy(ranges, ({ nodes }) => nodes.map(({ member }) => member.id).join(' '));
  return [...byRow.values()].map(shardOf);
}

function shardOf(ranges: readonly SlotRange[]): RespValue {
  const nodes = ranges[0]?.nodes ?? [];
  return fieldMap({
    slots: ranges.flatMap(({ from, to }) => [from, to]),
    nodes: nodes.map((node, i) => nodeOfShard(node, i === 0)),
  });
}

function nodeOfShard({ member, port, clusterId, isReachable }: ClusterNode, isFirst: boolean): RespValue {
  return fieldMap({
    id: clusterId,
    port,
    ip: member.host,
    endpoint: member.host,
    role: isFirst ? 'master' : 'replica',
    'replication-offset': 0,
    health: isReachable ? 'online' : 'failed',
  });
}

/** CLUSTER NODES: replies with one line per node. Each node is shown as the master of the slots that it coordinates. */
function nodes(call: Call<Services>): void {
  const view = clusterView(call.services);
  call.reply(verbatim(view.nodes.map((node) => lineOf(node, view)).join('')));
}

const STATE_FLAGS = { alive: '', suspect: ',fail?', dead: ',fail', left: ',fail' } as const;

function lineOf(node: ClusterNode, { ring, ranges }: ClusterView): string {
  const { member, port, clusterId, isSelf, isReachable, state } = node;
  const flags = `${isSelf ? 'myself,' : ''}master${STATE_FLAGS[state]}`;
  const link = isReachable ? 'connected' : 'disconnected';
  const owned = ranges.filter(({ nodes: [first] }) => first === node).map(rangeText);
  const address = `${member.host}:${port}@${member.peerPort}`;
  return `${[clusterId, address, flags, '-', 0, 0, ring.epoch, link, ...owned].join(' ')}\n`;
}

function rangeText({ from, to }: SlotRange): string {
  return from === to ? String(from) : `${from}-${to}`;
}

function info(call: Call<Services>): void {
  const { services } = call;
  const { ring, nodes: all, ranges } = ringView(services);
  const count = (wanted: (range: SlotRange) => boolean): number =>
    ranges.filter(wanted).reduce((sum, { from, to }) => sum + to - from + 1, 0);
  const failed = count(({ nodes: row }) => row.every((node) => !node.isReachable));
  const weak = count(({ nodes: row }) => row.some((node) => !node.isReachable)) - failed;
  const lines = [
    `cluster_state:${isAnswering(call, all) ? 'ok' : 'fail'}`,
    'cluster_slots_assigned:16384',
    `cluster_slots_ok:${16_384 - weak - failed}`,
    `cluster_slots_pfail:${weak}`,
    `cluster_slots_fail:${failed}`,
    `cluster_known_nodes:${all.length}`,
    `cluster_size:${new Set(ranges.map(({ nodes: [first] }) => first)).size}`,
    `cluster_current_epoch:${ring.epoch}`,
    `cluster_my_epoch:${ring.epoch}`,
    'cluster_stats_messages_sent:0',
    'cluster_stats_messages_received:0',
    'total_cluster_links_buffer_limit_exceeded:0',
  ];
  call.reply(verbatim(lines.map((line) => `${line}\r\n`).join('')));
}

/**
 * Whether reads and writes with the session's consistency can reach enough nodes for every slot. Fallbacks count unless
 * the mode is strict.
 */
function isAnswering({ services, session }: Call, all: readonly ClusterNode[]): boolean {
  const made = session.consistency(services);
  if (typeof made === 'string') return false;
  const needed = Math.max(made.r, made.w);
  const near = services.ring().near(services.config.id);
  const reachable = new Set(near.members.map(({ id }) => id));
  for (const { member, isReachable } of all) if (!isReachable) reachable.delete(member.id);
  const present = (ids: readonly string[]): number => ids.filter((id) => reachable.has(id)).length;
  return near.runs().every(({ from, row }) => {
    const owners = present(row);
    if (owners >= needed || made.mode === 'strict') return owners >= needed;
    // Another core of the same machine can be the fallback for an unreachable owner.
    const beside = row.filter((id) => !reachable.has(id) && present(near.cores.get(id) ?? []) > 0).length;
    return owners + beside + present(preferenceList(near, from, row.length).fallbacks) >= needed;
  });
}

function keysInSlot(call: Call, most: number, done: (keys: readonly Buffer[]) => void): void {
  const slot = readDecimal(call.args[2] as Buffer);
  if (!(slot >= 0 && slot < SLOT_COUNT)) return call.reply(INVALID_SLOT);
  kindOf(call.services).keysInSlot(call, { slot, most }, done);
}

function countKeysInSlot(call: Call): void {
  keysInSlot(call, Number.POSITIVE_INFINITY, (keys) => call.reply(keys.length));
}

function getKeysInSlot(call: Call): void {
  const count = readDecimal(call.args[3] as Buffer);
  if (Number.isNaN(count)) return call.reply(failure(NOT_AN_INTEGER));
  if (count < 0) return call.reply(INVALID_COUNT);
  if (count === 0) return call.reply([]);
  keysInSlot(call, count, (keys) => call.reply(keys));
}

/** CLUSTER LINKS: lists one outgoing link for each other member that is reachable. */
function links(call: Call<Services>): void {
  const { nodes: all } = clusterView(call.services);
  const linked = all.filter((node) => node.isReachable && !node.isSelf);
  call.reply(
    linked.map((node) =>
      fieldMap({
        direction: 'to',
        node: node.clusterId,
        'create-time': 0,
        events: 'rw',
        'send-buffer-allocated': 0,
        'send-buffer-used': 0,
      }),
    ),
  );
}

/** Calls `answer` with the node whose id is the subcommand's argument. */
function aboutNode(answer: (node: ClusterNode, call: Call<Services>) => RespValue): (call: Call<Services>) => void {
  return (call) => {
    const id = (call.args[2] as Buffer).toString('latin1', 0, ID_CHARACTERS_SHOWN);
    const node = clusterView(call.services).nodes.find(({ clusterId }) => clusterId === id);
    call.reply(node === undefined ? failure(`ERR Unknown node ${id}`) : answer(node, call));
  };
}

/** CLUSTER REPLICAS: the list is always empty, because CLUSTER NODES shows every node as a master. */
const replicas = aboutNode(() => []);

/** How many members report that they do not hear the node. */
const countFailureReports = aboutNode(
  ({ member }, { services }) => services.members().find(({ id }) => id === member.id)?.suspectedBy.length ?? 0,
);

const ID_CHARACTERS_SHOWN = 128;
const INVALID_SLOT = failure('ERR Invalid slot');
const INVALID_COUNT = failure('ERR Invalid slot or number of keys');

const anyone = family({ flags: ['stale'], group: 'cluster' });
const admin = family({ flags: ['admin', 'stale'], group: 'cluster' });

export const CLUSTER_COMMAND: CommandSpec<Services> = container('cluster', [
  anyone('countkeysinslot', 3, countKeysInSlot, { alone: 'behind-keys' }),
  anyone('getkeysinslot', 4, getKeysInSlot, { alone: 'behind-keys' }),
  anyone('links', 2, links),
  anyone('info', 2, info),
  anyone('keyslot', 3, (call) => call.reply(slotOf(call.args[2] as Buffer))),
  anyone('myid', 2, (call) => call.reply(clusterIdOf(call.services.config.id))),
  // In Redis, a master without replicas is a shard of its own, so each node reports its own shard id. The space in the
  // hashed text makes that id differ from all node ids.
  anyone('myshardid', 2, (call) => call.reply(clusterIdOf(`shard ${call.services.config.id}`))),
  admin('replicas', 3, replicas),
  admin('slaves', 3, replicas),
  admin('count-failure-reports', 3, countFailureReports),
  anyone('nodes', 2, nodes),
  anyone('shards', 2, (call) => call.reply(shardsReply(clusterView(call.services)))),
  anyone('slots', 2, slots),
]);
