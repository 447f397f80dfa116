/** The libraries that few nodes need. Each takes its time and memory only on first use. */
import { createRequire } from 'node:module';

function onFirstUse<Library>(name: string): () => Library {
  let library: Library | undefined;
  return () => (library ??= createRequire(import.meta.url)(name) as Library);
}

export const re2js = onFirstUse<typeof import('re2js')>('re2js');
export const xxhash = onFirstUse<typeof import('@node-rs/xxhash')>('@node-rs/xxhash');

export type Pattern = import('re2js').RE2JS;
