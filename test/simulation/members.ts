/** An operator who ends what others have left undone with the members of the cluster, once the faults are over. */
import type { Ring } from '@kvd/ring';
import type { Clients } from './clients.ts';
import type { Cluster, Machine } from './world/cluster.ts';
import { isOk } from './workloads/kind.ts';

const LOOK_EVERY_MS = 1000;
const PATIENCE_LOOKS = 15;

/** Of the nodes that are up. */
export function latestRing({ up }: Cluster): Ring | undefined {
  const rings = up.map(({ node }) => node?.services.ring());
  return rings.reduce((one, other) => ((other?.epoch ?? 0) > (one?.epoch ?? 0) ? other : one), undefined);
}

export class MembersEnding {
  readonly #cluster: Cluster;
  readonly #clients: Clients;
  readonly #nowMs: () => number;
  #lookAtMs = 0;
  #looks = 0;
  #isAsked = false;

  constructor(cluster: Cluster, clients: Clients, nowMs: () => number) {
    this.#cluster = cluster;
    this.#clients = clients;
    this.#nowMs = nowMs;
  }

  get state(): string {
    return this.#cluster.machines
      .map(({ id, state, node }) => {
        const services = state === 'up' ? node?.services : undefined;
        const { epoch, change } = services?.ring() ?? {};
        return `${id} ${state} epoch ${epoch} ${change?.state ?? 'still'} waits for ${services?.ringWaitsFor().join(' ')}`;
      })
      .join('; ');
  }

  /** Called all the time; true once all machines are members, and no change is under way. */
  isDone(): boolean {
    if (this.#isAsked || this.#nowMs() < this.#lookAtMs) return false;
    this.#lookAtMs = this.#nowMs() + LOOK_EVERY_MS;
    const { machines, up } = this.#cluster;
    const latest = latestRing(this.#cluster);
    const [first] = up;
    if (latest === undefined || first === undefined) return false;
    if (latest.change !== undefined) {
      const { state } = latest.change;
      const gone = this.#gaveUp(latest);
      if (state !== 'moving') this.#ask(first, state === 'paused' ? 'RESUME' : 'ABORT');
      else if (gone !== undefined && latest.change.members.some(({ id }) => id === gone)) this.#ask(first, 'ABORT');
      else if (gone !== undefined && latest.member(gone)?.isLost !== true) this.#ask(first, 'LOST', gone);
      this.#startAgain();
      return false;
    }
    // Whoever still asks to join is not needed.
    for (const machine of machines)
      if (!machine.hasJoined && latest.member(machine.id) === undefined) this.#cluster.retire(machine);
    this.#startAgain();
    const members = new Set(latest.members.map(({ id }) => id));
    return (
      latest.home?.former === undefined &&
      this.#cluster.machines.every(({ id, isUp }) => isUp && members.has(id)) &&
      up.every(({ node }) => node?.services.ring().epoch === latest.epoch)
    );
  }

  /** What an operator wanted came late: the newcomer was retired meanwhile. */
  #gaveUp({ members, change }: Ring): string | undefined {
    const there = new Set([...this.#cluster.machines, ...(change?.before ?? [])].map(({ id }) => id));
    return [...members, ...(change?.members ?? [])].find(({ id }) => !there.has(id))?.id;
  }

  #ask(machine: Machine, ...words: readonly string[]): void {
    this.#isAsked = true;
    this.#clients.command(machine, ['KVD.CLUSTER', ...words], (reply) => {
      this.#isAsked = false;
      if (isOk(reply)) this.#lookAtMs = 0;
    });
  }

  /** A node that asks one that has left waits for ever: it is started again, and asks another. */
  #startAgain(): void {
    if (++this.#looks % PATIENCE_LOOKS !== 0) return;
    for (const machine of this.#cluster.machines) {
      if (machine.hasJoined || machine.state !== 'starting') continue;
      this.#cluster.crash(machine, 'keep-all', false);
      this.#cluster.start(machine);
    }
  }
}
