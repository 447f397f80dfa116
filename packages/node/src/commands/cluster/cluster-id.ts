/** The name of a member in the replies of CLUSTER. kvctl uses it too. */
import { Buffer } from 'node:buffer';
import { murmur3 } from '@kvd/replication';

const ids = new Map<string, string>();

/**
 * The 40-digit id derived from a node's name. It has no meaning, but it is the same on every node and never changes.
 */
export function clusterIdOf(name: string): string {
  const known = ids.get(name);
  if (known !== undefined) return known;
  const bytes = Buffer.from(name);
  const words = [...murmur3(bytes, bytes.length, 0), murmur3(bytes, bytes.length, 1)[0]];
  const id = words.map((word) => (word >>> 0).toString(16).padStart(8, '0')).join('');
  ids.set(name, id);
  return id;
}
