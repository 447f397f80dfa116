/**
 * Lets the processes of one job take short turns. A shared machine changes its speed from second to second, which then
 * affects them alike. A task asks for a turn on stdout and waits for a byte on stdin. It is stopped meanwhile, so that
 * its compactions do not run in another task's turn.
 */
import type { ChildProcess } from 'node:child_process';
import { readSync, writeSync } from 'node:fs';

export const TURN_MS = 50;
/** White space, so that the task's output is still JSON. */
const REQUEST = ' ';

/** The side of a task. */
export class TaskClock {
  readonly #isTakingTurns: boolean;
  #waitedMs = 0;
  #turnEndMs = Number.POSITIVE_INFINITY;

  constructor(isTakingTurns: boolean) {
    this.#isTakingTurns = isTakingTurns;
  }

  /** Stands still while the task waits for a turn. */
  readonly now = (): number => performance.now() - this.#waitedMs;

  waitForTurn(): void {
    if (!this.#isTakingTurns) return;
    const nowMs = this.now();
    writeSync(1, REQUEST);
    if (readSync(0, Buffer.alloc(1)) === 0) throw new Error('the benchmark has ended');
    this.#waitedMs = performance.now() - nowMs;
    this.#turnEndMs = nowMs + TURN_MS;
  }

  passTurnIfOver(nowMs: number): void {
    if (nowMs >= this.#turnEndMs) this.waitForTurn();
  }
}

/** Starts at most one task, and reports its process. It must not reject. */
export type Participant = (onSpawn: (child: ChildProcess) => void) => Promise<void>;

/** The participants start together. The first turn begins when each has asked for one or has ended. */
export async function takeTurns(participants: readonly Participant[]): Promise<void> {
  const queue = await Promise.all(participants.map(start));
  while (queue.length > 0) {
    const turn = queue.shift();
    if (turn !== undefined) queue.push(await turn());
  }
}

/** Runs one turn. It resolves to the next one, or to `undefined` if the participant has ended. */
type Turn = () => Promise<Turn | undefined>;

function start(participant: Participant): ReturnType<Turn> {
  let endTurn: (next: Turn | undefined) => void;
  const turnEnd = (): ReturnType<Turn> =>
    new Promise((resolve) => {
      endTurn = resolve;
    });
  const first = turnEnd();
  const onSpawn = (child: ChildProcess): void => {
    const turn: Turn = () => {
      child.kill('SIGCONT');
      child.stdin?.write(REQUEST);
      return turnEnd();
    };
    child.stdout?.on('data', (chunk: Buffer) => {
      if (chunk.toString() !== REQUEST) return;
      child.kill('SIGSTOP');
      endTurn(turn);
    });
  };
  void participant(onSpawn).then(() => endTurn(undefined));
  return first;
}
