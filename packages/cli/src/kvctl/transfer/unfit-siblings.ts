/** Collects the keys whose siblings a target cannot hold. No tool may drop a sibling unless the user has asked for it. */
import { shown } from '../../byte-text.ts';
import { CliError } from '../../errors.ts';
import type { KeyName } from './key-data.ts';

export const IN_CONSISTENT_DATABASE = 'a consistent database';
export const DROP_ADVICE = '--drop-siblings accepts only the values that GET returns';

export const SEVERAL_TYPES = 'siblings of several types';

const NAMED_MAX = 20;
const KEY_SHOWN_BYTES = 200;

export class UnfitSiblings {
  count = 0;
  readonly #names: string[] = [];
  readonly #what: string;

  constructor(what: 'siblings' | typeof SEVERAL_TYPES = 'siblings') {
    this.#what = what;
  }

  add({ database, key }: KeyName): void {
    if (this.count++ < NAMED_MAX)
      this.#names.push(`"${shown(key.subarray(0, KEY_SHOWN_BYTES))}" of database ${database}`);
  }

  /** Throws CliError CLI_NOT_AVAILABLE if any key was added. `outcome` is a sentence on what the tool has done. */
  check(target: string, outcome: string): void {
    if (this.count === 0) return;
    const subject = this.count === 1 ? '1 key has' : `${this.count} keys have`;
    const more = this.count > NAMED_MAX ? `, and ${this.count - NAMED_MAX} more` : '';
    throw new CliError(
      'CLI_NOT_AVAILABLE',
      `${subject} ${this.#what}, which ${target} cannot hold: ${this.#names.join(', ')}${more}. ${outcome}. Resolve them first ("kvctl conflicts" lists those of a cluster), or ${DROP_ADVICE}`,
    );
  }
}
