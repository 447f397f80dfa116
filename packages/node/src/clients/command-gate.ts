/**
 * Decides whether a connection may take its next command. It may not while it is at one of its own limits, while
 * clients are paused (client-pause.ts), or while the node is overloaded (admission.ts).
 */
import type { Command } from '@kvd/redis';
import * as limits from '../settings/client-limits.ts';
import type { CommandScheduler, SchedulerContext } from './command-scheduler.ts';
import { isOnKeys } from './command-intake.ts';
import { isHeldBack } from './paused-commands.ts';

/** A connection that has waited for admission may start this many commands, so that pipelines still form batches. */
const ADMITTED_AT_ONCE = 16;

interface GateContext extends SchedulerContext {
  readonly scheduler: CommandScheduler;
}

export class CommandGate {
  awaitsAdmission = false;
  readonly #context: GateContext;
  readonly #onUnpaused: () => void;
  /** The number of commands that may still start ahead of the connections that wait for admission. */
  #credit = 0;

  constructor(context: GateContext, onUnpaused: () => void) {
    this.#context = context;
    this.#onUnpaused = onUnpaused;
  }

  /** Whether another command may be decoded. */
  hasCapacity(): boolean {
    const { output, replies, scheduler, session } = this.#context;
    if (scheduler.barrier !== undefined || this.awaitsAdmission) return false;
    const inFlight = replies.commands.length;
    if (!session.authenticated) return inFlight === 0 && output.bytes <= limits.UNAUTHENTICATED_OUTPUT_BYTES;
    if (output.bytes > limits.OUTPUT_PAUSE_BYTES || output.isTooLarge) return false;
    if (inFlight === 0) return true;
    return (
      inFlight < limits.IN_FLIGHT_MAX &&
      inFlight * scheduler.expectedBytes <= limits.EXPECTED_BYTES_MAX &&
      replies.requestBytes <= limits.REQUESTS_PAUSE_BYTES &&
      !session.clients.requests.isTooLarge(replies.requestBytes) &&
      (scheduler.load === 0 || this.#isWithinShare)
    );
  }

  /** Whether the connection may start this command now. If not, the connection is woken when it should ask again. */
  admits(args: Command): boolean {
    const { scheduler, services, session } = this.#context;
    const { admission, pause } = session.clients;
    // An unauthenticated client gets its error at once.
    if (!session.authenticated) return true;
    if (pause.isOn && isHeldBack(services, pause.mode, args, session.queued?.commands)) {
      pause.hold(this.#onUnpaused);
      return false;
    }
    if (this.#credit > 0) this.#credit--;
    // Commands without keys never wait here, so PING, INFO and administration work under any load.
    else if (
      scheduler.load === 0 &&
      !this.#isWithinShare &&
      !session.isClientGone &&
      isOnKeys(services.commandTable, session, args)
    ) {
      this.awaitsAdmission = true;
      admission.wait(this.#onAdmitted, services, Math.min(session.usage.cost, ADMITTED_AT_ONCE));
    }
    return !this.awaitsAdmission;
  }

  leaveQueue(): void {
    this.awaitsAdmission = false;
    this.#context.session.clients.admission.forget(this.#onAdmitted);
  }

  close(): void {
    this.leaveQueue();
    this.#context.session.clients.pause.forget(this.#onUnpaused);
  }

  get #isWithinShare(): boolean {
    const { load, mode } = this.#context.scheduler;
    const { admission } = this.#context.session.clients;
    return admission.admits(load) || (this.#credit > 0 && admission.hasCapacity) || mode === 'refusing';
  }

  readonly #onAdmitted = (): void => {
    this.awaitsAdmission = false;
    this.#credit = ADMITTED_AT_ONCE;
    this.#context.turn.grant();
    this.#credit = 0;
  };
}
