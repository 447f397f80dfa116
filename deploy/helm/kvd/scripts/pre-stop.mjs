// The preStop hook. Kubernetes runs it for a restart, an eviction and a scale-down alike, and only the replica count
// tells them apart. When in doubt the pod does not drain: it stays a member, and its data stays on its volume.
import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { commit, kvctl, viewCluster } from './cluster.mjs';
import { terminatingPods, wantedPods } from './kubernetes.mjs';
import { nextChange, podOf } from './plan.mjs';
import { addressOf, cores, founders, log, logToContainer, nodePid, ordinal, podName, setName } from './pod.mjs';

const POLL_MS = 2000;
const API_PATIENCE_MS = 60_000;
/** The replies after the release was uninstalled. */
const GONE = [401, 403, 404];
const RESTART_TIMEOUT_MS = 1000 * Number(process.env.SAFE_TO_STOP_TIMEOUT_SECONDS);
const DRAIN_TIMEOUT_MS = 1000 * Number(process.env.DRAIN_TIMEOUT_SECONDS);
const SHUTDOWN_SECONDS = 60;
/** An operator creates this file to end the wait. */
const STOP_FILE = join(tmpdir(), 'stop-now');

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
function isReady() {
  const url = new URL(`http://${addressOf(podName)}/readyz`);
  url.port = `${Number(url.port) + 20_000}`;
  return fetch(url, { method: 'HEAD', signal: AbortSignal.timeout(10_000) }).then(
    ({ ok }) => ok,
    () => false,
  );
}

/** Why this pod must not restart yet. `faults` are the reasons that never time out. @returns {Promise<{ reasons: string[], faults?: string[] }>} */
async function objections() {
  // This comes first: once an earlier pod has left the list, safe-to-stop sees that it is down.
  const [first = podName] = await terminatingPods().catch(() => []);
  try {
    await kvctl(addressOf(podName), '--json', 'cluster', 'safe-to-stop', podName);
    // If this node is not ready, the earlier pod may be waiting for its restart.
    return { reasons: first !== podName && (await isReady()) ? [`${first} stops first`] : [] };
  } catch (error) {
    if (error.stdout?.startsWith('{"safe"')) return JSON.parse(error.stdout);
    // Nobody depends on a node that does not serve. One that serves may only be slow, or have a bad certificate.
    const reasons = (await isReady()) ? [error.message] : [];
    return { reasons, faults: reasons };
  }
}

/** @returns {Promise<string>} Why the pod may stop now. */
async function prepareToStop() {
  let [restartByMs, drainByMs] = [Date.now() + RESTART_TIMEOUT_MS, undefined];
  // Times of deletion are whole seconds. After this pause, no other pod can still get ahead of this one.
  await sleep(1000);
  // The count is read in every round: a scale-down may be taken back, or may follow a restart that is still waiting.
  for (let pods = await replicaCount(); !existsSync(STOP_FILE); pods = (await replicaCount()) ?? pods) {
    if (pods === undefined || ordinal < pods) {
      const { reasons, faults = [] } = RESTART_TIMEOUT_MS === 0 ? { reasons: [] } : await objections();
      if (reasons.length === 0) return 'stopping for a restart';
      log(`safe-to-stop: ${reasons.join('; ')}; to stop anyway: kubectl exec ${podName} -- touch ${STOP_FILE}`);
      if (faults.length > 0) restartByMs = Date.now() + RESTART_TIMEOUT_MS;
      if (Date.now() > restartByMs) return 'stopping for a restart, because safeToStopTimeoutSeconds has passed';
    } else {
      if (pods < founders.length) return `stopping without a drain: ${pods} pods cannot hold all replicas`;
      if (await drainStep(pods).catch((error) => log(error.message))) return `${podName} has left the cluster`;
      drainByMs ??= Date.now() + DRAIN_TIMEOUT_MS;
      if (Date.now() > drainByMs) return 'stopping as a member, because drainTimeoutSeconds has passed';
    }
    await sleep(POLL_MS);
  }
  return `stopping, because ${STOP_FILE} exists`;
}

logToContainer();
log(await prepareToStop());
// The kubelet would kill a hung node only after the grace period. This process ends with the container.
const pid = nodePid();
if (pid !== undefined) spawn('sh', ['-c', `sleep ${SHUTDOWN_SECONDS}; kill -KILL ${pid}`], { stdio: 'ignore' }).unref();
