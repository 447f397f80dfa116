/** `redis.register_function`, with which the code of a library declares its functions. */
import { FUNCTION, NIL, REGISTRY, STRING, TABLE } from './c-api.ts';
import { raise } from './redis-library.ts';
import { type Stack, VALUE_STEPS } from './stack.ts';

/** Only `no-writes` has an effect. The others are about states that a kvd node does not have. */
export const SCRIPT_FLAGS: readonly string[] = [
  'no-writes',
  'allow-oom',
  'allow-stale',
  'no-cluster',
  'allow-cross-slot-keys',
];
/** Redis has this text for the names of functions too. */
export const BAD_LIBRARY_NAME =
  'Library names can only contain letters, numbers, or underscores(_) and must be at least one character long';

export interface FunctionInfo {
  readonly name: string;
  /** One character for each byte. */
  readonly description?: string;
  readonly flags: readonly string[];
}

interface Registered extends FunctionInfo {
  /** A reference in Lua's registry. */
  readonly callback: number;
}

/** The functions of one library. */
export class Registrations {
  /** By name in lower case. */
  readonly byName = new Map<string, Registered>();
  sizeBytes = 0;
}

/** The memory of one entry beside its texts. */
const ENTRY_BYTES = 256;

const SELF = 'redis.register_function';

/** `functions` is undefined unless a library is being loaded. */
export function registerFunction(stack: Stack, functions: Registrations | undefined): number {
  if (functions === undefined) return raise(stack, `${SELF} can only be called on FUNCTION LOAD command`);
  if (stack.top < 1 || stack.top > 2) raise(stack, `wrong number of arguments to ${SELF}`);
  const registered = stack.top === 1 ? namedArguments(stack) : positionalArguments(stack);
  if (!/^\w+$/.test(registered.name)) raise(stack, BAD_LIBRARY_NAME);
  if (functions.byName.has(registered.name.toLowerCase())) raise(stack, 'Function already exists in the library');
  functions.sizeBytes += ENTRY_BYTES + registered.name.length + (registered.description?.length ?? 0);
  stack.machine.mayHold(functions.sizeBytes);
  functions.byName.set(registered.name.toLowerCase(), registered);
  return 0;
}

function positionalArguments(stack: Stack): Registered {
  if (!stack.isText(1)) raise(stack, `first argument to ${SELF} must be a string`);
  if (stack.type(2) !== FUNCTION) raise(stack, `second argument to ${SELF} must be a function`);
  return { name: stack.text(1), flags: [], callback: referenceToTop(stack) };
}

function namedArguments(stack: Stack): Registered {
  if (stack.type(1) !== TABLE)
    raise(
      stack,
      `calling ${SELF} with a single argument is only applicable to Lua table (representing named arguments).`,
    );
  const given: { -readonly [Name in keyof Registered]?: Registered[Name] } = {};
  for (stack.pushNil(); stack.next(); stack.pop()) {
    if (!stack.isText(-2)) raise(stack, `named argument key given to ${SELF} is not a string`);
    const key = stack.type(-2) === STRING ? stack.text(-2).toLowerCase() : '';
    const mustBe = (type: string): never => raise(stack, `${key} argument given to ${SELF} must be a ${type}`);
    const text = (): string => (stack.isText(-1) ? stack.text(-1) : mustBe('string'));
    if (key === 'function_name') given.name = text();
    else if (key === 'description') given.description = text();
    else if (key === 'callback')
      given.callback = stack.type(-1) === FUNCTION ? referenceToTop(stack) : mustBe('function');
    else if (key === 'flags') given.flags = flagsOnTop(stack);
    else raise(stack, `unknown argument given to ${SELF}`);
  }
  const name = given.name ?? raise(stack, `${SELF} must get a function name argument`);
  const callback = given.callback ?? raise(stack, `${SELF} must get a callback argument`);
  return { flags: [], ...given, name, callback };
}

function flagsOnTop(stack: Stack): readonly string[] {
  if (stack.type(-1) !== TABLE) raise(stack, `flags argument to ${SELF} must be a table representing function flags`);
  const given = new Set<string>();
  for (let position = 1; stack.getItem(-1, position) !== NIL; position++) {
    const flag = stack.text(-1).toLowerCase();
    given.add(SCRIPT_FLAGS.includes(flag) ? flag : raise(stack, 'unknown flag given'));
    stack.machine.spend(VALUE_STEPS);
    stack.pop();
  }
  stack.pop();
  return SCRIPT_FLAGS.filter((flag) => given.has(flag));
}

function referenceToTop(stack: Stack): number {
  stack.pushCopy(-1);
  return stack.api.luaL_ref(stack.state, REGISTRY);
}
