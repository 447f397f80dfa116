/**
 * Encodes the replies of a connection in the order of their requests, and the pushes between them. A long reply is
 * encoded in parts, as fast as the client reads it.
 */
import {
  isArray,
  LongReply,
  type RespProtocol,
  type RespValue,
  type RespWriter,
  type ValueInPieces,
  weightOf,
} from '@kvd/redis';
import type { DatabaseServices } from '../database/database.ts';
import { KIB_SHIFT } from '../resources/client-usage.ts';
import { Fifo } from '../runtime/fifo.ts';
import type { Session } from '../sessions/session.ts';
import { LONG_REPLY_BYTES, OUTPUT_PAUSE_BYTES } from '../settings/client-limits.ts';
import type { ConnectionInput } from './connection-input.ts';
import type { ConnectionOutput } from './connection-output.ts';
import type { ConnectionTurn } from './connection-turn.ts';
import { ReplyInPieces } from './reply-in-pieces.ts';
import { guardAgainstResend } from './resends.ts';
import type { RunningCommand } from './running-command.ts';

export interface ReplyContext {
  readonly services: DatabaseServices;
  readonly session: Session;
  readonly input: Pick<ConnectionInput, 'flow' | 'hasMore'>;
  readonly output: ConnectionOutput;
  readonly turn: ConnectionTurn;
  flushLater(): void;
  cutOff(event: string): void;
}

/** A value that answers no command. */
interface Push {
  readonly value: RespValue;
  readonly protocol: RespProtocol;
  readonly weight: number;
  /** The number of replies that leave before it. */
  readonly after: number;
}

export class ReplyQueue {
  /** The commands in flight: unanswered, or with an unsent reply. The oldest is first. */
  readonly commands = new Fifo<RunningCommand>();
  /** The size of their arguments, which stay in memory until the reply is sent. */
  requestBytes = 0;
  /** Writes that were taken since the connection was last idle. They may all belong to one pipeline. */
  recentWrites = 0;
  /** A push that waits only for the next gap between two replies. */
  notice: RespValue | undefined;
  readonly #context: ReplyContext;
  readonly #writer: RespWriter;
  readonly #pushes = new Fifo<Push>();
  #repliesSent = 0;

  constructor(context: ReplyContext, writer: RespWriter) {
    this.#context = context;
    this.#writer = writer;
  }

  add(command: RunningCommand): void {
    const { session } = this.#context;
    // As in Redis, a subscription is always confirmed.
    command.silent = session.replies !== 'on' && !command.resolved.name.endsWith('subscribe');
    if (session.replies === 'skip') session.replies = 'on';
    if (command.mayWrite) this.recentWrites++;
    this.requestBytes += command.requestBytes;
    this.commands.push(command);
  }

  /** The value leaves after the replies to the commands so far, but does not wait for a blocked one. */
  push(value: RespValue, isLastBlocked: boolean): void {
    const after = this.#repliesSent + this.commands.length - Number(isLastBlocked);
    const weight = weightOf(value);
    this.#pushes.push({ value, protocol: this.#context.session.protocol, weight, after });
    this.#context.output.addAnswered(weight);
  }

  expectPieces(command: RunningCommand, { bytes, rest }: ValueInPieces): void {
    command.rest = new ReplyInPieces(bytes, rest, (isLost) => {
      // Half a reply cannot be taken back.
      if (isLost) this.#context.cutOff('client-reply-lost');
      else this.#context.flushLater();
    });
  }

