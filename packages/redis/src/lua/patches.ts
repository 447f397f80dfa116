/**
 * Fixes for the stock Lua 5.1.5 that kvd depends on, applied to its WebAssembly code when it is loaded. Redis has made the
 * same fixes in its copy of the C source. `wasm-objdump -d` shows the instructions around each patch.
 *
 * The patches fit only the build in wasmoon-lua5.1 1.18.10. An update of that package must find each of them again.
 */
import { Buffer } from 'node:buffer';

/** Instructions in hex, separated by spaces. `find` must occur exactly once in the module. */
interface Patch {
  readonly name: string;
  readonly find: string;
  readonly replace: string;
}

/** `hash = rotl((hash ^ the word at string + left + offset) * 0x2c1b3c6d, 15)`, with the hash on the stack. */
const mixWord = (offset: string): string => `2001 2003 6a 2800${offset} 73 41edf8ece002 6c 410f 77`;
const HASH_BY_WORDS = [
  // if (left > 1024) do { left -= 16
  '2003 418008 4b 0440 0340 2003 4110 6b 2103',
  `2004 ${['00', '04', '08', '0c'].map(mixWord).join(' ')} 2104`,
  // } while (left > 32)
  '2003 4120 4b 0d00 0b 0b',
].join(' ');

const PATCHES: readonly Patch[] = [
  // Lua hashes at most 32 bytes of a string. Long strings that differ only elsewhere, such as jobs in JSON, all collide,
  // and creating n of them takes n² comparisons. The number of skipped bytes changes from `length >> 5` to 0.
  { name: 'luaS_newlstr', find: '2002 4105 76 2205 4b', replace: '4100 2205 4b' },
  // Lua's loop takes a step for each byte, and `s = s .. x` hashes all of `s` each time. A new loop before it hashes 16
  // bytes in a step, and leaves it at most the first 32. Strings of up to 1 KiB keep Redis's hash, and so their order
  // as keys of a table.
  {
    name: 'the loop of luaS_newlstr',
    find: '417f 73 2107 2002 2103 0340',
    replace: `417f 73 2107 2002 2103 ${HASH_BY_WORDS} 0340`,
  },
  // CVE-2025-46817: the number of results overflows, and `unpack` writes past the stack. The check `last - first >= 0`
  // changes to an unsigned `last - first < 8000`, which is the most that the stack takes.
  { name: 'luaB_unpack', find: '2003 2001 6b 2202 4100 4e 0440', replace: '2003 2001 6b 2202 41c03e 49 0440' },
  // CVE-2014-5461: a call of a vararg function copies its parameters past the stack. The reserved space changes from
  // `maxstacksize` to `maxstacksize + numparams`.
  { name: 'luaD_precall', find: '220b 2d004b 2206', replace: '220b 2d004b 200b 2d0049 6a 2206' },
];

/** Takes the bodies of all functions. Throws if they are not those of the expected build. */
export function withPatches(bodies: readonly Buffer[]): readonly Buffer[] {
  return PATCHES.reduce(withPatch, bodies);
}

function withPatch(bodies: readonly Buffer[], { name, find, replace }: Patch): readonly Buffer[] {
  const old = bytesOf(find);
  const [body, other] = bodies.filter((each) => each.includes(old));
  if (body === undefined || other !== undefined || body.indexOf(old) !== body.lastIndexOf(old))
    throw new Error(`cannot patch ${name} in Lua; install the version of wasmoon-lua5.1 that @kvd/redis requires`);
  const at = body.indexOf(old);
  const patched = Buffer.concat([body.subarray(0, at), bytesOf(replace), body.subarray(at + old.length)]);
  return bodies.with(bodies.indexOf(body), patched);
}

function bytesOf(instructions: string): Buffer {
  return Buffer.from(instructions.replaceAll(' ', ''), 'hex');
}
