/**
 * Joins the state machines of a node to the world: an event comes in, a machine decides, and its effects are carried out.
 *
 *   transport ──► the handler of the message's kind ─┐               ┌─► transport
 *   alarm     ──► `tick` of each participant         ├─► machine ─► effects ─► alarm
 *   requests  ──► `endTurn` of each participant     ─┘               └─► later events
 *
 * One event runs to its end before the next. A message to this very node waits until its sender has returned, so that no
 * machine is entered twice. If an event throws, the waiting ones are dropped: the node is broken, and its process ends.
 */
import type { HealthMessage, MemberView, Message } from '@kvd/replication';
import { PauseDetector } from '@kvd/replication/internal';
import { LONG_WORK_MS } from '../../peers/peer-health.ts';
import type { Transport } from '../../peers/transport.ts';
import type { Runtime } from '../../runtime/runtime.ts';
import type { PlacementChanged } from '../placement.ts';
import type { Effects } from './effects.ts';
import { StreamIds, type StreamKind } from './stream-ids.ts';
import { WakeTimer } from './wake-timer.ts';

/** The most turns of the event loop by which a tick is postponed. */
const TICKS_PUT_OFF_MAX = 200;
/** After a pause of this length, writes meant for this node may have gone to others. */
const PAUSE_MS = 500;
/** The alarm is always due within this time, so every pause that outlasts an entry node's timeout is noticed. */
const BEAT_MS = 250;

/** A group of machines, such as a kind of database. The driver knows it only through these calls, which are events. */
export interface Participant {
  connected?(node: string, now: number): void;
  disconnected?(node: string, now: number): void;
  /** The connection that carries the node's requests has opened or closed. */
  calledBy?(node: string, isThere: boolean, now: number): void;
  ringChanged?(change: PlacementChanged, now: number): void;
  /** Gossip has brought news of another member. */
  memberChanged?(member: MemberView, before: MemberView | undefined, now: number): void;
  /** These members have become slow. */
  slowed?(members: readonly string[], now: number): void;
  /** A member measures this node's speed. It waits for the reply. */
  probed?(from: string, probe: HealthMessage): void;
  /** For a gossip message to that node: the members that lack writes which this node holds. */
  keeping?(to: string): readonly string[];
  /** The same list from another member's gossip. */
  keepingReported?(from: string, keeping: readonly string[], now: number): void;
  /** The process has resumed after a pause. */
  resumed?(now: number): void;
  tick?(now: number): void;
  /** Sends what this turn has gathered. It is no event, so that it can run several in a row. */
  endTurn?(now: number): void;
  /** Ends all requests in flight, and refuses later ones. */
  stopRequests?(): void;
  stop?(): void;
}

/** `sentAt` is a hybrid time. The handler is not within an event. */
type MessageHandler = (from: string, message: Message, sentAt: number, now: number) => void;

export class Driver implements Effects {
  /** From the lowest layer to the highest. */
  readonly participants: Participant[] = [];
  isStopped = false;
  /** When this node or another one last did long work. */
  longWorkMs = -Infinity;
  readonly #self: string;
  readonly #runtime: Runtime;
  readonly #transport: Transport;
  readonly #handlers = new Map<Message['kind'], MessageHandler>();
  readonly #streams = new StreamIds();
  readonly #alarm: WakeTimer;
  /** The first `#eventCount` entries wait. The array keeps its length, because one that is cut gives up its memory. */
  readonly #events: ((() => void) | undefined)[] = [];
  #eventCount = 0;
  #isInEvent = false;
  readonly #pauses = new PauseDetector(PAUSE_MS);
  /** Only the pauses in which peers heard nothing of this node. It announces its long work. */
  readonly #silences = new PauseDetector(PAUSE_MS);
  #nextBeatMs = 0;
  #ticksPutOff = 0;
  #isFlushAsked = false;

