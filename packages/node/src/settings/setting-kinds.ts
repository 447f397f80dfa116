/** What the declaration of a setting holds, and a builder for each kind of value. */

/** Decides how a value may be written on the command line. */
export type Form =
  'number' | 'size' | 'milliseconds' | 'boolean' | 'yes-no' | 'choice' | 'host' | 'list' | 'path' | 'text';

export interface Rule<Value = unknown> {
  /** Completes the sentence "it must be …". */
  readonly allowed: string;
  readonly accepts: (value: unknown) => value is Value;
}

export interface Kind<Value = unknown> extends Rule<Value> {
  /** For `--help`. */
  readonly description: string;
  readonly placeholder: string;
  readonly form: Form;
  /** The value is never shown, nor given to another process as an argument. */
  readonly isSecret?: boolean;
  /** A wider rule for programs that embed a node. */
  readonly inCode?: Rule;
}

export interface Declaration extends Kind {
  /** The name of the flag, if that is not the field's name in kebab case. */
  readonly name?: string;
  /** Another name of the flag. */
  readonly alias?: string;
  readonly defaultValue?: unknown;
  readonly isRequired?: boolean;
}

export type Declarations = Readonly<Record<string, Declaration>>;
export type ValueOf<Declared> = Declared extends Rule<infer Value> ? Value : never;

export const PORT_MAX = 65_535;
/** The same limit as in Redis. */
export const PASSWORD_CHARACTERS_MAX = 512;

/** For a text that the node parses, because the parser gives the better error. */
export const ANY_TEXT: Rule = { allowed: 'a string', accepts: (value) => typeof value === 'string' };

export function nameOf(field: string, { name }: Declaration): string {
  return name ?? field.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}

export function isNumeric({ form }: Kind): boolean {
  return form === 'number' || form === 'size' || form === 'milliseconds';
}

export function range(least: number, most: number): Rule<number> {
  return {
    allowed: `a whole number from ${least} to ${most}`,
    accepts: (value): value is number => Number.isSafeInteger(value) && Number(value) >= least && Number(value) <= most,
  };
}

export function wholeNumber(least: number, most: number, placeholder: string, description: string): Kind<number> {
  return { ...range(least, most), description, placeholder, form: 'number' };
}

export function size(least: number, most: number, description: string): Kind<number> {
  return { ...wholeNumber(least, most, 'bytes', description), form: 'size' };
}

export function milliseconds(least: number, most: number, description: string): Kind<number> {
  return { ...wholeNumber(least, most, 'ms', description), form: 'milliseconds' };
}

export function port(least: 0 | 1, description: string): Kind<number> {
  return wholeNumber(least, PORT_MAX, 'port', description);
}

export function text(
  pattern: Pick<RegExp, 'test'>,
  allowed: string,
  placeholder: string,
  description: string,
): Kind<string> {
  const accepts = (value: unknown): value is string => typeof value === 'string' && pattern.test(value);
  return { accepts, allowed, description, placeholder, form: 'text' };
}

export function list(pattern: RegExp, allowed: string, placeholder: string, description: string): Kind<string> {
  return { ...text(pattern, allowed, placeholder, description), form: 'list', inCode: ANY_TEXT };
}

export function identifier(lengthMax: number, placeholder: string, description: string): Kind<string> {
  const pattern = new RegExp(`^[A-Za-z0-9._-]{1,${lengthMax}}$`);
  return text(pattern, `1 to ${lengthMax} characters of A-Z a-z 0-9 . _ -`, placeholder, description);
}

export function host(description: string): Kind<string> {
  return { ...text(/^\S+$/, 'a host name or an address', 'host', description), form: 'host' };
}

export function path(kind: 'file' | 'directory', description: string): Kind<string> {
  return { ...text(/\S/, `the path of a ${kind}`, kind, description), form: 'path' };
}

export function secret(least: number, placeholder: string, description: string): Kind<string> {
  const test = ({ length }: string): boolean => length >= least && length <= PASSWORD_CHARACTERS_MAX;
  return {
    ...text({ test }, `${least} to ${PASSWORD_CHARACTERS_MAX} characters`, placeholder, description),
    isSecret: true,
  };
}

export function choice<const Word extends string>(
  words: readonly Word[],
  description: string,
  placeholder = words.join('|'),
): Kind<Word> {
  const accepts = (value: unknown): value is Word => words.some((word) => word === value);
  return { accepts, allowed: `one of ${words.join(', ')}`, description, placeholder, form: 'choice' };
}

/** A flag with the value `yes` or `no`. */
export function onByDefault(description: string): Kind<'yes' | 'no'> & { readonly defaultValue: 'yes' } {
  return { ...choice(['yes', 'no'], description), allowed: 'yes or no', form: 'yes-no', defaultValue: 'yes' };
}

/** A flag without a value. In the environment and the config file it is `true` or `false`. */
export function offByDefault(description: string): Kind<boolean> & { readonly defaultValue: false } {
  const accepts = (value: unknown): value is boolean => typeof value === 'boolean';
  return { accepts, allowed: 'true or false', description, placeholder: 'yes', form: 'boolean', defaultValue: false };
}