  /** Sends what is ready in one write. Returns false if there was nothing. */
  send(): boolean {
    const { output, session } = this.#context;
    const isReady = this.commands.first?.value !== undefined || this.#pushes.length > 0 || this.notice !== undefined;
    if (!isReady || output.isBlocked) return false;
    let weight = 0;
    do {
      const written = this.#writeNext();
      if (written === undefined) break;
      weight += written;
    } while (this.commands.length + this.#pushes.length > 0 && !this.#isFull);
    const last = this.#writer.take();
    const bytes = output.unsentBytes + last.length;
    session.clients.bytesSent += bytes;
    session.usage.total += bytes >>> KIB_SHIFT;
    if (output.send(last, weight)) this.#writer.release(last);
    return bytes + weight > 0;
  }

  /** Call it as late as possible, because by then more of the client's pipeline is known. */
  guarded(reply: RespValue, command?: RunningCommand): RespValue {
    const { input, session } = this.#context;
    const otherWrites = this.recentWrites - (command?.mayWrite === true ? 1 : 0);
    return guardAgainstResend(reply, {
      libraryName: session.libraryName,
      hasKeys: command !== undefined && command.kind !== 'other',
      isAmongWrites: otherWrites > 0 || (command !== undefined && (input.flow === 'paused' || input.hasMore)),
    });
  }

  close(): void {
    for (const { rest } of this.commands.toArray()) if (rest instanceof ReplyInPieces) rest.drop();
    this.commands.clear();
    this.#pushes.clear();
  }

  get #isFull(): boolean {
    return this.#context.output.unsentBytes + this.#writer.lengthBytes >= OUTPUT_PAUSE_BYTES;
  }

  /** Returns the weight of the push or reply that it has completed, if any. */
  #writeNext(): number | undefined {
    const command = this.commands.first;
    if (command?.rest === undefined) {
      if (this.notice !== undefined && this.#context.session.protocol === 3) this.#writer.write(this.notice, 3);
      this.notice = undefined;
      const push = this.#pushes.first;
      if (push !== undefined && push.after <= this.#repliesSent) return this.#writePush(this.#pushes.shift() as Push);
    }
    if (command?.value === undefined || !(command.silent || this.#writeReply(command, command.value))) return undefined;
    this.commands.shift();
    this.#repliesSent++;
    this.requestBytes -= command.requestBytes;
    return command.weight;
  }

  /** Returns false if a part of the reply is left. */
  #writeReply(command: RunningCommand, answer: RespValue): boolean {
    const { rest, protocol, weight } = command;
    if (rest !== undefined) return rest instanceof LongReply ? this.#writeItems(rest) : this.#writePieces(rest);
    const value = command.hasFailed || command.resolved.name === 'exec' ? this.guarded(answer, command) : answer;
    if (weight < LONG_REPLY_BYTES) this.#writer.write(value, protocol);
    else if (isArray(value)) return this.#writeItems((command.rest = new LongReply(value, protocol)));
    else this.#writeLong(value, protocol);
    return true;
  }

  #writeItems(rest: LongReply): boolean {
    const { services, turn } = this.#context;
    const isDone = !turn.isAwaited && rest.writeOn(this.#writer, () => this.#isFull || services.scheduler.isSpent);
    if (!isDone) turn.wait();
    return isDone;
  }

  #writePieces(rest: ReplyInPieces): boolean {
    const piece = this.#context.output.isSocketFull ? undefined : rest.take();
    if (piece !== undefined) this.#addUncopied(piece);
    return piece !== undefined && rest.isDone;
  }

  #writePush({ value, protocol, weight }: Push): number {
    if (typeof value === 'object' && value !== null && 'kind' in value && value.kind === 'push') {
      this.#writer.beginPush(value.items.length, protocol);
      for (const item of value.items) this.#writeLong(item, protocol);
    } else this.#writer.write(value, protocol);
    return weight;
  }

  /** A long bulk string is not copied. So all subscribers share the bytes of a long message. */
  #writeLong(value: RespValue, protocol: RespProtocol): void {
    if (!(value instanceof Uint8Array) || value.length < LONG_REPLY_BYTES) return this.#writer.write(value, protocol);
    this.#writer.beginBulk(value.length);
    this.#addUncopied(value);
    this.#writer.endBulk();
  }

  #addUncopied(bytes: Uint8Array): void {
    this.#context.output.add(this.#writer.take());
    this.#context.output.add(bytes);
  }
}
