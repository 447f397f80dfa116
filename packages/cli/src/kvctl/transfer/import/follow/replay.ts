/**
 * Replays the source's commands on one collection. A replay is right only if kvd holds what the source held before
 * them. That fails when the key or a field has expired in kvd before the command that extended its life arrives. So
 * each replay carries checks, and the caller copies the key if one fails.
 */
import { ErrorReply } from '../../../wire.ts';
import type { Command } from '../../channel.ts';
import { type ClusterClient, DATABASES, isUncertain } from '../../cluster-client.ts';
import { batchesOf, type KeyName } from '../../key-data.ts';
import { VALUE_BYTES_MAX } from '../../writing/large-strings.ts';

/** `uncertain` is `failed` by an attempt that may still take effect. */
export type ReplayOutcome = 'done' | 'failed' | 'uncertain';

interface Step {
  readonly commands: readonly Command[];
  isAsExpected?(replies: readonly unknown[]): boolean;
}

const TRANSACTION_COMMANDS = 200;
/** Well below what a node accepts in one request. */
const ARGUMENTS_MAX = 20_000;

/** Never sends a command twice. `hasFieldExpiry`: some hash of the source has had a field with an expiry time. */
export async function replay(
  client: ClusterClient,
  { database, key }: KeyName,
  commands: readonly Command[],
  { hasFieldExpiry }: { readonly hasFieldExpiry: boolean },
): Promise<ReplayOutcome> {
  if (database >= DATABASES || commands.some(isTooLarge)) return 'failed';
  // A key that does not exist may also be new. Then it is small, and cheap to copy.
  const exists: Step = { commands: [['EXISTS', key]], isAsExpected: ([count]) => count === 1 };
  for (const batch of batchesOf(commands, TRANSACTION_COMMANDS)) {
    const steps = [exists, ...batch.map((command) => stepOf(command, hasFieldExpiry))];
    const outcome = await client.run(database, async (channel): Promise<ReplayOutcome> => {
      try {
        const replies = await channel.transaction(steps.flatMap((step) => step.commands));
        const isRight = steps.every((step) => {
          const own = replies.splice(0, step.commands.length);
          return step.isAsExpected?.(own) ?? true;
        });
        return isRight ? 'done' : 'failed';
      } catch (error) {
        return error instanceof ErrorReply && !isUncertain(error) ? 'failed' : 'uncertain';
      }
    });
    if (outcome !== 'done') return outcome;
  }
  return 'done';
}

function isTooLarge(command: Command): boolean {
  return command.length > ARGUMENTS_MAX || command.reduce((sum, arg) => sum + arg.length, 0) > VALUE_BYTES_MAX;
}

function stepOf(command: Command, hasFieldExpiry: boolean): Step {
  const [name, key, first, second] = command as readonly [string, Buffer, Buffer, Buffer];
  const areOnes = (replies: readonly unknown[]) => replies.flat().every((reply) => reply === 1);
  switch (name) {
    // The new time may have passed by now, while a later command in the stream extends it.
    case 'pexpireat':
      return { commands: [command, ['EXISTS', key]], isAsExpected: areOnes };
    case 'hpexpireat':
    case 'hpersist':
      return { commands: [command], isAsExpected: areOnes };
    case 'hincrby':
      if (!hasFieldExpiry) return { commands: [command] };
      return { commands: [['HEXISTS', key, first], command], isAsExpected: ([exists]) => exists === 1 };
    // kvd adds decimals exactly, and Redis adds doubles.
    case 'zincrby':
      return {
        commands: [['ZSCORE', key, second], command],
        isAsExpected: ([before, after]) => Number(before) + Number(first) === Number(after),
      };
    default:
      return { commands: [command] };
  }
}
