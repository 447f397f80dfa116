/**
 * Reads from Linux's page cache without waiting for the disk: `preadv2` with `RWF_NOWAIT`, through `node:ffi`. If a page
 * is missing, the call fails and the kernel starts to read it. So any number of reads overlap without a thread.
 */

import { constants } from 'node:os';

const RWF_NOWAIT = 8;

/**
 * Returns the number of bytes read, which is short if a page is missing. `unsupported` if the file system has no such
 * reads, or the call fails for another reason.
 */
export type ReadCached = (descriptor: number, target: Uint8Array, position: number) => number | 'unsupported';

let loaded: { readonly read: ReadCached | undefined } | undefined;

/** Undefined on other systems, and where the program may not use `node:ffi`. */
export function cachedReader(): ReadCached | undefined {
  loaded ??= { read: process.platform === 'linux' && process.arch.endsWith('64') ? load() : undefined };
  return loaded.read;
}

function load(): ReadCached | undefined {
  const { emitWarning } = process;
  // The module warns that it is experimental. The program has not asked for it, and works without it.
  process.emitWarning = () => {};
  try {
    const { dlopen, getInt32, getRawPointer } = process.getBuiltinModule('node:ffi');
    const { preadv2, __errno_location: errnoLocation } = dlopen(null, {
      __errno_location: { arguments: [], return: 'u64' },
      preadv2: { arguments: ['i32', 'u64', 'i32', 'i64', 'i32'], return: 'i64' },
    }).functions;
    const vector = new BigUint64Array(new ArrayBuffer(16));
    const vectorAddress = getRawPointer(vector);
    const errnoAddress = errnoLocation();
    return (descriptor, target, position) => {
      vector[0] = getRawPointer(target);
      vector[1] = BigInt(target.length);
      const count = Number(preadv2(descriptor, vectorAddress, 1, BigInt(position), RWF_NOWAIT));
      if (count >= 0) return count;
      return getInt32(errnoAddress) === constants.errno.EAGAIN ? 0 : 'unsupported';
    };
  } catch {
    return undefined;
  } finally {
    process.emitWarning = emitWarning;
  }
}
