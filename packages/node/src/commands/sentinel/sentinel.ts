/** SENTINEL: what clients ask to find a server. Every node is a sentinel, and the masters are named `db0` to `db15`. */
import { failure, fieldMap, NO_ARRAY, Refused, type RespValue, simple } from '@kvd/redis';
import { DATABASES } from '@kvd/replication';
import type { Member } from '@kvd/ring';
import type { NodeServices } from '../../driver/services.ts';
import { clusterIdOf } from '../cluster/cluster-id.ts';
import { isReachable } from '../cluster/cluster-view.ts';
import type { Call, CommandSpec } from '../command-spec.ts';
import { container, family } from '../spec-builders.ts';
import { type Master, mastersOf } from './masters.ts';

function findMaster({ services, args }: Call): Master | undefined {
  return mastersOf(services).find(({ name }) => name === args[2]?.toString('latin1', 0, 8));
}

function namedMaster(call: Call): Master {
  const master = findMaster(call);
  if (master !== undefined) return master;
  throw new Refused(
    `ERR No such master with that name; kvd has one for each database, named db0 to db${DATABASES - 1}`,
  );
}

function address(call: Call): void {
  const master = findMaster(call);
  call.reply(master === undefined || master.isDown ? NO_ARRAY : [master.host, String(master.port)]);
}

/** The other nodes of this data centre. The cores of a node count once. */
function otherNodes(services: NodeServices): readonly Member[] {
  const { id: self } = services.config;
  const byAddress = Map.groupBy(services.ring().near(self).members, ({ host, port }) => `${host} ${port}`);
  return [...byAddress.values()].flatMap((cores) => (cores.some(({ id }) => id === self) ? [] : cores.slice(0, 1)));
}

function describeMaster(services: NodeServices, { name, id, host, port, isDown }: Master): RespValue {
  const others = otherNodes(services).length;
  return fieldMap({
    ...{ name, ip: host, port: String(port), runid: clusterIdOf(id) },
    flags: isDown ? 's_down,master' : 'master',
    'role-reported': 'master',
    'config-epoch': String(services.ring().epoch),
    'num-slaves': '0',
    'num-other-sentinels': String(others),
    quorum: String(Math.floor((others + 1) / 2) + 1),
  });
}

function masters({ services, reply }: Call): void {
  reply(mastersOf(services).map((master) => describeMaster(services, master)));
}

function sentinels(call: Call): void {
  namedMaster(call);
  const describe = ({ id, host, port }: Member): RespValue => {
    const flags = isReachable(call.services, id) ? 'sentinel' : 's_down,sentinel,disconnected';
    return fieldMap({ name: clusterIdOf(id), ip: host, port: String(port), runid: clusterIdOf(id), flags });
  };
  call.reply(otherNodes(call.services).map(describe));
}

/** Clients check that a replica says so in ROLE. Every node takes writes, so none is listed, and they read from the master. */
function replicas(call: Call): void {
  namedMaster(call);
  call.reply([]);
}

function checkQuorum(call: Call): void {
  const usable = 1 + otherNodes(call.services).filter(({ id }) => isReachable(call.services, id)).length;
  const text = `${usable} usable Sentinels`;
  call.reply(namedMaster(call).isDown ? failure(`NOQUORUM ${text}`) : simple(`OK ${text}`));
}

const command = family({ group: 'connection', flags: ['noscript', 'loading', 'stale'] });

export const SENTINEL_COMMAND: CommandSpec = container('sentinel', [
  command('get-master-addr-by-name', 3, address),
  command('masters', 2, masters),
  command('master', 3, (call) => call.reply(describeMaster(call.services, namedMaster(call)))),
  command('replicas', 3, replicas),
  command('slaves', 3, replicas),
  command('sentinels', 3, sentinels),
  command('ckquorum', 3, checkQuorum),
  command('myid', 2, ({ services, reply }) => reply(clusterIdOf(services.config.id))),
]);
