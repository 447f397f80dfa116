// This pod and its place in the StatefulSet, from the variables that the chart sets.
import { openSync, readFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';

const { KVD_ID, KVD_DATA, KVD_PORT, KVD_CORES, KVD_REPLICAS, PEER_DOMAIN } = process.env;

export const podName = KVD_ID;
export const setName = podName.replace(/-\d+$/, '');
export const ordinal = Number(podName.slice(setName.length + 1));
export const cores = Number(KVD_CORES);
/** The first pods found the cluster. There are as many as a key has replicas, so none of them ever drains. */
export const founders = Array.from({ length: Number(KVD_REPLICAS) }, (_, i) => `${setName}-${i}`);

/** @param {string} pod @returns {string} */
export function addressOf(pod) {
  return `${pod}.${PEER_DOMAIN}:${KVD_PORT}`;
}

let lastLine = '';
let logDescriptor = 2;

/** Undefined if the node does not run. @returns {number | undefined} */
export function nodePid() {
  try {
    const pid = Number(readFileSync(join(KVD_DATA, 'kvd.pid'), 'utf8'));
    // After a crash, the file may name another process.
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8').startsWith('kvd start') ? pid : undefined;
  } catch {
    return undefined;
  }
}

/** Kubernetes discards the output of a hook, so a hook logs to the node's standard error. @returns {void} */
export function logToContainer() {
  try {
    logDescriptor = openSync(`/proc/${nodePid()}/fd/2`, 'a');
  } catch {
    // The node does not run, or the container runtime does not allow this.
  }
}

/** Skips a repeated line, because the callers poll. @param {string} text @returns {void} */
export function log(text) {
  if (text === lastLine) return;
  lastLine = text;
  const time = new Date().toISOString();
  const isJson = process.env.KVD_LOG_FORMAT === 'json';
  const line = isJson ? JSON.stringify({ level: 'info', time, event: 'chart', text }) : `${time} chart: ${text}`;
  try {
    writeSync(logDescriptor, `${line}\n`);
  } catch {
    // A full or closed pipe must not end a drain.
  }
}
