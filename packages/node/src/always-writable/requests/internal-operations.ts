/** Recognizes the operations that carry a pipeline or a script between nodes. */
import { Buffer } from 'node:buffer';
import type { CommandsOperation, WriteOperation } from '@kvd/replication';

/**
 * Used only between nodes: the last command of an operation that combines several commands of a pipeline
 * (always-writable/commands/pipeline.ts). Such an operation may change fewer records than a transaction. If it would change
 * more, it is refused, and each command is sent separately.
 */
export const PIPELINED = 'pipelined';

export function isOfPipeline({ commands }: CommandsOperation): boolean {
  const last = commands.at(-1);
  return last?.length === 1 && Buffer.from(last[0] as Uint8Array).toString('latin1') === PIPELINED;
}

/** The internal command that runs a script. */
export const RUN_SCRIPT = 'run-script';

export function hasScripts(operation: WriteOperation): boolean {
  if (operation.type !== 'commands') return false;
  return operation.commands.some(
    ([name]) => name?.length === RUN_SCRIPT.length && String.fromCharCode(...name) === RUN_SCRIPT,
  );
}

/** The internal command that deletes a key, if the policy of its database allows that. */
export const EVICT = 'evict';

export function isEviction({ commands }: CommandsOperation): boolean {
  return String(commands[0]?.[0]) === EVICT;
}

/** Deletes the source of a MOVE. */
export const MOVE_FROM = 'move-from';

const AWAIT_MEMORY = Buffer.from('await-memory');

/** Asks for the memory permit of the request with the same id. The result is applied if that request should be sent now. */
export const PERMIT_REQUEST: CommandsOperation = {
  type: 'commands',
  commands: [[AWAIT_MEMORY]],
  protocol: 2,
  isReadOnly: true,
  watched: [],
};

export function isPermitRequest(operation: WriteOperation): boolean {
  const first = operation.type === 'commands' ? operation.commands[0] : undefined;
  return first?.length === 1 && AWAIT_MEMORY.equals(first[0] as Uint8Array);
}
