// Reads and changes the members of the cluster through kvctl, which takes the password and TLS from its variables.
import { execFile } from 'node:child_process';
import { addressOf, founders, podName } from './pod.mjs';

/**
 * @typedef {object} View What one member knows.
 * @property {string} address The member that answered.
 * @property {{ id: string, weight: number, zone?: string, isLost?: boolean }[]} members
 * @property {{ id: string }[]} applicants
 * @property {{ state: string, members: { id: string, weight: number, zone?: string }[] }} [change]
 * @property {boolean} isCurrent False if that member lacks data. With a new volume, it may know only the founders.
 * @property {string[]} unsettled The members that are unreachable, lack data or warm up.
 */

/**
 * Rejects with an error that has kvctl's `stdout`.
 * @param {string} address @param {...string} args @returns {Promise<string>}
 */
export function kvctl(address, ...args) {
  const [host, port] = address.split(':');
  return new Promise((resolve, reject) => {
    execFile('kvctl', ['-h', host, '-p', port, ...args], (error, stdout, stderr) => {
      if (error === null) return resolve(stdout);
      const text = stderr.startsWith('{"error"') ? JSON.parse(stderr).error.message : `${stdout}${stderr}`;
      const message = text.trim().replace(/\s*\n\s*/g, '; ') || error.message;
      reject(Object.assign(new Error(message), { stdout }));
    });
  });
}

/** Asks the other founders, and then this pod, until one has a current view. @returns {Promise<View>} */
export async function viewCluster() {
  let failure;
  let fallback;
  for (const pod of [...founders.filter((name) => name !== podName), podName]) {
    try {
      const view = await viewFrom(addressOf(pod));
      if (view.isCurrent) return view;
      fallback ??= view;
    } catch (error) {
      failure ??= error;
    }
  }
  if (fallback !== undefined) return fallback;
  throw new Error(`no member answers: ${failure.message}`);
}

/** @param {string} address @returns {Promise<View>} */
async function viewFrom(address) {
  const state = JSON.parse(await kvctl(address, '--json', '--timeout', '5s', 'cluster', 'status'));
  const members = JSON.parse(await kvctl(address, '--json', 'members'));
  // A full disk does not count, because adding nodes is a remedy for it.
  const isUnsettled = ({ isLost, reachable, health }) =>
    !isLost && (reachable === false || ['UNKNOWN', 'FILLING', 'COMPARING'].includes(health));
  const unsettled = members.filter(isUnsettled);
  return {
    ...state,
    address,
    isCurrent: !unsettled.some(({ self }) => self),
    unsettled: [...unsettled, ...members.filter(({ health }) => health === 'WARMING')].map(({ id }) => id),
  };
}

/** @param {View} view @param {import('./plan.mjs').Change} change @returns {Promise<void>} */
export async function commit({ address }, { action, ids }) {
  try {
    await kvctl(address, 'cluster', action, ...ids);
    await kvctl(address, 'cluster', 'commit');
  } catch (error) {
    // A change that stays staged would block the next one. One that began despite the error must go on.
    const { change } = await viewFrom(address);
    if (change?.state === 'staged') await kvctl(address, 'cluster', 'abort');
    throw error;
  }
}
