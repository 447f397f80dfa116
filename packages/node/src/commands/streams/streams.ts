import type { CommandSpec } from '../command-spec.ts';

export const STREAM_COMMANDS: readonly CommandSpec[] = [];
