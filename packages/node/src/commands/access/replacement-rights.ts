/** A user who may replace a key in several commands may also use the commands that replace it safely. */
import { Buffer } from 'node:buffer';
import type { Command } from '@kvd/redis';
import { targetOfStaged } from '../../keyspaces/staged-keys.ts';

/** Commands with the same effect, whose rights suffice for this one. `name` is its full name. */
export function equivalentsOf(name: string, args: Command): readonly Command[] | undefined {
  if (name === 'kvd.load|siblings')
    return ['set', 'kvd.put'].map((each) => [Buffer.from(each), args[2] as Buffer, args[5] as Buffer]);
  if (name !== 'rename' && name !== 'pexpire' && name !== 'persist') return undefined;
  const target = targetOfStaged(args[1] as Buffer);
  if (target === undefined || (name === 'rename' && !target.equals(args[2] as Buffer))) return undefined;
  return [[Buffer.from('del'), target]];
}
