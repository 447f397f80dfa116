/** The value of `notify-keyspace-events`. */

/** The classes that `A` stands for. `d`, for modules, has the events of JSON documents. */
const ALL = 'g$lshzxetd';
export const EVENT_FLAGS = `A${ALL}nKE`;

/** The flags with `A` written out, in the order of Redis. Undefined if one is unknown. */
export function readEventFlags(text: string): string | undefined {
  if (text.length > 256 || [...text].some((flag) => !EVENT_FLAGS.includes(flag))) return undefined;
  const given = text.replaceAll('A', ALL);
  return [...EVENT_FLAGS].filter((flag) => given.includes(flag)).join('');
}

export function shortEventFlags(flags: string): string {
  return flags.replace(ALL, 'A');
}
