/**
 * SENTINEL: what clients ask to find a server. Every node is a sentinel, on its Sentinel port and on its client port.
 * The masters are named `db0` to `db15`. The operator can add more names.
 */
import { failure, fieldMap, NO_ARRAY, Refused, type RespValue, simple } from '@kvd/redis';
import { DATABASES } from '@kvd/replication';
import type { Call, CommandSpec } from '../../database/database.ts';
import { SILENCE_MS } from '../../peers/peer-connection.ts';
import { SENTINEL_NAME_LENGTH_MAX } from '../../settings/config.ts';
import { clusterIdOf } from '../cluster/cluster-id.ts';
import type { Granted } from '../grants.ts';
import { container, family } from '../spec-builders.ts';
import { type Master, mastersOf, type OtherSentinel, otherSentinels, quorumOf } from './masters.ts';

type Services = Granted<'membership'>;

/**
 * The fields in which Redis Sentinel describes its link to an instance. As in CLIENT INFO, the values that kvd does not
 * track are 0.
 */
const LINK_FIELDS = {
  'link-pending-commands': '0',
  'link-refcount': '0',
  'last-ping-sent': '0',
  'last-ok-ping-reply': '0',
  'last-ping-reply': '0',
  'down-after-milliseconds': String(SILENCE_MS),
};

function findMaster({ services, args }: Call<Services>): Master | undefined {
  const asked = args[2]?.toString('latin1', 0, SENTINEL_NAME_LENGTH_MAX + 1);
  return mastersOf(services).find(({ name }) => name === asked);
}

function namedMaster(call: Call<Services>): Master {
  const master = findMaster(call);
  if (master !== undefined) return master;
  throw new Refused(
    `ERR No such master with that name; kvd has one for each database, named db0 to db${DATABASES - 1}, and those of --sentinel-names`,
  );
}

/**
 * Records that the client was sent to these masters. A master that is cut off must know which of its clients can find
 * another node (clients/sentinel-port.ts).
 */
function refer({ services, session }: Call, masters: readonly Master[], name?: string): void {
  const { cores } = services.ring();
  // Record the referral for all cores of each master's node, because the node's shared port can lead to any of them.
  const members = new Set(masters.flatMap(({ id, isDown }) => (isDown ? [] : [id, ...(cores.get(id) ?? [])])));
  for (const member of members) session.sentinel?.refer(session, member, name);
}

function address(call: Call<Services>): void {
  const master = findMaster(call);
  if (master === undefined || master.isDown) return call.reply(NO_ARRAY);
  refer(call, [master], master.name);
  call.reply([master.host, String(master.port)]);
}

function othersOf({ services, session }: Call<Services>): readonly OtherSentinel[] {
  return otherSentinels(services, session.sentinel);
}

function describeMaster(call: Call<Services>, { name, id, host, port, isDown }: Master): RespValue {
  const others = othersOf(call).length;
  return fieldMap({
    ...{ name, ip: host, port: String(port), runid: clusterIdOf(id) },
    flags: isDown ? 's_down,master' : 'master',
    ...LINK_FIELDS,
    'info-refresh': '0',
    'role-reported': 'master',
    'role-reported-time': '0',
    'config-epoch': String(call.services.ring().epoch),
    'num-slaves': '0',
    'num-other-sentinels': String(others),
    quorum: String(quorumOf(others)),
    'failover-timeout': '0',
    'parallel-syncs': '0',
  });
}

function master(call: Call<Services>): void {
  const found = namedMaster(call);
  // Reply with an error for a master that is down. node-redis and Lettuce ignore the master's flags, and would connect
  // to it.
  if (found.isDown && call.session.sentinel !== undefined)
    return call.reply(
      failure(`IDONTKNOW kvd: this node reaches too few others to serve ${found.name}; ask another one`),
    );
  refer(call, [found]);
  call.reply(describeMaster(call, found));
}

function masters(call: Call<Services>): void {
  const all = mastersOf(call.services);
  refer(call, all);
  call.reply(all.map((each) => describeMaster(call, each)));
}

function sentinels(call: Call<Services>): void {
  namedMaster(call);
  const describe = ({ runId, host, port, isReachable }: OtherSentinel): RespValue =>
    fieldMap({
      ...{ name: runId, ip: host, port: String(port), runid: runId },
      flags: isReachable ? 'sentinel' : 's_down,sentinel,disconnected',
      ...LINK_FIELDS,
      ...{ 'last-hello-message': '0', 'voted-leader': '?', 'voted-leader-epoch': '0' },
    });
  call.reply(othersOf(call).map(describe));
}

/**
 * Lists no replicas, so clients read from the master. Clients check with ROLE that a listed node is a replica, but
 * every kvd node accepts writes.
 */
function replicas(call: Call<Services>): void {
  namedMaster(call);
  call.reply([]);
}

function checkQuorum(call: Call<Services>): void {
  const usable = 1 + othersOf(call).filter(({ isReachable }) => isReachable).length;
  const text = `${usable} usable Sentinels`;
  if (namedMaster(call).isDown) call.reply(failure(`NOQUORUM ${text}`));
  else call.reply(simple(`OK ${text}. Quorum and failover authorization can be reached`));
}

const command = family({ group: 'connection', flags: ['noscript', 'loading', 'stale'] });

export const SENTINEL_COMMAND: CommandSpec<Services> = container('sentinel', [
  command('get-master-addr-by-name', 3, address),
  command('masters', 2, masters),
  command('master', 3, master),
  command('replicas', 3, replicas),
  command('slaves', 3, replicas),
  command('sentinels', 3, sentinels),
  command('ckquorum', 3, checkQuorum),
  command('myid', 2, ({ services, reply }) => reply(clusterIdOf(services.config.id))),
]);
