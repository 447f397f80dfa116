/** The settings of each node, and what its errors mean to a program that has called `open`. */
import { isDiskFull, NODE_SETTINGS, type NodeConfig, NodeError, resolveConfig } from '@kvd/node/internal/embedding';
import { EmbeddedError } from '../errors.ts';
import { DATABASES, HOST, type Opened, type Plan } from '../messages.ts';
import { peerPortsFor } from './networks.ts';
import { idOf } from './storage.ts';

/** The settings that a program may choose. The others belong to the options, or need ports and files that do not exist here. */
const SETTINGS = [
  ...['clientMode', 'flush', 'keepFlushedMs', 'logLevel', 'maxMemoryBytes', 'maxValueBytes', 'notifyKeyspaceEvents'],
  ...['scriptMemoryBytes', 'scriptStepsMax', 'shards', 'transactions', 'keysMax', 'idleSeconds', 'trackedKeysMax'],
  ...['latencyThresholdMs', 'slowLogLengthMax', 'slowLogSlowerThanUs'],
].sort();
/** Rounds of gossip cost little within a thread, and the nodes notice changes sooner. */
const GOSSIP_MS = 100;
/** Only a name in the first ring, until the node has advertised its port. */
const FIRST_LISTED_PORT = 7379;

/** Throws EMBEDDED_BAD_OPTION. */
export function configOf(plan: Plan, { ports, password }: Opened, node: number, path: string): Required<NodeConfig> {
  const unknown = Object.keys(plan.settings).find((name) => !SETTINGS.includes(name));
  if (unknown !== undefined)
    throw new EmbeddedError('EMBEDDED_BAD_OPTION', `settings cannot have '${unknown}'; use ${SETTINGS.join(', ')}`);
  const peerPorts = peerPortsFor(ports);
  const addresses = ports.map((port, i) => `${HOST}:${port}@${peerPorts[i]}`);
  // The first member list gives the cluster its id. A node that was killed before it had data must get the same id later.
  const hasFixedList = plan.directory !== undefined && ports.length > 1;
  const initial = hasFixedList
    ? peerPorts.map((peerPort, i) => `${HOST}:${FIRST_LISTED_PORT + i}@${peerPort}`)
    : addresses;
  const databases = Array.from({ length: DATABASES }, (_, database) => database);
  try {
    return resolveConfig({
      ...{ id: idOf(node), dataDirectory: path, requirepass: password, clientMode: 'standalone' },
      ...{ host: HOST, port: ports[node] as number, peerPort: peerPorts[node] as number, adminPort: 0 },
      initialMembers: initial.map((address, i) => `${idOf(i)}=${address}`).join(),
      // A directory may have been served at another port before.
      advertise: addresses[node] as string,
      consistentDatabases: databases.filter((each) => !plan.alwaysWritable?.includes(each)).join(),
      ...(ports.length > 1 && { gossipIntervalMs: GOSSIP_MS }),
      ...plan.settings,
    });
  } catch (error) {
    if (!(error instanceof NodeError)) throw error;
    throw new EmbeddedError('EMBEDDED_BAD_OPTION', error.message.replace(/^--([\w-]+)/, optionOfFlag));
  }
}

function optionOfFlag(_: string, flag: string): string {
  if (flag === 'requirepass') return 'password';
  const camelCase = flag.replaceAll(/-(\w)/g, (__, letter: string) => letter.toUpperCase());
  return `settings.${SETTINGS.find((field) => NODE_SETTINGS[field]?.name === flag) ?? camelCase}`;
}

/** `whyFull` is that of a file system in memory. */
export function diskFullError(path: string, whyFull?: string): EmbeddedError {
  const text = whyFull ?? `the disk of ${path} is full; free some space on it, and try again. The data is intact`;
  return new EmbeddedError('EMBEDDED_DISK_FULL', text);
}

/** Explains why a node has not started on its directory. */
export function startError(error: Error & { readonly code?: unknown }, path: string): EmbeddedError {
  if (error instanceof EmbeddedError) return error;
  if (isDiskFull(error)) return diskFullError(path);
  if (error.code === 'LSM_LOCKED') {
    const text = `${path} is open in another process or instance; close that one, connect to its URL, or give another directory (${error.message})`;
    return new EmbeddedError('EMBEDDED_DIRECTORY_IN_USE', text);
  }
  const belongsElsewhere = error.code === 'NODE_WRONG_DIRECTORY' || error.code === 'NODE_BAD_CONFIG';
  const advice = error instanceof NodeError && error.advice !== undefined ? `: ${error.advice}` : '';
  const why = belongsElsewhere
    ? `${error.message.replace(advice, '')}; run it with kvd start, or give another directory`
    : error.message;
  return new EmbeddedError('EMBEDDED_BAD_DIRECTORY', `${path} cannot be opened: ${why}`);
}