  constructor(self: string, runtime: Runtime, transport: Transport) {
    this.#self = self;
    this.#runtime = runtime;
    this.#transport = transport;
    this.#alarm = new WakeTimer(runtime.clock, runtime.timers, (dueMs) => {
      if (!this.isStopped) this.noticePause(this.now(), dueMs);
      this.tick();
    });
  }

  readonly now = (): number => this.#runtime.clock.monotonicMs();
  readonly wakeAt = (at: number): void => this.#alarm.at(at);
  readonly nextStream = (kind: StreamKind): number => this.#streams.next(kind);

  readonly run = (event: () => void): void => {
    if (this.#isInEvent) return void (this.#events[this.#eventCount++] = event);
    this.#isInEvent = true;
    try {
      event();
      for (let next = 0; next < this.#eventCount; next++) (this.#events[next] as () => void)();
    } finally {
      while (this.#eventCount > 0) this.#events[--this.#eventCount] = undefined;
      this.#isInEvent = false;
    }
  };

  /** Calls each participant, within one event. */
  tell(event: (participant: Participant, now: number) => void): void {
    if (this.isStopped) return;
    this.run(() => {
      const now = this.now();
      for (const participant of this.participants) event(participant, now);
    });
  }

  readonly send = (to: string, message: Message): void => {
    if (to === this.#self) this.run(() => this.#handlers.get(message.kind)?.(to, message, 0, this.now()));
    else this.#transport.send(to, message);
  };

  /** `kinds` lists the kinds of message, separated by spaces. Messages without a handler are ignored. */
  handle(kinds: string, handler: MessageHandler): void {
    for (const kind of kinds.split(' ')) this.#handlers.set(kind as Message['kind'], handler);
  }

  /** Takes a message that another node has sent at that hybrid time. */
  receive(from: string, message: Message, sentAt: number): void {
    const handler = this.#handlers.get(message.kind);
    if (this.isStopped || handler === undefined) return;
    const now = this.now();
    this.#runtime.doing?.(message.kind, now);
    handler(from, message, sentAt, now);
    this.#runtime.doing?.('');
  }

  /** Call it now and then while one request holds the event loop. */
  working(isAnnounced: boolean): void {
    if (isAnnounced) this.noticeSilence(this.now());
    this.#runtime.relieveMemory?.();
    if ((this.#runtime.workedMs?.() ?? 0) >= LONG_WORK_MS) this.longWorkMs = this.now();
  }

  /**
   * Incoming messages are handled first, so that no peer counts as silent while its answer waits here. A flood of
   * messages postpones the tick only up to a limit.
   */
  tick(): void {
    if (this.isStopped) return;
    if (this.#transport.isBehind && this.#ticksPutOff < TICKS_PUT_OFF_MAX) {
      this.#ticksPutOff++;
      return this.#runtime.timers.defer(() => this.tick());
    }
    this.#ticksPutOff = 0;
    this.#runtime.doing?.('membership');
    this.tell((participant, now) => {
      if (now >= this.#nextBeatMs) this.#alarm.at((this.#nextBeatMs = now + BEAT_MS));
      participant.tick?.(now);
    });
    this.#runtime.doing?.('');
  }

  /** When the last pause that has been noticed ended. */
  get resumedMs(): number {
    return this.#pauses.resumedMs;
  }

  readonly noticePause = (now: number, dueMs: number = this.#alarm.dueMs): number => {
    this.noticeSilence(now, dueMs);
    const pauseMs = this.#pauses.check(now, dueMs);
    this.#pauses.running(now);
    if (pauseMs === 0) return this.#pauses.resumedMs;
    this.onPause();
    this.tell((participant) => participant.resumed?.(now));
    return now;
  };

  /** Called as soon as a pause is noticed, even within an event. */
  onPause = (): void => {};

  readonly noticeSilence = (now: number, dueMs: number = this.#alarm.dueMs): number => {
    this.#silences.check(now, dueMs);
    this.#silences.running(now);
    return this.#silences.resumedMs;
  };

  readonly flushSoon = (): void => {
    if (this.#isFlushAsked) return;
    this.#isFlushAsked = true;
    this.#runtime.timers.defer(this.#flush);
  };

  readonly #flush = (): void => {
    this.endTurn();
    if (!this.isStopped) this.#transport.flush();
  };

  /** The transport is about to write. Higher layers go first, because their work makes messages for the lower ones. */
  endTurn(): void {
    if (!this.#isFlushAsked || this.isStopped) return;
    this.#isFlushAsked = false;
    const now = this.now();
    this.#runtime.doing?.('requests', now);
    for (let i = this.participants.length - 1; i >= 0; i--) this.participants[i]?.endTurn?.(now);
    this.#runtime.doing?.('');
  }

  stopRequests(): void {
    for (const participant of this.participants.toReversed()) participant.stopRequests?.();
  }

  stop(): void {
    if (this.isStopped) return;
    this.run(() => this.stopRequests());
    this.tell((participant) => participant.stop?.());
    this.isStopped = true;
    this.#alarm.stop();
  }
}
