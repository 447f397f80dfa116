/** The types that programs see. */

export interface OpenOptions {
  /** Keeps the data in this directory, which is created if it is missing. Without it, the data is in memory. */
  readonly directory?: string | URL | undefined;
  /** The port on 127.0.0.1. Further nodes take the next ports. Without it, or with 0, each node takes a free one. */
  readonly port?: number | undefined;
  /** The password of the user `default`, or false for none. Without it, a random one is chosen. */
  readonly password?: string | false | undefined;
  /** The number of nodes, 1 to 9. Without it, there is one. */
  readonly nodes?: number | undefined;
  /** The databases that are always writable. All others are consistent. A directory keeps what it was created with. */
  readonly alwaysWritable?: readonly number[] | undefined;
  /** Without a directory: the most memory that the files of one node may take. Without it, that is 1 GiB. */
  readonly maxDataBytes?: number | undefined;
  /** Settings of `kvd start` in camel case, such as `maxValueBytes` or `notifyKeyspaceEvents`. */
  readonly settings?: Readonly<Record<string, string | number | boolean>> | undefined;
  /** Gets each line of the nodes' log. Without it, nothing is logged. */
  readonly log?: ((line: string) => void) | undefined;
}

/** A node is named by its index in `urls`. Calls run one after the other, and reject with an `EmbeddedError`. */
export interface Kvd extends AsyncDisposable {
  /** The URL of the first node, with the password. */
  readonly url: string;
  readonly urls: readonly string[];
  /** The parts of `url`, for clients that take them one by one. */
  readonly host: string;
  readonly port: number;
  readonly password: string | undefined;
  /** Resolves if the instance ends without `close`. It never rejects. */
  readonly failed: Promise<Error>;
  /**
   * Removes all keys, scripts, functions, users and subscriptions, and times out blocked commands. Connections stay open,
   * and settings and the clock stay as they are. Killed nodes start again, and a partition is healed.
   */
  reset(): Promise<void>;
  /** Moves the clock of deadlines, TIME, stream IDs and blocking timeouts. Resolves when what was due has happened. */
  advance(ms: number): Promise<void>;
  /** Stops and starts one node or all of them, at the same address and with the same data. It also starts a killed node. */
  restart(node?: number): Promise<void>;
  /** Ends a node without warning its clients or the other nodes. */
  kill(node: number): Promise<void>;
  /** Cuts the links between these groups of nodes. The nodes that are not named form one more group. Clients reach all. */
  partition(...groups: readonly (readonly number[])[]): Promise<void>;
  /** Ends a partition. Resolves when the running nodes reach each other again. */
  heal(): Promise<void>;
  /** The node that leads a consistent database, 0 unless another is given. Waits for an election. */
  leader(database?: number): Promise<number>;
  /** Stops the nodes and their thread. It may be called again. */
  close(): Promise<void>;
}
