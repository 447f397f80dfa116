/** Remembers which steps of a long campaign have passed, so that `--resume` can go on after an interruption. */
import { appendFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';

export class Progress {
  readonly #path: string;
  readonly #commit: string;
  /** By step, the commit on which it has passed. */
  readonly #passed = new Map<string, string>();

  /** Unless it `resumes`, the earlier results of `steps` are forgotten. Those of other steps stay. */
  constructor(
    path: string,
    { commit, steps, resumes }: { commit: string; steps: readonly string[]; resumes: boolean },
  ) {
    this.#path = path;
    this.#commit = commit;
    const lines = existsSync(path) ? readFileSync(path, 'utf8').split('\n') : [];
    // The last line is empty, or was cut off.
    for (const [passedOn, step] of lines.slice(0, -1).map((line) => line.split('\t')))
      if (resumes || !steps.includes(step)) this.#passed.set(step, passedOn);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, Array.from(this.#passed, ([step, passedOn]) => `${passedOn}\t${step}\n`).join(''));
  }

  /** The commit on which the step has passed. Undefined if it has yet to run. */
  passedOn(step: string): string | undefined {
    return this.#passed.get(step);
  }

  pass(step: string): void {
    this.#passed.set(step, this.#commit);
    appendFileSync(this.#path, `${this.#commit}\t${step}\n`);
  }
}
