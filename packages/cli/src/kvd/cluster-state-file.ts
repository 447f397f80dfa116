/**
 * `--cluster-state-file`: remembers, outside the data directory, that the cluster has formed. A node that later loses its
 * disk then starts with `--cluster-state existing`, and nobody has to change its settings in between.
 */
import { closeSync, fsyncSync, openSync, statSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import type { RunningNode } from '@kvd/node';
import { CliError } from '../errors.ts';
import { localPath } from '../input-files.ts';
import type { Terminal } from '../terminal.ts';

const POLL_MS = 500;
const CONTENT = `The cluster of this kvd node has formed. While this file exists, the node does not found a new cluster
on an empty data directory. Delete the file on every node to found a new one.
`;

/**
 * Returns 'existing' if the cluster state file exists, and undefined if it does not or no path is given. Throws
 * CliError if the file cannot be looked up, because assuming `new` could create a second cluster.
 */
export function recordedClusterState(path: string | undefined): 'existing' | undefined {
  if (path === undefined) return undefined;
  const file = localPath(path);
  try {
    statSync(dirname(file));
    return statSync(file, { throwIfNoEntry: false }) === undefined ? undefined : 'existing';
  } catch (cause) {
    const text = `cluster-state-file ${path} must be in a directory that exists and that this user can read`;
    throw new CliError('CLI_BAD_CONFIG', `${text}: ${(cause as Error).message}`, { cause });
  }
}

/** Creates the file once the node has all its data, and retries if that fails. Returns a function that cancels this. */
export function recordWhenFormed(
  path: string | undefined,
  node: Pick<RunningNode, 'hasAllData'>,
  terminal: Pick<Terminal, 'err'>,
): () => void {
  if (path === undefined) return () => {};
  let hasWarned = false;
  const timer = setInterval(() => {
    if (!node.hasAllData) return;
    try {
      if (recordedClusterState(path) === undefined) createDurably(path);
      clearInterval(timer);
    } catch (error) {
      if (!hasWarned) terminal.err(`kvd: warning: cannot create cluster-state-file: ${(error as Error).message}`);
      hasWarned = true;
    }
  }, POLL_MS);
  return () => clearInterval(timer);
}

function createDurably(path: string): void {
  writeFileSync(path, CONTENT, { flush: true });
  const directory = openSync(dirname(path), 'r');
  try {
    fsyncSync(directory);
  } finally {
    closeSync(directory);
  }
}
