import { EXIT_CODES } from './exit-codes.ts';

/** Stable names of what can go wrong on the command line; docs/manual/reference/errors.md has a heading for each. */
export type CliErrorCode =
  | 'CLI_BAD_CONFIG'
  | 'CLI_BAD_USAGE'
  | 'CLI_PORT_IN_USE'
  | 'CLI_CANNOT_START'
  | 'CLI_CANNOT_CONNECT'
  | 'CLI_COMMAND_FAILED'
  | 'CLI_BAD_REPLY'
  | 'CLI_NOT_AVAILABLE'
  | 'CLI_BACKUP_FAILED'
  | 'CLI_BACKUP_DAMAGED'
  | 'CLI_BAD_INPUT'
  | 'CLI_SOURCE_FAILED'
  | 'CLI_INTERRUPTED'
  | 'CLI_DATABASE_UNUSABLE'
  | 'CLI_DATABASE_DAMAGED';

export interface CliErrorOptions extends ErrorOptions {
  readonly exitCode?: number;
  readonly advice?: string | undefined;
}

/** An error for the person at the terminal: the message is one whole line, the exit code goes to the shell. */
export class CliError extends Error {
  readonly code: CliErrorCode;
  readonly exitCode: number;
  /**
   * The part of the message after its last `: `, which names flags of `kvd start`. Callers with other flags can replace
   * it.
   */
  readonly advice: string | undefined;

  constructor(code: CliErrorCode, message: string, options: CliErrorOptions = {}) {
    super(message, options);
    this.name = 'CliError';
    this.code = code;
    this.advice = options.advice;
    this.exitCode = options.exitCode ?? DEFAULT_EXIT_CODES[code];
  }
}

const DEFAULT_EXIT_CODES: Readonly<Record<CliErrorCode, number>> = {
  CLI_BAD_CONFIG: EXIT_CODES.usage,
  CLI_BAD_USAGE: EXIT_CODES.usage,
  CLI_PORT_IN_USE: EXIT_CODES.portInUse,
  CLI_CANNOT_START: EXIT_CODES.failed,
  CLI_CANNOT_CONNECT: EXIT_CODES.cannotConnect,
  CLI_COMMAND_FAILED: EXIT_CODES.failed,
  CLI_BAD_REPLY: EXIT_CODES.failed,
  CLI_NOT_AVAILABLE: EXIT_CODES.failed,
  CLI_BACKUP_FAILED: EXIT_CODES.failed,
  CLI_BACKUP_DAMAGED: EXIT_CODES.damaged,
  CLI_BAD_INPUT: EXIT_CODES.failed,
  CLI_SOURCE_FAILED: EXIT_CODES.failed,
  CLI_INTERRUPTED: EXIT_CODES.interrupted,
  CLI_DATABASE_UNUSABLE: EXIT_CODES.dataDirectory,
  CLI_DATABASE_DAMAGED: EXIT_CODES.damaged,
};
