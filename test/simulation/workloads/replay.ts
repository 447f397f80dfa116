/** The operations of the serial replay, as a seed draws them. */
import { type LinkSetup, withLink } from '../consistent/simulated-link.ts';
import { CommandDraw, FAMILIES, type Family } from '../replay/commands.ts';
import { ReplayClient } from '../replay/replay-client.ts';
import type { SerialReplay } from '../replay/serial-replay.ts';
import type { Cluster } from '../world/cluster.ts';
import { RandomStream } from '../world/random.ts';
import { BEGINNING_MS } from '../world/simulated-runtime.ts';
import { LOST, type WorkloadKind } from './kind.ts';

const REQUESTS_PER_OPERATION = 6;
/** All clients use one family of commands for this long, so that they meet at its keys. */
const FAMILY_MS = 400;

interface ReplayLink extends LinkSetup {
  readonly replay: SerialReplay;
  readonly cluster: Cluster;
  readonly chance: number;
}

export function withReplayClient<T>(setup: ReplayLink, use: (client: ReplayClient) => Promise<T>): Promise<T> {
  const { replay, cluster, socket, chance } = setup;
  const families = Object.keys(FAMILIES) as Family[];
  const family = families[Math.floor(cluster.nowMs / FAMILY_MS) % families.length];
  const draw = new CommandDraw(new RandomStream(chance, 0, 0), family, () => Math.floor(BEGINNING_MS + cluster.nowMs));
  draw.hasLargeKeys = cluster.settings.keepsChanges === true;
  const [moments, hasFaults] = [replay.moments.follow(socket.session), cluster.settings.faults.length > 0];
  return withLink(setup, (link) => use(new ReplayClient({ replay, link, moments, draw, hasFaults })));
}

export const REPLAY_KINDS: readonly WorkloadKind[] = [
  {
    name: 'replay',
    weight: 1,
    draw: ({ random }) => ({ chance: random.uint32() }),
    run: ({ open, operation, history, cluster, wait, end, tap }, { chance }) => {
      const opened = open(operation.place);
      if (opened === undefined) return end(LOST);
      withReplayClient({ ...opened, later: wait, replay: history.replay, cluster, chance }, async (client) => {
        for (let i = 0; i < REQUESTS_PER_OPERATION; i++) await client.runOne();
        return null;
      }).then(end, (error) => (tap.violation ??= error));
    },
  },
];
