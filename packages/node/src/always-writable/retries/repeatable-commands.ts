/**
 * The writes that a second coordinator may run on a collection that others have changed since (retries/receipts.ts).
 *
 * A first run may still come to light, from the disk of the lost coordinator. The second run hides what the first did to
 * the same elements (replication duplicate-runs.ts), so both must choose the same ones. These commands name their elements, add
 * new ones, or take the outermost. An element that the first run took is then also taken by the second, or by another
 * client.
 */
import { isFloat } from '@kvd/redis';

const REPEATABLE: ReadonlySet<string> = new Set([
  ...['hset', 'hmset', 'hdel', 'sadd', 'srem', 'zrem'],
  ...['lpush', 'rpush', 'lpop', 'rpop', 'lmpop', 'blpop', 'brpop', 'blmpop'],
  ...['zpopmin', 'zpopmax', 'zmpop', 'bzpopmin', 'bzpopmax', 'bzmpop'],
  ...['publish', 'spublish'],
]);

export function isRepeatable(
  spec: { readonly name: string; readonly flags: readonly string[] } | undefined,
  args: readonly Buffer[],
): boolean {
  if (spec === undefined) return false;
  // With options, one run may write where the other does not.
  if (spec.name === 'zadd') return isFloat(String(args[2]));
  return spec.flags.includes('readonly') || REPEATABLE.has(spec.name);
}
