/** MONITOR: the commands that clients send to this node, as they are taken, and those that their scripts call. */
import { OK, simple } from '@kvd/redis';
import type { NodeServices } from '../../database/cluster-services.ts';
import type { Session } from '../../sessions/session.ts';
import { mayMonitor } from '../../database/rights/authorization.ts';
import type { CommandSpec } from '../../database/command-spec.ts';
import { commandChain } from '../../database/command-table.ts';
import { family } from '../spec-builders.ts';

/** Longer commands are cut short, so that one line never holds up the node. */
const ARGUMENTS_MAX = 128;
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

/** As in Redis, administrative commands are left out, and credentials are hidden. */
export function showToMonitors(services: NodeServices, session: Session, args: readonly Buffer[]): void {
  const chain = commandChain(args);
  const [last, own] = chain.at(-1) ?? [];
  // What follows a prefix and is no command may be a mistyped AUTH.
  if (last === undefined || own === undefined || last.spec.behind !== undefined || last.spec.flags.includes('admin'))
    return;
  const shown = args.slice(0, ARGUMENTS_MAX).map(quoted);
  const at = args.length - own.length;
  const credentialsAt =
    last.name === 'auth' ? at : shown.findIndex((word) => last.name === 'hello' && /^"auth"$/i.test(word));
  if (credentialsAt >= 0) shown.fill('"(redacted)"', credentialsAt + 1);
  // Redis shows a command after it has run, and by then RESET has ended the client's own monitoring.
  const monitors = [...session.clients.monitors].filter((monitor) => monitor !== session || last.name !== 'reset');
  push(services, monitors, [`[${session.database} ${session.address}] ${joined(shown, args.length)}`]);
}

function push(services: NodeServices, monitors: Iterable<Session>, lines: readonly string[]): void {
  const time = (services.nowMs() / 1000).toFixed(6);
  for (const monitor of monitors)
    if (mayMonitor(services, monitor)) for (const line of lines) monitor.push(simple(`${time} ${line}`));
}

/** Collects the commands of one run of a script, for the monitors of its entry node. */
export class MonitoredScript {
  readonly #services: NodeServices;
  readonly #entryNode: string;
  readonly #lines: string[] = [];
  #bytes = 0;
  #omitted = 0;

  constructor(services: NodeServices, entryNode: string) {
    this.#services = services;
    this.#entryNode = entryNode;
  }

  add(args: readonly Buffer[]): void {
    if (this.#bytes >= SCRIPT_BYTES_MAX) this.#omitted++;
    else this.#addLine(joined(args.slice(0, ARGUMENTS_MAX).map(quoted), args.length));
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

/** `count`: the number of all arguments, of which `shown` are the first. */
function joined(shown: readonly string[], count: number): string {
  return shown.join(' ') + (count > shown.length ? ` "... (${count - shown.length} more arguments)"` : '');
}

function quoted(bytes: Buffer): string {
  const text = bytes
    .toString('latin1', 0, ARGUMENT_BYTES_MAX)
    .replace(/[^ -~]|["\\]/g, (byte) => ESCAPES[byte] ?? `\\x${byte.charCodeAt(0).toString(16).padStart(2, '0')}`);
  return bytes.length > ARGUMENT_BYTES_MAX
    ? `"${text}... (${bytes.length - ARGUMENT_BYTES_MAX} more bytes)"`
    : `"${text}"`;
}

const admin = family({
  flags: ['admin', 'noscript', 'loading', 'stale'],
  group: 'server',
  outermost: true,
  alone: true,
});

export const MONITOR_COMMAND: CommandSpec = admin('monitor', 1, ({ services, session, reply }) => {
  const { monitors } = session.clients;
  if (!session.isClientGone) monitors.add(session);
  services.scriptBridge.onMonitored = (lines) => push(services, monitors, lines);
  services.runtime.log('info', 'monitor-started', { client: session.described });
  reply(OK);
});
