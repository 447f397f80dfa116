/**
 * Reads from Linux's page cache without waiting for the disk: `preadv2` with `RWF_NOWAIT`, through `node:ffi`. If a page
 * is missing, the call fails and the kernel starts to read it. So any number of reads overlap without a thread.
 */

const RWF_NOWAIT = 8;
const BEYOND_ALL_FILES = 2n ** 60n;

export interface PageCache {
  /** Returns the number of bytes read, which is short or negative if a page is missing or the call fails. */
  read(descriptor: number, target: Uint8Array, position: number): number;
  /** Whether the file's file system accepts such reads. */
  serves(descriptor: number): boolean;
}

let loaded: { readonly cache: PageCache | undefined } | undefined;

/** Undefined on other systems, and where the program may not use `node:ffi`. */
export function pageCache(): PageCache | undefined {
  loaded ??= { cache: process.platform === 'linux' && process.arch.endsWith('64') ? load() : undefined };
  return loaded.cache;
}

function load(): PageCache | undefined {
  const { emitWarning } = process;
  // The module warns that it is experimental. The program has not asked for it, and works without it.
  process.emitWarning = () => {};
  try {
    const { dlopen, getRawPointer } = process.getBuiltinModule('node:ffi');
    const { preadv2 } = dlopen(null, {
      preadv2: { arguments: ['i32', 'u64', 'i32', 'i64', 'i32'], return: 'i64' },
    }).functions;
    const vector = new BigUint64Array(new ArrayBuffer(16));
    const vectorAddress = getRawPointer(vector);
    const readAt = (descriptor: number, target: Uint8Array, position: bigint): number => {
      vector[0] = getRawPointer(target);
      vector[1] = BigInt(target.length);
      return Number(preadv2(descriptor, vectorAddress, 1, position, RWF_NOWAIT));
    };
    const byte = new Uint8Array(new ArrayBuffer(1));
    return {
      read: (descriptor, target, position) => readAt(descriptor, target, BigInt(position)),
      serves: (descriptor) => readAt(descriptor, byte, BEYOND_ALL_FILES) === 0,
    };
  } catch {
    return undefined;
  } finally {
    process.emitWarning = emitWarning;
  }
}
