/** What a kind of work is: it draws what it will do, and does it as a client would. */
import { errorOf, isFailure, type RespValue } from '../../../packages/redis/src/resp/value.ts';
import type { ClientSocket } from '../world/client-socket.ts';
import type { Client } from '../clients.ts';
import type { History } from '../models/history.ts';
import type { RandomStream } from '../world/random.ts';
import type { Operation, Parameters } from '../schedule.ts';
import type { Settings } from '../swarm.ts';
import type { StoreTap } from '../observers/store-tap.ts';
import type { Cluster, Machine } from '../world/cluster.ts';
import type { DrawnNames } from './names.ts';

/** No answer came: the node died, or the client gave up. */
export const LOST = Symbol('lost');
export type Reply = RespValue | typeof LOST;

export interface DrawContext {
  readonly random: RandomStream;
  readonly settings: Settings;
  readonly client: number;
  readonly names: DrawnNames;
}

/** One operation under way. */
export interface Step {
  readonly operation: Operation;
  readonly client: Client;
  readonly history: History;
  readonly tap: StoreTap;
  readonly cluster: Cluster;
  readonly settings: Settings;
  readonly nowMs: () => number;
  /** Sends a command on the client's connection; answers once. */
  call(words: readonly string[], done: (reply: Reply) => void): void;
  /** Sends the commands at once over a new connection, to a node by `place` in [0, 1). Answers with all replies. */
  pipeline(place: number, commands: readonly (readonly string[])[], done: (replies: Reply) => void): void;
  /** A new connection that stays open, to a node by `place` in [0, 1). Undefined: none is up. */
  open(place: number): { readonly socket: ClientSocket; readonly machine: Machine } | undefined;
  /** Connects to another node, by `place` in [0, 1). False: none is up. */
  move(place: number): boolean;
  /** Another connection, to another node than the client's, by `place` in [0, 1); undefined: no other is up. */
  elsewhere(place: number): Step['call'] | undefined;
  /** Calls back later, as a client that waits. */
  wait(delayMs: number, callback: () => void): void;
  end(reply: Reply): void;
}

export interface WorkloadKind {
  readonly name: string;
  /** Of all work, about. */
  readonly weight: number;
  draw(context: DrawContext): Parameters;
  run(step: Step, parameters: Parameters): void;
}

export function isError(reply: Reply): boolean {
  return typeof reply === 'object' && reply !== null && 'kind' in reply && reply.kind === 'error';
}

/** An error after which the client does not know whether its write has happened, or never will. */
export function isUnknown(reply: Reply): boolean {
  return reply === LOST || (isError(reply) && /may still appear/.test(textOf(reply)));
}

export function isOk(reply: Reply): boolean {
  return reply !== LOST && !isError(reply);
}

export type Result = 'ok' | 'failed' | 'unknown';

export function resultOf(reply: Reply): Result {
  return isOk(reply) ? 'ok' : isUnknown(reply) ? 'unknown' : 'failed';
}

export function textOf(reply: Reply): string {
  if (reply === LOST) return 'lost';
  if (reply instanceof Uint8Array) return Buffer.from(reply).toString('latin1');
  if (Array.isArray(reply)) return reply.map((each) => textOf(each as RespValue)).join(',');
  if (isFailure(reply)) return JSON.stringify({ kind: 'error', text: errorOf(reply) });
  if (typeof reply === 'object' && reply !== null) return JSON.stringify(reply);
  return String(reply);
}

/** A kind that sends one command, which `words` makes of what was drawn. */
export function oneCommand(
  name: string,
  weight: number,
  draw: (context: DrawContext) => readonly string[],
): WorkloadKind {
  return {
    name,
    weight,
    draw: (context) => ({ words: JSON.stringify(draw(context)) }),
    run: (step, { words }) => step.call(JSON.parse(String(words)) as string[], (reply) => step.end(reply)),
  };
}
