/** Bugs of blocked clients. A scenario of the simulator finds each of them. */
import type { TestMutant } from './ring-mutants.ts';

const TEST = 'test/simulation/messaging.test.ts';

export const BLOCKING_MUTANTS: readonly TestMutant[] = [
  {
    name: 'wake-up-is-lost',
    bug: 'BLPOP: when a client has been served, the first client of another node is not woken',
    edits: [
      {
        file: 'packages/node/src/messaging/waiting-clients.ts',
        find: 'if (queue !== undefined && this.#behind.has(queue)) this.#wakeSoon([queue]);',
        replace: '',
      },
    ],
    test: TEST,
    only: 'in the order in which they came',
  },
  {
    name: 'element-for-a-client-that-left',
    bug: 'BLPOP: an element that was taken while the client left is not put back',
    edits: [
      {
        file: 'packages/node/src/commands/blocking/blocked-command.ts',
        find: 'if (!undo) return this.#end(reply);',
        replace: 'if (reply !== null) return this.#end(reply);',
      },
    ],
    test: TEST,
    only: 'put back what',
  },
];
