/** Reads the Lua interpreter. That loads code as an import does, so the simulator uses it too. */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';

/** Lua 5.1.5 as WebAssembly. The package's JavaScript is not used: it starts asynchronously, and reads the clock. */
export function readLuaBinary(): Buffer {
  return readFileSync(createRequire(import.meta.url).resolve('wasmoon-lua5.1/dist/liblua5.1.wasm'));
}
