/**
 * Grows a `kvd dev` cluster that is started with more nodes than it has: the new nodes join while it serves. Its data
 * directory records the current nodes and the initial number, so the initial nodes get the same member list at each
 * start.
 */
import { existsSync, readdirSync, readFileSync, renameSync, rmdirSync, unlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { CliError } from '../errors.ts';
import type { ClusterState } from '../kvctl/commands/cluster/cluster-state.ts';
import { type Connection, type ConnectionTarget, connect } from '../kvctl/connection.ts';
import type { NodeSettings } from '../settings/settings.ts';
import type { Terminal } from '../terminal.ts';

const FILE = 'cluster.json';
/** Marks a directory that `putAside` has moved, and may therefore empty. */
const LEFT_MARKER = 'kvd-left';
/** The folders of a node and of its cores. Replicas that it has set aside for the operator have other names. */
const NODE_FOLDER =
  /^(?:core-\d+\/)?(?:(?:engine|flushed(?:\/\d+)?|checkpoints(?:\/[^/]+)?|consistent(?:\/\d+(?:\/[ab])?)?)\/(?:trash\/)?)?$/;
const NODE_FILE = /^(?:FORMAT|ORIGIN|GROUP|CURRENT|LOCK|kvd\.pid|(?:MANIFEST|INGESTED)-\d+|\d{6,}\.(?:sst|log|blob))$/;
const LOOK_EVERY_MS = 500;

export interface KnownNodes {
  /** The cluster was created with nodes 1 to this number. */
  readonly madeWith: number;
  /** The numbers of the current members, ascending. */
  readonly members: readonly number[];
}

/** The nodes of the cluster in this directory; undefined if there is no cluster yet. Throws CliError if the file is not kvd's. */
export function knownNodes(data: string): KnownNodes | undefined {
  const path = join(data, FILE);
  const text = existsSync(path) ? readFileSync(path, 'utf8') : '';
  if (/^\{"madeWith":\d+,"members":\[[\d,]*\]\}$/.test(text.replaceAll(/\s/g, '')))
    return JSON.parse(text) as KnownNodes;
  if (text.replaceAll('\0', '') !== '')
    throw new CliError('CLI_BAD_CONFIG', `${path} was not written by kvd, which needs that name; give another --data`);
  // Early versions wrote no file, and a crash may leave it empty. All existing nodes then count as initial members.
  const members: number[] = [];
  while (existsSync(join(data, `node-${members.length + 1}`))) members.push(members.length + 1);
  return members.length === 0 ? undefined : { madeWith: members.length, members };
}

export function noteNodes(data: string, nodes: KnownNodes): void {
  writeFileSync(join(data, FILE), `${JSON.stringify(nodes)}\n`);
}

export function forgetNode(data: string, number: number): void {
  const known = knownNodes(data);
  if (known === undefined) return;
  noteNodes(data, { ...known, members: known.members.filter((each) => each !== number) });
  putAside(join(data, `node-${number}`));
}

/**
 * Moves aside the directory of a node that has left. The others have its data, and a node of this name can join only
 * with an empty directory. The node's files in directories that were moved aside earlier are removed; otherwise a cluster
 * that scales itself would fill the disk.
 */
export function putAside(directory: string): void {
  if (!existsSync(directory)) return;
  for (let number = 1, isPresent = true; isPresent; number++) {
    const earlier = asideName(directory, number);
    isPresent = existsSync(earlier);
    if (!existsSync(join(earlier, LEFT_MARKER))) continue;
    unlinkSync(join(earlier, LEFT_MARKER));
    removeNodeFiles(earlier);
  }
  writeFileSync(join(moveAside(directory), LEFT_MARKER), '');
}

function removeNodeFiles(directory: string, folder = ''): void {
  if (!NODE_FOLDER.test(folder)) return;
  for (const entry of readdirSync(join(directory, folder), { withFileTypes: true })) {
    if (entry.isDirectory()) removeNodeFiles(directory, `${folder}${entry.name}/`);
    else if (NODE_FILE.test(entry.name)) unlinkSync(join(directory, folder, entry.name));
  }
  if (readdirSync(join(directory, folder)).length === 0) rmdirSync(join(directory, folder));
}

function asideName(directory: string, number: number): string {
  return number === 1 ? `${directory}.left` : `${directory}.left-${number}`;
}

/** Returns the new path. It never replaces a directory, which may be the user's last copy of some data. */
function moveAside(directory: string): string {
  let number = 1;
  while (existsSync(asideName(directory, number))) number++;
  renameSync(directory, asideName(directory, number));
  return asideName(directory, number);
}

/** `data`: for a node with several cores, this directory contains those of the other cores. */
export function hasLeftLine({ id, data }: Pick<NodeSettings, 'id' | 'data'>): string {
  return `${id} has left the cluster; nothing in ${data} is needed any more`;
}

/**
 * Moves the directory aside, so that the same command makes the node join again. A node started with a member list only
 * gets advice: it would find again that it has left, and each start would move an empty directory aside.
 */
export function putAsideOrTell(
  { id, data, join: joins }: NodeSettings,
  terminal: Terminal,
  next: 'ends' | 'asks' = 'ends',
): boolean {
  if (joins === undefined) {
    terminal.err(`${id} can join again: start it with --join HOST:PORT in place of --initial-members`);
    return false;
  }
  try {
    const aside = moveAside(resolve(data));
    const again =
      next === 'asks'
        ? `${id} had left the cluster, and asks to join again`
        : `run the same command to let ${id} join again`;
    terminal.err(`${data} is ${aside} now: ${again}`);
    return true;
  } catch (error) {
    terminal.err(`${data} stays where it is (${(error as Error).message}): empty it before ${id} joins again`);
    return false;
  }
}

/** Admits these nodes once all of them have applied or are members. Ends early when `isStopping`. */
export async function takeIn(
  ids: readonly string[],
  at: ConnectionTarget,
  isStopping: () => boolean,
  report: (line: string) => void,
): Promise<void> {
  let told = '';
  while (!isStopping()) {
    let connection: Connection | undefined;
    try {
      connection = await connect(at);
      const state = JSON.parse(String(await connection.command('KVD.CLUSTER', 'STATUS'))) as ClusterState;
      const members = new Set(state.members.map(({ id }) => id));
      const missing = ids.filter((id) => !members.has(id));
      if (missing.length === 0) return;
      if (missing.every((id) => state.applicants.some((applicant) => applicant.id === id))) {
        for (const id of missing) await connection.command('KVD.CLUSTER', 'JOIN', id);
        await connection.command('KVD.CLUSTER', 'COMMIT');
        return report(`${missing.join(' and ')} join the cluster; kvctl cluster watch shows the progress`);
      }
    } catch (error) {
      // The initial nodes are not ready yet, or somebody else is changing the members. Try again.
      const { message } = error as Error;
      const isRefusal = connection !== undefined && !/no answer within/.test(message);
      if (!isStopping() && isRefusal && message !== told) report(`${ids.join(', ')}: ${message}`);
      if (isRefusal) told = message;
    } finally {
      connection?.close();
    }
    await sleep(LOOK_EVERY_MS);
  }
}
