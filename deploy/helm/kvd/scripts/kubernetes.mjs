// The requests that a pod makes to the Kubernetes API, as its service account.
import { readFileSync } from 'node:fs';
import { request } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setName } from './pod.mjs';

const { KUBERNETES_SERVICE_HOST, KUBERNETES_SERVICE_PORT, POD_NAMESPACE, SERVICE_ACCOUNT_DIRECTORY } = process.env;
const TIMEOUT_MS = 5000;

/**
 * Rejects with an error that has the HTTP `status`, if there was one.
 * @param {string} method @param {string} path @param {object} [patch] @returns {Promise<any>}
 */
async function call(method, path, patch) {
  // The kubelet renews the token, so read it each time.
  const read = (name) => readFileSync(join(SERVICE_ACCOUNT_DIRECTORY, name), 'utf8');
  const headers = { authorization: `Bearer ${read('token').trim()}`, 'content-type': 'application/merge-patch+json' };
  const server = { host: KUBERNETES_SERVICE_HOST, port: KUBERNETES_SERVICE_PORT, ca: read('ca.crt'), agent: false };
  const response = await new Promise((resolve, reject) => {
    request({ ...server, method, path, headers, signal: AbortSignal.timeout(TIMEOUT_MS) }, resolve)
      .on('error', reject)
      .end(patch && JSON.stringify(patch));
  });
  const [status, body] = [response.statusCode, await text(response)];
  if (status !== 200) throw Object.assign(new Error(`${method} ${path}: HTTP ${status}`), { status });
  return JSON.parse(body);
}

/** The number of pods that the StatefulSet should have; 0 while it is being deleted. @returns {Promise<number>} */
export async function wantedPods() {
  const { metadata, spec } = await call('GET', `/apis/apps/v1/namespaces/${POD_NAMESPACE}/statefulsets/${setName}`);
  return metadata.deletionTimestamp === undefined ? spec.replicas : 0;
}

/** The StatefulSet's pods that are being deleted, in the order of their deletion. @returns {Promise<string[]>} */
export async function terminatingPods() {
  const { items } = await call(
    'GET',
    `/api/v1/namespaces/${POD_NAMESPACE}/pods?labelSelector=app.kubernetes.io/name%3Dkvd`,
  );
  const deletedMs = (pod) => Date.parse(pod.deletionTimestamp) - 1000 * pod.deletionGracePeriodSeconds;
  return items
    .map(({ metadata }) => metadata)
    .filter((pod) => pod.generateName === `${setName}-` && pod.deletionTimestamp !== undefined)
    .sort((a, b) => deletedMs(a) - deletedMs(b) || a.name.localeCompare(b.name))
    .map(({ name }) => name);
}

/** From now on, every pod starts with `--cluster-state existing`. @returns {Promise<void>} */
export async function recordFormed() {
  const path = `/api/v1/namespaces/${POD_NAMESPACE}/configmaps/${setName}-state`;
  await call('PATCH', path, { data: { 'cluster-state': 'existing' } });
}
