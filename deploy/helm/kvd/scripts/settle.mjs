// Runs beside a starting node, and exits once the node is a member of a settled cluster. Until then it admits the pods
// that ask to join.
import { existsSync, readdirSync, rmSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { commit, viewCluster } from './cluster.mjs';
import { recordFormed, wantedPods } from './kubernetes.mjs';
import { nextChange } from './plan.mjs';
import { cores, log, podName, setName } from './pod.mjs';

const POLL_MS = 2000;
/** A rebuild may take hours, and each poll starts two processes beside the node. */
const POLL_MS_MAX = 15_000;

let isRecorded = process.env.KVD_CLUSTER_STATE === 'existing';

/** A drained node renames its directory. The others have its data, and a rejoining node needs the space. */
function removeDrainedData() {
  const data = process.env.KVD_DATA;
  const setAside = new RegExp(`^${RegExp.escape(basename(data))}\\.left(?:-\\d+)?$`);
  for (const name of readdirSync(dirname(data))) {
    if (!setAside.test(name) || !existsSync(join(dirname(data), name, 'engine/CURRENT'))) continue;
    log(`removing ${name}, which is from before this pod left the cluster`);
    rmSync(join(dirname(data), name), { recursive: true });
  }
}

/** @returns {Promise<boolean>} Whether nothing is left to do. */
async function step() {
  const view = await viewCluster();
  if (view.unsettled.length === 0) {
    if (!isRecorded) await recordFormed();
    isRecorded = true;
    removeDrainedData();
  }
  if (view.members.some(({ id }) => id === podName)) return view.unsettled.length === 0;
  const next = nextChange(view, { setName, cores, pods: await wantedPods() });
  if (typeof next === 'string') log(`not a member yet: ${next}`);
  else if (next.action === 'join' && next.actor === podName) {
    log(`admitting ${next.ids.join(', ')}`);
    await commit(view, next);
  }
  return false;
}

for (let delayMs = POLL_MS; ; delayMs = Math.min(POLL_MS_MAX, delayMs * 1.1)) {
  await sleep(delayMs);
  if (await step().catch((error) => log(error.message))) break;
}
log(`${podName} is a member, and all members are in sync`);
