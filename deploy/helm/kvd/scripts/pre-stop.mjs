// The preStop hook. Kubernetes runs it for a restart, an eviction and a scale-down alike, and only the replica count
// tells them apart. When in doubt the pod does not drain: it stays a member, and its data stays on its volume.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { commit, kvctl, viewCluster } from './cluster.mjs';
import { wantedPods } from './kubernetes.mjs';
import { nextChange, podOf } from './plan.mjs';
import { addressOf, cores, founders, log, logToContainer, ordinal, podName, setName } from './pod.mjs';

const POLL_MS = 2000;
const API_PATIENCE_MS = 60_000;
/** The replies after the release was uninstalled. */
const GONE = [401, 403, 404];
const EXIT_UNSAFE = 1;

/** Undefined if the API does not answer. @returns {Promise<number | undefined>} */
async function replicaCount() {
  for (const untilMs = Date.now() + API_PATIENCE_MS; Date.now() < untilMs; await sleep(POLL_MS)) {
    try {
      return await wantedPods();
    } catch (error) {
      log(`cannot read the replica count: ${error.message}`);
      if (GONE.includes(error.status)) return 0;
    }
  }
  return undefined;
}

/** @param {number} pods @returns {Promise<boolean>} Whether this pod has left the cluster. */
async function drainStep(pods) {
  const hasData = existsSync(join(process.env.KVD_DATA, 'engine'));
  const view = await viewCluster().catch((error) => (hasData ? Promise.reject(error) : undefined));
  if (view === undefined) return true;
  const members = [...view.members, ...(view.change?.members ?? [])];
  if (!members.some(({ id }) => podOf(id) === podName)) return view.isCurrent || !hasData;
  const next = nextChange(view, { setName, cores, pods });
  if (typeof next === 'string') log(`draining: ${next}`);
  else if (next.action === 'leave' && next.actor === podName) {
    log(`draining ${next.ids.join(', ')}`);
    await commit(view, next);
  }
  return false;
}

/** @returns {Promise<boolean>} */
async function isSafeToStop() {
  try {
    await kvctl(addressOf(podName), 'cluster', 'safe-to-stop', podName);
    return true;
  } catch (error) {
    log(`safe-to-stop: ${error.message}`);
    // Nobody depends on a node that does not answer.
    return error.exitCode !== EXIT_UNSAFE;
  }
}

/** @returns {Promise<string>} Why the pod may stop now. */
async function prepareToStop() {
  const restartByMs = Date.now() + 1000 * Number(process.env.SAFE_TO_STOP_TIMEOUT_SECONDS);
  // The count is read in every round: a scale-down may be taken back, or may follow a restart that is still waiting.
  for (let pods = await replicaCount(); ; pods = (await replicaCount()) ?? pods) {
    if (pods === undefined || ordinal < pods) {
      if (await isSafeToStop()) return 'stopping for a restart';
      if (Date.now() > restartByMs) return 'stopping for a restart, because safeToStopTimeoutSeconds has passed';
    } else if (pods < founders.length) return `stopping without a drain: ${pods} pods cannot hold all replicas`;
    else if (await drainStep(pods).catch((error) => log(error.message))) return `${podName} has left the cluster`;
    await sleep(POLL_MS);
  }
}

logToContainer();
log(await prepareToStop());
