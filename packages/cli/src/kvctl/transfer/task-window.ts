/** Runs tasks side by side, up to a count and a total size. Each producer may exceed them by one task. */

const TASKS_MAX = 256;
const BYTES_MAX = 16 * 1024 * 1024;

export class TaskWindow {
  readonly #tasksMax: number;
  #tasks = 0;
  #sizeBytes = 0;
  #failure: { readonly error: unknown } | undefined;
  #waiting: (() => void)[] = [];

  constructor(tasksMax: number = TASKS_MAX) {
    this.#tasksMax = tasksMax;
  }

  /** Starts the task, and resolves when there is space for another. Throws the error of any task that has failed. */
  async add(task: () => Promise<unknown>, sizeBytes = 0): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure.error;
    this.#tasks++;
    this.#sizeBytes += sizeBytes;
    void task()
      .catch((error: unknown) => {
        this.#failure ??= { error };
      })
      .then(() => {
        this.#tasks--;
        this.#sizeBytes -= sizeBytes;
        for (const wake of this.#waiting.splice(0)) wake();
      });
    await this.#until(() => this.#tasks < this.#tasksMax && this.#sizeBytes < BYTES_MAX);
  }

  /** Waits for all tasks. Throws the error of any task that has failed. */
  drain(): Promise<void> {
    return this.#until(() => this.#tasks === 0);
  }

  async #until(isReady: () => boolean): Promise<void> {
    while (this.#failure === undefined && !isReady()) await new Promise<void>((wake) => this.#waiting.push(wake));
    if (this.#failure !== undefined) throw this.#failure.error;
  }
}
