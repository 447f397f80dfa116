/** What the host and the worker thread tell each other. */
import type { EmbeddedErrorCode } from './errors.ts';

/** The options after their check. */
export interface Plan {
  /** An absolute path. */
  readonly directory: string | undefined;
  readonly port: number;
  /** Undefined for a random one, and '' for none. */
  readonly password: string | undefined;
  readonly nodes: number;
  readonly alwaysWritable: readonly number[] | undefined;
  readonly maxDataBytes: number;
  readonly settings: Readonly<Record<string, unknown>>;
  readonly isLogging: boolean;
}

export interface Opened {
  readonly ports: readonly number[];
  readonly password: string;
}

/** The worker runs one call at a time. */
export interface Calls {
  open(): Promise<Opened>;
  /** Resolves once the commands that have arrived so far have run or are blocked. */
  settle(): Promise<void>;
  reset(): Promise<void>;
  advance(ms: number): Promise<void>;
  restart(node: number | undefined): Promise<void>;
  kill(node: number): Promise<void>;
  partition(groups: readonly (readonly number[])[]): Promise<void>;
  heal(): Promise<void>;
  leader(database: number): Promise<number>;
  close(): Promise<void>;
}

export interface Request {
  readonly name: keyof Calls;
  readonly argument: unknown;
}

export type WorkerMessage =
  | { readonly kind: 'result'; readonly value: unknown }
  | { readonly kind: 'error'; readonly code: EmbeddedErrorCode; readonly message: string }
  | { readonly kind: 'log'; readonly line: string }
  /** A node cannot go on. */
  | { readonly kind: 'failed'; readonly message: string };

export const HOST = '127.0.0.1';
export const DATABASES = 16;
