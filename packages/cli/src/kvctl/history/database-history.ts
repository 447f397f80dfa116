/** One database's change log and role, as kvctl reads and changes them. */
import type { Buffer } from 'node:buffer';
import { type Position, readPosition } from '@kvd/node/internal';
import { CliError } from '../../errors.ts';
import type { ConnectionTarget } from '../connection.ts';
import { type Output, warn } from '../context.ts';
import type { Command } from '../transfer/channel.ts';
import { ClusterClient } from '../transfer/cluster-client.ts';
import { liveDatabases } from '../transfer/layouts.ts';
import { ErrorReply } from '../wire.ts';

/** A transaction, or a piece of a large one. */
export interface Entry {
  readonly position: string;
  readonly timeMs: number;
  readonly isLast: boolean;
  /** Each is its cause, followed by a command. */
  readonly changes: readonly (readonly Buffer[])[];
}

export interface Page {
  readonly position: string;
  readonly entries: readonly Entry[];
}

/** The reply to KVD.DATABASE HISTORY. */
export interface HistoryStatus {
  readonly database: number;
  readonly keepMs: number;
  readonly maxBytes: number;
  readonly bytes: number;
  readonly oldestMs: number | null;
  readonly role: 'primary' | 'loading' | 'standby';
  readonly position: string | null;
  readonly untilMs: number | null;
}

export const PAGE_COUNT = 1000;

/** Takes a position that a node has made. */
export const positionOf = (text: string): Position => readPosition(text) as Position;

/** Its methods repeat a request after a failover, and reject with CliError. */
export class DatabaseHistory implements Disposable {
  readonly client: ClusterClient;
  readonly database: number;

  constructor(client: ClusterClient, database: number) {
    this.client = client;
    this.database = database;
  }

  /** While the cluster does not serve, it warns that it waits for `whom`, such as "the source". */
  static async open(target: ConnectionTarget, output: Output, whom: string): Promise<DatabaseHistory> {
    const client = await ClusterClient.open(target);
    client.onWaiting = ({ message }) => warn(output, `waiting for ${whom}: ${message}`);
    return new DatabaseHistory(client, target.database ?? 0);
  }

  /** The options are those of KVD.CHANGES. */
  async read(position: string, ...options: Command): Promise<Page> {
    const reply = await this.client.command(this.database, ['KVD.CHANGES', position, ...options]);
    const [next, entries] = reply as [Buffer, [Buffer, number, number, Buffer[][]][]];
    return {
      position: String(next),
      entries: entries.map(([at, timeMs, isLast, changes]) => ({
        position: String(at),
        timeMs,
        isLast: isLast === 1,
        changes,
      })),
    };
  }

  /** Until it has all changes that were acknowledged before its last request. */
  async *pagesFrom(first: string, ...options: Command): AsyncGenerator<Page> {
    for (let position = first; ;) {
      const page = await this.read(position, 'COUNT', `${PAGE_COUNT}`, ...options);
      if (page.position === position) return;
      position = page.position;
      yield page;
    }
  }

  /** The position after all changes that have been acknowledged. */
  async end(): Promise<Position> {
    return positionOf((await this.read('$', 'COUNT', '0')).position);
  }

  /** The cluster's time, which is that of its changes. */
  async nowMs(): Promise<number> {
    const [seconds, micros] = (await this.client.command(0, ['TIME'])) as [Buffer, Buffer];
    return 1000 * Number(seconds) + Math.floor(Number(micros) / 1000);
  }

  /** The name in its positions. Empty if the database has no log. */
  async logName(): Promise<string> {
    return (await this.end().catch(unlessOfOtherLog))?.log ?? '';
  }

  status(): Promise<HistoryStatus> {
    return this.#admin('HISTORY');
  }

  /** Undefined for an always-writable database. */
  async statusIfConsistent(): Promise<HistoryStatus | undefined> {
    return (await liveDatabases(this.client))?.[this.database]?.['layout'] === 'consistent' ? this.status() : undefined;
  }

  /** Resolves once all shards have the role. It changes nothing if the present role is not `from`. */
  setRole(role: HistoryStatus['role'], from?: HistoryStatus['role']): Promise<HistoryStatus> {
    return this.#admin('ROLE', role, ...(from === undefined ? [] : ['FROM', from]));
  }

  async #admin(subcommand: string, ...rest: readonly string[]): Promise<HistoryStatus> {
    const reply = (await this.client.command(0, [
      'KVD.DATABASE',
      subcommand,
      `${this.database}`,
      ...rest,
    ])) as unknown[];
    const fields = reply.flatMap((name, i) => {
      const value = reply[i + 1];
      return i % 2 === 1 ? [] : [[String(name), value instanceof Uint8Array ? String(value) : value]];
    });
    return Object.fromEntries(fields) as HistoryStatus;
  }

  [Symbol.dispose](): void {
    this.client.close();
  }
}

/** The error that the cluster has answered, if that is the cause. */
export function refusalIn(error: unknown): string | undefined {
  if (error instanceof ErrorReply) return error.message;
  return error instanceof CliError ? refusalIn(error.cause) : undefined;
}

/** Throws the error, unless it says that the cluster has no such log, or that its log does not reach back so far. */
export function unlessOfOtherLog(error: unknown): undefined {
  if (!/^(?:GONE|ERR) /.test(refusalIn(error) ?? '')) throw error;
}
