/**
 * Connects scripts with the client side of the nodes. A script runs at a coordinator or a leader, without a connection.
 * Its INFO needs the clients of that node, and its commands must reach the monitors of its entry node.
 */
import { Buffer } from 'node:buffer';
import { type Command, NOTHING, type RespValue } from '@kvd/redis';
import { type Broker, textOf } from './broker.ts';

/** On the wire: docs/internals/protocol.md "Notices". */
const MONITORED = 'm';

export class ScriptBridge {
  /** Answers a command about this node. It is set once the node has a client side. */
  inspect: ((database: number, args: Command) => RespValue) | undefined;
  /** Gets the lines for this node's monitors. It is set by the first MONITOR. */
  onMonitored: ((lines: readonly string[]) => void) | undefined;
  readonly #broker: Broker;

  constructor(broker: Broker) {
    this.#broker = broker;
    broker.handle(MONITORED, { received: (_, args) => this.onMonitored?.(textOf(args[0] ?? NOTHING).split('\n')) });
  }

  sendToMonitors(node: string, lines: readonly string[]): void {
    this.#broker.send(node, [MONITORED], [Buffer.from(lines.join('\n'), 'latin1')]);
  }
}
