/**
 * Serves blocked clients within the write that wakes them. One that needs other shards too is only woken, and its
 * entry node makes the attempt in a request of its own. So does one whose keys are always locked.
 */
import type { Command } from '@kvd/redis';
import { encoded, isNothing } from '../../database/encoded-replies.ts';
import { ONCE_SPEC } from '../../database/executor/internal-commands.ts';
import { ONCE } from '../../database/executor/request-record.ts';
import { type Binary, binaryOf, bufferOf } from '../pages/binary.ts';
import type { Result, WaitRequest } from '../protocol.ts';
import { ELSEWHERE } from '../store/scope.ts';
import type { AcrossShards } from '../transactions/across-shards.ts';
import { Locked } from '../transactions/locks.ts';
import { refusal } from '../transactions/shard.ts';
import type { Task } from './sessions.ts';
import type { TransactionRunner } from './transaction-runner.ts';
import type { AttemptOutcome } from './waiters.ts';

const UNBLOCKED = refusal(
  'UNBLOCKED kvd: the database has become a standby, and takes no writes; connect to the database that does',
);

interface Parts {
  readonly runner: TransactionRunner;
  readonly across: AcrossShards | undefined;
  readonly isFull: () => boolean;
  readonly hold: (task: Task, results: readonly Result[]) => void;
}

export class BlockedClients {
  readonly #parts: Parts;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /** Returns true if the client now waits. */
  add(task: Task, request: WaitRequest): boolean {
    this.#parts.runner.waiters.add(task, request);
    for (const { key, command } of request.attempts)
      if (task.state === 'waiting' && command.length > 0) this.#serves(task, command, binaryOf(key));
    return task.state === 'waiting';
  }

  /** Call it when the database stops taking writes. Its blocked clients would otherwise wait for ever. */
  unblockAll(): void {
    for (const task of this.#parts.runner.waiters.all) this.#parts.hold(task, [UNBLOCKED]);
  }

  readonly attempt = (task: Task, command: Command, key: Binary): AttemptOutcome => {
    if (this.#parts.isFull()) return 'later';
    if (task.session.isAbsent) return 'absent';
    return this.#serves(task, command, key) ? 'served' : 'nothing';
  };

  #serves(task: Task, command: Command, key: Binary): boolean {
    const { across, runner } = this.#parts;
    if (across?.owns(bufferOf(key)) === false) return false;
    try {
      const isServed = this.#try(task, command, key);
      task.lockWaits = 0;
      return isServed;
    } catch (error) {
      if (error !== ELSEWHERE && !(error instanceof Locked)) throw error;
      if (error instanceof Locked && error.holder === runner.held) {
        error.holder.waiting.unshift(() => runner.waiters.wake(key));
        return false;
      }
      const mayWait = error instanceof Locked && (error.holder.doubt !== undefined || !task.countLockWait());
      if (mayWait) across?.wakeLater(key, error.holder);
      else this.#sendBack(task, key);
      return false;
    }
  }

  /** Returns true if the client is served. Throws ELSEWHERE or Locked. */
  #try(task: Task, command: Command, key: Binary): boolean {
    const [{ runner, across, hold }, { protocol }] = [this.#parts, task.wait as WaitRequest];
    if (across?.waitsElsewhere(task)) {
      if (runner.wouldServe(command, protocol)) this.#sendBack(task, key);
      return false;
    }
    const { arity } = ONCE_SPEC;
    const commands = command[0]?.equals(ONCE) ? [command.slice(0, arity), command.slice(arity)] : [command];
    const result = runner.run(task, { commands, watched: [] }, protocol) as Result;
    if (isNothing(encoded(result.replies.at(0) as Buffer))) return false;
    hold(task, [result]);
    return true;
  }

  /** Its pop wakes the next client. If it never pops, the tick does. */
  #sendBack(task: Task, key: Binary): void {
    this.#parts.hold(task, [{ status: 'changed', replies: [bufferOf(key)] }]);
    this.#parts.across?.wakeLater(key);
  }
}
