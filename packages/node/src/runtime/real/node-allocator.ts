/** By itself, glibc returns only the end of its heap. One cached block there keeps all free pages below it in memory. */

let trim: (() => unknown) | undefined;

/** Returns free pages to the system. Does nothing without glibc, or under `--no-experimental-ffi`. */
export function trimAllocator(): void {
  trim ??= loadTrim();
  trim();
}

function loadTrim(): () => unknown {
  try {
    const { dlopen } = process.getBuiltinModule('node:ffi');
    const library = dlopen('libc.so.6', { malloc_trim: { arguments: ['u64'], return: 'i32' } });
    const call = (): unknown => library.functions.malloc_trim(0n);
    // The module is experimental. If its conventions change, that must show here.
    call();
    return call;
  } catch {
    return () => {};
  }
}
