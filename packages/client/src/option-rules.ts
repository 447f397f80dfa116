/** Checks options at run time. A misspelled option must fail, because a write without it would mean something else. */

export interface OptionRule {
  /** Completes the sentence "the option must be …". */
  readonly expected: string;
  accepts(value: unknown): boolean;
}

export type OptionRules<Options> = { readonly [Name in keyof Options]-?: OptionRule };

export const COUNT: OptionRule = {
  expected: 'a whole number',
  accepts: (value) => Number.isSafeInteger(value) && (value as number) >= 0,
};
export const TEXT: OptionRule = { expected: 'a string', accepts: (value) => typeof value === 'string' };
export const FLAG: OptionRule = { expected: 'true or false', accepts: (value) => typeof value === 'boolean' };
export const FUNCTION: OptionRule = { expected: 'a function', accepts: (value) => typeof value === 'function' };
export const BYTES: OptionRule = {
  expected: 'a string or a Buffer',
  accepts: (value) => typeof value === 'string' || value instanceof Uint8Array,
};

export function oneOf(...choices: readonly string[]): OptionRule {
  return { expected: `one of ${choices.join(', ')}`, accepts: (value) => choices.includes(value as string) };
}

/** Throws TypeError unless `options` is an object whose options all have a rule and follow it. Undefined ones are skipped. */
export function checkOptions(options: unknown, rules: Readonly<Record<string, OptionRule>>): void {
  const names = (): string[] => Object.keys(rules);
  if (Object.prototype.toString.call(options) !== '[object Object]')
    throw new TypeError(`the options must be an object with any of ${names().join(', ')}`);
  for (const [name, value] of Object.entries(options as object)) {
    const rule = Object.hasOwn(rules, name) ? rules[name] : undefined;
    if (rule === undefined) {
      const meant = names().find((each) => each.toLowerCase() === name.toLowerCase());
      const advice = meant === undefined ? `this call takes ${names().join(', ')}` : `write it as ${meant}`;
      throw new TypeError(`the option ${name} is unknown; ${advice}`);
    }
    if (value !== undefined && !rule.accepts(value)) throw new TypeError(`the option ${name} must be ${rule.expected}`);
  }
}
