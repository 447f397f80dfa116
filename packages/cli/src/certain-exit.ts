import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

/**
 * Makes sure that the process really ends on `process.exit` or an uncaught error. At exit, Node.js waits for V8's
 * compiler threads. If one of them finds no room in the heap, it waits for the main thread to collect garbage, and both
 * deadlock (nodejs/node#54918). Right after a collection there is room.
 */
export function makeExitCertain(): void {
  process.on('exit', () => {
    setFlagsFromString('--expose-gc');
    (runInNewContext('gc') as () => void)();
  });
}
