/** Loads the prebuilt addons. The engine works without them. */
import { createRequire } from 'node:module';

export function loadAddon<Module>(name: string): Module | undefined {
  try {
    // Loaded this way, `require` of this package works too, and bundlers leave the addon alone. A CommonJS bundle has
    // no `import.meta`.
    return createRequire(import.meta.url ?? __filename)(name);
  } catch {
    return undefined;
  }
}
