import type { ExecutorServices } from '../database.ts';

/** Formats commands for MONITOR, and collects those that a script calls. */

/** The most arguments of a command that MONITOR shows. The limit keeps one line from blocking the node. */
export const MONITORED_ARGUMENTS_MAX = 128;
const ARGUMENT_BYTES_MAX = 1024;
const SCRIPT_BYTES_MAX = 256 * 1024;
const ESCAPES: Readonly<Record<string, string>> = {
  '\\': '\\\\',
  '"': '\\"',
  '\n': '\\n',
  '\r': '\\r',
  '\t': '\\t',
  '\x07': '\\a',
  '\b': '\\b',
};

/** Collects the commands of one run of a script, for the MONITOR clients of the script's entry node. */
export class MonitoredScript {
  readonly #services: Pick<ExecutorServices, 'database' | 'scriptBridge'>;
  readonly #entryNode: string;
  readonly #lines: string[] = [];
  #bytes = 0;
  #omitted = 0;

  constructor(services: Pick<ExecutorServices, 'database' | 'scriptBridge'>, entryNode: string) {
    this.#services = services;
    this.#entryNode = entryNode;
  }

  add(args: readonly Buffer[]): void {
    if (this.#bytes >= SCRIPT_BYTES_MAX) this.#omitted++;
    else this.#addLine(joined(args.slice(0, MONITORED_ARGUMENTS_MAX).map(quoted), args.length));
  }

  send(): void {
    if (this.#omitted > 0) this.#addLine(`"... (${this.#omitted} more commands)"`);
    if (this.#lines.length > 0) this.#services.scriptBridge.sendToMonitors(this.#entryNode, this.#lines);
  }

  #addLine(text: string): void {
    const line = `[${this.#services.database} lua] ${text}`;
    this.#lines.push(line);
    this.#bytes += line.length;
  }
}

/** Joins the first arguments (`shown`), and says how many were omitted. `count` is the total number of arguments. */
export function joined(shown: readonly string[], count: number): string {
  return shown.join(' ') + (count > shown.length ? ` "... (${count - shown.length} more arguments)"` : '');
}

export function quoted(bytes: Buffer): string {
  const text = bytes
    .toString('latin1', 0, ARGUMENT_BYTES_MAX)
    .replace(/[^ -~]|["\\]/g, (byte) => ESCAPES[byte] ?? `\\x${byte.charCodeAt(0).toString(16).padStart(2, '0')}`);
  return bytes.length > ARGUMENT_BYTES_MAX
    ? `"${text}... (${bytes.length - ARGUMENT_BYTES_MAX} more bytes)"`
    : `"${text}"`;
}
