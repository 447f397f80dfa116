import type { CommandSpec } from '../command-spec.ts';

export const SCRIPT_COMMANDS: readonly CommandSpec[] = [];
