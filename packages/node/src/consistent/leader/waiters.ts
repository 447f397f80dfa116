/** The blocked clients of all nodes, by key, in the order of their arrival at the leader. */
import type { Command } from '@kvd/redis';
import { type Binary, binaryOf } from '../pages/binary.ts';
import type { WaitRequest } from '../protocol.ts';
import type { Task } from './sessions.ts';

/** `absent`: the client's node does not respond, so an element given to it could be lost. */
export type AttemptOutcome = 'served' | 'nothing' | 'absent' | 'later';

export class Waiters {
  readonly #byKey = new Map<Binary, Map<Task, Command>>();
  /** Keys whose waiters may find something. */
  readonly #ready = new Set<Binary>();

  add(task: Task, wait: WaitRequest): void {
    task.state = 'waiting';
    task.wait = wait;
    for (const attempt of wait.attempts) {
      const key = binaryOf(attempt.key);
      const command = attempt.command.length > 0 ? attempt.command : wait.attempts[0]?.command;
      this.#byKey.set(key, (this.#byKey.get(key) ?? new Map()).set(task, command));
    }
  }

  remove(task: Task): void {
    if (task.wait === undefined) return;
    for (const attempt of task.wait.attempts) {
      const key = binaryOf(attempt.key);
      const waiting = this.#byKey.get(key);
      if (waiting?.delete(task) && waiting.size === 0) this.#byKey.delete(key);
    }
    task.wait = undefined;
  }

  get isEmpty(): boolean {
    return this.#byKey.size === 0;
  }

  get all(): ReadonlySet<Task> {
    return new Set(this.#byKey.values().flatMap((waiting) => waiting.keys()));
  }

  get hasWoken(): boolean {
    return this.#ready.size > 0;
  }

  wake(key: Binary): void {
    if (this.#byKey.has(key)) this.#ready.add(key);
  }

  wakeAll(): void {
    for (const key of this.#byKey.keys()) this.#ready.add(key);
  }

  /** Tries the waiters of the woken keys. An attempt may wake more keys. After `later`, the next call goes on. */
  serve(attempt: (task: Task, command: Command, key: Binary) => AttemptOutcome): void {
    if (this.#ready.size === 0) return;
    for (const key of this.#ready) {
      this.#ready.delete(key);
      const emptyQueues = new Set<string | undefined>();
      for (const [task, command] of this.#byKey.get(key) ?? []) {
        const { queue } = task.wait as WaitRequest;
        if (emptyQueues.has(queue)) continue;
        const outcome = attempt(task, command, key);
        if (outcome === 'later') return this.wake(key);
        if (outcome === 'nothing' && queue !== undefined) emptyQueues.add(queue);
      }
    }
  }
}
