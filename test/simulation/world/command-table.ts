import { buildCommandTable } from '../../../packages/node/src/commands/command-table.ts';

/** The table of a node without views to grant. A fake's services already have all that the commands use. */
export const COMMAND_TABLE = buildCommandTable(() => ({}) as never);
