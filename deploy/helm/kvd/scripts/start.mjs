// The container's command. It decides whether this pod founds the cluster or joins it, and then becomes `kvd start`.
import { spawn } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { viewCluster } from './cluster.mjs';
import { addressOf, cores, founders, podName } from './pod.mjs';

/** @returns {Promise<string[]>} */
async function membershipFlags() {
  const view = await viewCluster().catch(() => undefined);
  // A founder that an operator has removed from the cluster can only join again.
  const wasRemoved = view?.isCurrent && !view.members.some(({ id }) => id === podName);
  if (founders.includes(podName) && !wasRemoved) {
    const members = founders.map((pod) => `${pod}=${addressOf(pod)}${cores > 1 ? `x${cores}` : ''}`);
    return ['--initial-members', members.join(',')];
  }
  // kvd ignores --join if it is a member and has its data, and rebuilds if it is a member with an empty volume. If the
  // volume is from before a drain, kvd moves the old directory aside and applies again.
  return ['--join', view?.address ?? addressOf(founders[0]), '--advertise', addressOf(podName)];
}

const flags = await membershipFlags();
spawn(process.execPath, [fileURLToPath(new URL('settle.mjs', import.meta.url))], { stdio: 'inherit' });
process.execve('/usr/bin/env', ['env', 'kvd', 'start', ...flags], process.env);
