/**
 * The replica's side of Redis replication: PSYNC, the snapshot, and then the stream of write commands. An offset counts
 * the bytes of that stream. A broken connection is resumed from the last complete command.
 */
import type { Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { CliError } from '../../../../errors.ts';
import { ErrorReply, openSocket } from '../../../wire.ts';
import { type Command, encodeCommand, loginOf } from '../../channel.ts';
import type { ImportFile } from '../files/import-file.ts';
import { mayPass, RECONNECT_AFTER_MS, RECONNECT_FOR_MS, type RedisNode, sourceError } from '../redis/redis-servers.ts';
import { RespReader } from '../../reading/resp-reader.ts';

const ACK_INTERVAL_MS = 250;
/** Redis's own repl-timeout. A primary sends PING every 10 s. */
const SILENCE_MS_MAX = 60_000;

export class ReplicaLink {
  readonly node: RedisNode;
  /** The end of the last command that was received. */
  offset = 0;
  /** What the source is told. WAIT on the source therefore waits until a write is in kvd. */
  appliedOffset = 0;
  /** How often the link was resumed. */
  resumptions = 0;
  #replicationId = '?';
  #socket: Socket | undefined;
  #reader: RespReader | undefined;
  #acks: NodeJS.Timeout | undefined;
  #isClosed = false;

  constructor(node: RedisNode) {
    this.node = node;
  }

  /** Asks for a full synchronization, and stores its snapshot. Throws CliError. */
  async receiveSnapshot(file: ImportFile): Promise<void> {
    try {
      const { reader, reply } = await this.#connect(['PSYNC', '?', '-1']);
      const [, id, offset] = /^\+FULLRESYNC (\S+) (\d+)$/.exec(reply) ?? [];
      if (id === undefined) throw new SyntaxError(`PSYNC was answered with ${JSON.stringify(reply)}`);
      this.#replicationId = id;
      this.offset = this.appliedOffset = Number(offset);
      const header = await reader.line();
      if (header.startsWith('$EOF:')) await receiveUntilMark(reader, file, Buffer.from(header.slice(5), 'latin1'));
      else if (!/^\$\d+$/.test(header)) throw new ErrorReply(header.slice(1));
      else
        for (const size = Number(header.slice(1)); file.sizeBytes < size;) {
          file.append(await reader.some(size - file.sizeBytes));
        }
      this.#startAcks();
    } catch (error) {
      if (!(error instanceof ErrorReply && /unknown command/.test(error.message))) throw sourceError(error, this.node);
      const advice = 'stop its writers and import without --follow';
      throw new CliError('CLI_SOURCE_FAILED', `the source ${this.node.address} does not allow PSYNC; ${advice}`);
    }
  }

  /** Hands over each command, with `offset` at its end, until the link is closed. Throws CliError. */
  async follow(onCommand: (args: readonly Buffer[]) => void): Promise<void> {
    while (!this.#isClosed) {
      const reader = this.#reader as RespReader;
      const start = reader.consumedBytes;
      let args: Buffer[];
      try {
        args = await reader.command();
      } catch (error) {
        await this.#resume(error);
        continue;
      }
      this.offset += reader.consumedBytes - start;
      onCommand(args);
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#disconnect();
  }

  async #resume(firstError: unknown): Promise<void> {
    const giveUpAtMs = Date.now() + RECONNECT_FOR_MS;
    for (let error = firstError; !this.#isClosed; await sleep(RECONNECT_AFTER_MS)) {
      if (!mayPass(error) || Date.now() > giveUpAtMs) throw this.#lost(sourceError(error, this.node).message);
      try {
        const { reply } = await this.#connect(['PSYNC', this.#replicationId, String(this.offset + 1)]);
        if (!reply.startsWith('+CONTINUE')) break;
        this.#replicationId = reply.split(' ')[1] ?? this.#replicationId;
        this.resumptions++;
        return this.#startAcks();
      } catch (next) {
        error = next;
      }
    }
    if (this.#isClosed) return;
    // A replica would start over. But the source may have restarted empty, and kvd may hold the only copy now.
    throw this.#lost(
      `the source ${this.node.address} has restarted, or its repl-backlog-size is too small to resume from where the link broke`,
    );
  }

  #lost(reason: string): CliError {
    const advice = 'kvd lacks the later writes, so empty it and import again';
    return new CliError('CLI_SOURCE_FAILED', `replication broke off: ${reason}; ${advice}`);
  }

  async #connect(psync: Command): Promise<{ readonly reader: RespReader; readonly reply: string }> {
    this.#disconnect();
    const socket = openSocket(this.node);
    const silence = setTimeout(() => socket.destroy(new Error(`silent for ${SILENCE_MS_MAX} ms`)), SILENCE_MS_MAX);
    // The reader gets the errors.
    socket.on('error', () => {}).on('close', () => clearTimeout(silence));
    const reader = new RespReader(socket, () => silence.refresh());
    [this.#socket, this.#reader] = [socket, reader];
    const ask = async (command: Command, { mayFail = false } = {}): Promise<string> => {
      socket.write(encodeCommand(command));
      const reply = await reader.line();
      if (reply.startsWith('-') && !mayFail) throw new ErrorReply(reply.slice(1));
      return reply;
    };
    await ask(loginOf(this.node) ?? ['PING']);
    await ask(['REPLCONF', 'capa', 'eof', 'capa', 'psync2']);
    // Valkey sends the expiry times of hash fields only to a replica of version 9. Redis does not know the option.
    await ask(['REPLCONF', 'version', '9.0.0'], { mayFail: true });
    return { reader, reply: await ask(psync) };
  }

  /** After a diskless transfer, the primary starts its stream only at the first ACK. */
  #startAcks(): void {
    const ack = () => this.#socket?.write(encodeCommand(['REPLCONF', 'ACK', String(this.appliedOffset)]));
    if (!this.#isClosed) this.#acks = setInterval(ack, ACK_INTERVAL_MS);
    ack();
  }

  #disconnect(): void {
    clearInterval(this.#acks);
    this.#socket?.destroy();
  }
}

/** A diskless transfer has no length, and ends with the random mark that it announced. */
async function receiveUntilMark(reader: RespReader, file: ImportFile, mark: Buffer): Promise<void> {
  let tail: Buffer = Buffer.alloc(0);
  while (!tail.equals(mark)) {
    const bytes = Buffer.concat([tail, await reader.some(Infinity)]);
    const end = Math.max(0, bytes.length - mark.length);
    file.append(bytes.subarray(0, end));
    tail = bytes.subarray(end);
  }
}
