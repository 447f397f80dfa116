/** The operations of the serial replay in an always-writable database. Each has new keys, and a single store of its own. */
import { InvariantViolation } from '../invariant.ts';
import { examined } from '../observers/examined.ts';
import type { Command } from '../replay/commands.ts';
import { OwnKeysClient, WrongReply } from '../replay/own-keys-client.ts';
import { OwnKeysDraw } from '../replay/own-keys-draw.ts';
import { SingleStore } from '../replay/single-store.ts';
import { ClientSocket } from '../world/client-socket.ts';
import { ClientRegistry } from '../../../packages/node/src/sessions/client-registry.ts';
import type { Machine } from '../world/cluster.ts';
import { RandomStream } from '../world/random.ts';
import { BEGINNING_MS } from '../world/simulated-runtime.ts';
import { LOST, type Reply, type Step, type WorkloadKind } from './kind.ts';

const LOOK_EVERY_MS = 250;
/** The clients go on for about this long after the last outage has begun. */
const AFTER_FAULTS_MS = 3000;

/** The other checkers do not know these keys, so the connection bypasses their taps. */
function sendThrough(machine: Machine, commands: readonly Command[], wait: Step['wait']): Promise<readonly Reply[]> {
  const socket = new ClientSocket({
    process: machine.process,
    services: machine.node.services,
    clients: new ClientRegistry(),
  });
  const { received } = socket;
  return new Promise((resolve) => {
    const look = (): void => {
      if (received.length === commands.length) return;
      if (socket.isOpen) wait(LOOK_EVERY_MS, look);
      else resolve(commands.map(() => LOST));
    };
    socket.onValue = () => {
      if (received.length < commands.length) return;
      socket.destroy();
      resolve(received);
    };
    socket.send(...commands);
    wait(LOOK_EVERY_MS, look);
  });
}

async function useOwnKeys({ cluster, operation, settings, wait }: Step, chance: number): Promise<Reply> {
  const random = new RandomStream(chance, 0, 0);
  const nowMs = (): number => Math.floor(BEGINNING_MS + cluster.nowMs);
  const store = new SingleStore(cluster.up[0].node.services);
  const isAway = ({ isUp, process }: Machine): boolean => !isUp || process.isPaused;
  let hasSeenOutage = false;
  const client = new OwnKeysClient({
    draw: new OwnKeysDraw(random, `o${operation.id}`, nowMs, (command) => !command.startsWith('KVD.')),
    send: async (commands) => {
      hasSeenOutage ||= cluster.machines.some(isAway);
      // A client that waits for a paused node writes nothing that this node could miss.
      const machine = random.pick(random.chance(0.01) ? cluster.up : cluster.up.filter((each) => !isAway(each)));
      return { node: machine.id, replies: await sendThrough(machine, commands, wait) };
    },
    runOnSingleStore: async (command) => {
      store.advanceTo(nowMs());
      return store.run([command])[0];
    },
    wait: (delayMs) => new Promise((resolve) => wait(delayMs, resolve)),
    compared: () => {
      examined('I55 replies');
      if (hasSeenOutage && !cluster.machines.some(isAway)) examined('I55 replies after an outage');
    },
  });
  await client.run(random.pick([30, 100, 200]), () => cluster.nowMs > settings.chaosEndMs + AFTER_FAULTS_MS);
  return client.error === undefined ? null : { kind: 'error', text: client.error };
}

export const OWN_KEYS_KINDS: readonly WorkloadKind[] = [
  {
    name: 'own-keys',
    weight: 1,
    draw: ({ random }) => ({ chance: random.uint32() }),
    run: (step, { chance }) =>
      void useOwnKeys(step, Number(chance)).then(step.end, (error) => {
        step.tap.violation ??=
          error instanceof WrongReply ? new InvariantViolation('I55 own keys', error.message) : error;
      }),
  },
];
