/** What this node has noted of commands that took long: the slow log, and the highest latency of a second, as in Redis. */
import { Buffer } from 'node:buffer';
import type { LiveSettings } from '../settings/live-settings.ts';

/** As in Redis, the log keeps a limited number of a command's arguments, and of bytes of each. */
const WORDS_MAX = 32;
const WORD_BYTES_MAX = 128;
const EVENTS_MAX = 160;
/** Under overload every command is slow. Beyond this many in a second, only one that is slower than all of them is logged. */
const PER_SECOND_MAX = 256;

export interface SlowCommand {
  readonly id: number;
  /** Seconds since 1970. */
  readonly atS: number;
  readonly tookUs: number;
  readonly words: readonly Buffer[];
  readonly address: string;
  readonly clientName: string;
}

export interface LatencyEvent {
  /** Seconds since 1970; one event each. */
  readonly atS: number;
  readonly tookMs: number;
}

export interface Finished {
  readonly args: readonly Buffer[];
  readonly tookMs: number;
  readonly wallMs: number;
  readonly address: string;
  readonly clientName: string;
}

export class SlowLog {
  readonly #settings: LiveSettings;
  /** The newest first. */
  #commands: SlowCommand[] = [];
  #events: LatencyEvent[] = [];
  #nextId = 0;
  /** The longest since the events were last cleared, milliseconds. */
  worstMs = 0;
  #second = { untilMs: 0, commands: 0, slowestMs: 0 };

  constructor(settings: LiveSettings) {
    this.#settings = settings;
  }

  /** Whether to call `note` for a command that has ended at `nowMs`. It is cheap, since it is asked of every command. */
  admits(tookMs: number, nowMs: number): boolean {
    const { slowLogSlowerThanUs, slowLogLengthMax, latencyThresholdMs } = this.#settings;
    const isSlow = slowLogSlowerThanUs >= 0 && tookMs * 1000 >= slowLogSlowerThanUs;
    if (!isSlow && !(latencyThresholdMs > 0 && tookMs >= latencyThresholdMs)) return false;
    if (nowMs >= this.#second.untilMs) this.#second = { untilMs: nowMs + 1000, commands: 0, slowestMs: 0 };
    const second = this.#second;
    const isSlowest = tookMs > second.slowestMs;
    if (isSlowest) second.slowestMs = tookMs;
    // A threshold of 0 asks for every command.
    return ++second.commands <= Math.max(PER_SECOND_MAX, slowLogLengthMax) || isSlowest || slowLogSlowerThanUs === 0;
  }

  note({ args, tookMs, wallMs, address, clientName }: Finished): void {
    const { slowLogSlowerThanUs, slowLogLengthMax, latencyThresholdMs } = this.#settings;
    const atS = Math.floor(wallMs / 1000);
    const tookUs = Math.round(tookMs * 1000);
    if (slowLogSlowerThanUs >= 0 && tookUs >= slowLogSlowerThanUs) {
      this.#commands.unshift({ id: this.#nextId++, atS, tookUs, words: shortened(args), address, clientName });
      if (this.#commands.length > slowLogLengthMax) this.#commands.length = slowLogLengthMax;
    }
    if (latencyThresholdMs > 0 && tookMs >= latencyThresholdMs) this.#event({ atS, tookMs: Math.round(tookMs) });
  }

  get length(): number {
    return this.#commands.length;
  }

  /** The newest commands first. A negative count returns all. */
  commands(count: number): readonly SlowCommand[] {
    return count < 0 ? this.#commands : this.#commands.slice(0, count);
  }

  clear(): void {
    this.#commands = [];
  }

  /** The oldest first. */
  events(): readonly LatencyEvent[] {
    return this.#events;
  }

  clearEvents(): void {
    this.#events = [];
    this.worstMs = 0;
  }

  #event(event: LatencyEvent): void {
    this.worstMs = Math.max(this.worstMs, event.tookMs);
    const last = this.#events.at(-1);
    if (last?.atS === event.atS) {
      if (event.tookMs > last.tookMs) this.#events[this.#events.length - 1] = event;
      return;
    }
    this.#events.push(event);
    if (this.#events.length > EVENTS_MAX) this.#events.shift();
  }
}

function shortened(args: readonly Buffer[]): readonly Buffer[] {
  const shown = args.length > WORDS_MAX ? args.slice(0, WORDS_MAX - 1) : args;
  const words = shown.map((word) => {
    if (word.length <= WORD_BYTES_MAX) return Buffer.from(word);
    const more = Buffer.from(`... (${word.length - WORD_BYTES_MAX} more bytes)`);
    return Buffer.concat([word.subarray(0, WORD_BYTES_MAX), more]);
  });
  if (shown !== args) words.push(Buffer.from(`... (${args.length - shown.length} more arguments)`));
  return words;
}
