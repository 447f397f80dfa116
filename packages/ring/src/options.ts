import { RingError } from './errors.ts';

export interface InitialRingOptions {
  /**
   * Owners of each slot, if there are enough members. More: more copies, more load. At most 16.
   * @default 3
   */
  readonly replicas?: number;
  /**
   * Owners of each slot in the data centres that are named here; in the others `replicas`. By default none is named.
   */
  readonly datacenters?: Readonly<Record<string, number>>;
  /**
   * Runs of slots for which a member of weight 1 is first. More: a failed member's load is spread more evenly. Costs:
   * longer answers to CLUSTER SLOTS. At most 1024.
   * @default 64
   */
  readonly virtualNodesPerNode?: number;
}

export const RING_DEFAULTS: Required<InitialRingOptions> = Object.freeze({
  replicas: 3,
  datacenters: {},
  virtualNodesPerNode: 64,
});

const REPLICAS_MAX = 16;
const VIRTUAL_NODES_MAX = 1024;

/** `3`, or `eu=3,us=2` by data centre. Throws `RING_OPTIONS` for anything else. */
export function parseReplicas(text: string): Pick<InitialRingOptions, 'replicas' | 'datacenters'> {
  if (/^\d+$/.test(text)) {
    const replicas = Number(text);
    checkReplicas(replicas);
    return { replicas };
  }
  const datacenters: Record<string, number> = {};
  for (const part of text.split(',')) {
    const [, name = '', count] = /^([A-Za-z0-9._-]{1,31})=(\d+)$/.exec(part) ?? [];
    if (count === undefined || Object.hasOwn(datacenters, name)) {
      throw new RingError(
        'RING_OPTIONS',
        `replicas '${text}': expected a number, or datacenter=number,… with each data centre once`,
      );
    }
    checkRange(`replicas in ${name}`, Number(count), REPLICAS_MAX);
    datacenters[name] = Number(count);
  }
  return { datacenters };
}

/** Fills in the defaults. Throws `RING_OPTIONS` for a value out of range. */
export function resolveOptions(options: InitialRingOptions): Required<InitialRingOptions> {
  const { replicas, datacenters, virtualNodesPerNode } = { ...RING_DEFAULTS, ...options };
  checkReplicas(replicas);
  for (const [name, count] of Object.entries(datacenters)) checkRange(`replicas in ${name}`, count, REPLICAS_MAX);
  checkRange('virtual nodes per node', virtualNodesPerNode, VIRTUAL_NODES_MAX);
  return { replicas, datacenters, virtualNodesPerNode };
}

export function checkReplicas(replicas: number): void {
  checkRange('replicas', replicas, REPLICAS_MAX);
}

function checkRange(name: string, value: number, most: number): void {
  const isRight = Number.isInteger(value) && value >= 1 && value <= most;
  if (!isRight) throw new RingError('RING_OPTIONS', `${name}: ${value} is not in 1 to ${most}`);
}
