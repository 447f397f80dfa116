/** Why a test of Redis's suite does not pass. */

export interface Reason {
  /** `missing`: the test is about something that kvd does not have. `different`: kvd has the command, and answers in another way. */
  readonly kind: 'missing' | 'different';
  /** A sentence for docs/internals/redis-suite.md. */
  readonly why: string;
}

export interface Difference {
  readonly unit: string;
  readonly reason: Reason;
  readonly tests: readonly string[];
  /** The tests are not run: they may wait for ever, pass only by chance, or make later tests fail. */
  readonly isSkipped?: boolean;
}

export const missing = (why: string): Reason => ({ kind: 'missing', why });
export const different = (why: string): Reason => ({ kind: 'different', why });
