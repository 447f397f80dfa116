/**
 * An operator who replaces the disks of a cluster, one after the other, each as soon as `kvctl status` of every node says that nothing is
 * wrong, while clients go on. What was acknowledged may not depend on a disk that is taken away then (I30).
 */
import type { ClusterState } from '../../packages/cli/src/kvctl/commands/cluster/cluster-state.ts';
import { membersOf } from '../../packages/cli/src/kvctl/member-connections.ts';
import { findProblems } from '../../packages/cli/src/kvctl/problems.ts';
import { datacentersOf, hintsOf, parseInfo, parseJson } from '../../packages/cli/src/kvctl/replies.ts';
import type { CommandContext } from '../../packages/cli/src/kvctl/context.ts';
import type { Acknowledgements } from './observers/acknowledgements.ts';
import type { Clients } from './clients.ts';
import type { Cluster, Machine } from './world/cluster.ts';
import type { RandomStream } from './world/random.ts';
import type { SimulatedNetwork } from './world/simulated-network.ts';
import { isNearlyRight } from './world/simulated-runtime.ts';
import { LOST, textOf } from './workloads/kind.ts';

type Connection = CommandContext['connection'];
type Answer = Awaited<ReturnType<Connection['command']>>;

/** Whether `kvctl status` would find no problem. The command itself cannot run here: it dials each member for its version. */
async function isWellAt(machine: Machine, clients: Clients): Promise<boolean> {
  const command = (...words: readonly string[]): Promise<Answer> =>
    new Promise((resolve, reject) => {
      clients.command(machine, words, (reply) => {
        if (reply === LOST) reject(new Error('no answer'));
        else if (typeof reply === 'object' && reply !== null && 'kind' in reply && reply.kind === 'verbatim')
          resolve(reply.text);
        else resolve(textOf(reply));
      });
    });
  const connection = { command } as unknown as Connection;
  try {
    const cluster = parseInfo(String(await command('CLUSTER', 'INFO')));
    const members = await membersOf(connection);
    const stats = parseJson(await command('KVD.STATS'));
    const { change } = parseJson(await command('KVD.CLUSTER', 'STATUS')) as ClusterState;
    const isChanging = change !== undefined && change.state !== 'staged';
    const view = { cluster, members, hints: hintsOf(stats), datacenters: datacentersOf(stats), isChanging };
    return findProblems(view).length === 0;
  } catch (error) {
    if (error instanceof TypeError) throw error;
    return false;
  }
}

export interface OperatorDependencies {
  readonly cluster: Cluster;
  readonly clients: Clients;
  readonly network: SimulatedNetwork;
  readonly acknowledgements: Acknowledgements;
  readonly random: RandomStream;
  readonly nowMs: () => number;
}

const DISKS = 3;
const LOOK_EVERY_MS = 100;
/** All that goes to and from a node with a new disk takes so many times longer: its copies are not whole for a while. */
const SLOWNESS = 15;
const DOWN_MS = 300;
const CLIENT = 3_000_000;

export class Operator {
  readonly #deps: OperatorDependencies;
  readonly #left: Machine[];
  #isWell: boolean | undefined = false;
  #lookAtMs = 0;
  #looks = 0;
  #writes = 0;

  constructor(dependencies: OperatorDependencies) {
    this.#deps = dependencies;
    this.#left = dependencies.random.shuffled(dependencies.cluster.machines).slice(0, DISKS);
    // Status tells of a wrong clock, too: first of all it is set right.
    for (const { clockFault } of dependencies.cluster.machines)
      if (!isNearlyRight({ clockFault })) clockFault.skewMs = 0;
  }

  get state(): string {
    return `${this.#left.length} disks are still to be replaced, status ${this.#isWell === true ? 'says' : 'does not say'} that all is well`;
  }

  /** Called all the time; true once all disks are replaced, and status says well again. */
  isDone(): boolean {
    const { nowMs, cluster, clients } = this.#deps;
    if (this.#isWell === undefined || nowMs() < this.#lookAtMs) return false;
    if (this.#isWell) {
      const machine = this.#left.pop();
      if (machine !== undefined) this.#replace(machine);
      else {
        this.#deps.network.slowness.clear();
        return true;
      }
    }
    if (this.#looks++ % 10 === 0) this.#write();
    this.#isWell = undefined;
    void isWell(cluster, clients).then((answer) => {
      this.#isWell = answer;
      this.#lookAtMs = nowMs() + (answer ? 0 : LOOK_EVERY_MS);
    });
    return false;
  }

  #replace(machine: Machine): void {
    const { cluster, acknowledgements, network } = this.#deps;
    network.slowness.set(machine.host, SLOWNESS);
    cluster.crash(machine, 'drop-all', false);
    acknowledgements.diskLost(machine.index, 'well');
    cluster.replaceDisk(machine);
    cluster.startLater(machine, DOWN_MS);
  }

  /** Clients go on, and ask for two disks at least. */
  #write(): void {
    const { clients, random, nowMs } = this.#deps;
    for (let i = 0; i < 4; i++) {
      const client = CLIENT + this.#writes++;
      const words = ['KVD.WITH', 'W', '2', 'SET', `c${CLIENT}:${random.below(20)}`, `o${client}.`];
      const parameters = { words: JSON.stringify(words) };
      const place = random.fraction();
      clients.extra({ id: client, atMs: nowMs(), client, kind: 'set-all', place, moves: true, parameters });
    }
  }
}

async function isWell({ machines }: Cluster, clients: Clients): Promise<boolean> {
  for (const machine of machines) if (!machine.isUp || !(await isWellAt(machine, clients))) return false;
  return true;
}
