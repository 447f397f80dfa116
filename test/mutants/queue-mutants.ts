/** Bugs of blocked clients and of consumer groups. */
import type { Mutant } from './mutants.ts';

const BLOCKED = '--workloads blocked-clients --faults slow-host --nodes 3 --operations 60'.split(' ');

export const QUEUE_MUTANTS: readonly Mutant[] = [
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
    foundBy: ['I41'],
    seed: 1,
    flags: BLOCKED,
  },
  {
    name: 'element-for-a-client-that-left',
    bug: 'BLPOP: an element that was taken while the client left is not put back',
    edits: [
      {
        file: 'packages/node/src/always-writable/commands/blocked-command.ts',
        find: 'if (!undo) return this.#end(reply);',
        replace: 'if (reply !== null) return this.#end(reply);',
      },
    ],
    foundBy: ['I42'],
    seed: 1,
    flags: BLOCKED,
  },
];
