/** What every `kvd db` command is given. */
import type { Terminal } from '../../terminal.ts';

export interface DatabaseContext {
  /** The directory as the user typed it. */
  readonly directory: string;
  readonly flags: Readonly<Record<string, unknown>>;
  readonly json: boolean;
  readonly terminal: Terminal;
  /** One line of JSON, or the lines for people. */
  print(value: unknown, lines: () => readonly string[]): void;
}
