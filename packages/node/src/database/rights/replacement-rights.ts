/** A user who may replace a key in several commands may also use the commands that replace it safely. */
import { Buffer } from 'node:buffer';
import type { Command } from '@kvd/redis';
import { targetOfStaged } from '../../key-formats/staged-keys.ts';

/** A command with the same power, whose rights suffice for this one. `name` is its full name. */
export function equivalentOf(name: string, args: Command): Command | undefined {
  if (name === 'kvd.load|siblings') return [Buffer.from('kvd.put'), args[2] as Buffer, args[5] as Buffer];
  if (name !== 'rename' && name !== 'pexpire' && name !== 'persist') return undefined;
  const target = targetOfStaged(args[1] as Buffer);
  if (target === undefined || (name === 'rename' && !target.equals(args[2] as Buffer))) return undefined;
  return [Buffer.from('del'), target];
}
