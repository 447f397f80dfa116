/** Goal: the members of a deleted set do not return from an owner that has taken them away in several steps. */
import { type CommandsOperation, hybridTimeOf, itemsOf } from '@kvd/replication';
import { LsmError } from '@kvd/lsm';
import { expect, test } from 'vitest';
import { bareServices } from '../../../fakes/bare-services.ts';
import { commandsAtCoordinator } from '../../../../src/always-writable/replica/commands/coordinated-commands.ts';
import { OpenReads } from '../../../../src/database/executor/open-reads.ts';
import { addressOf, LocalNode } from '../../replica/local-node.ts';

const latin1 = (address: Uint8Array): string => Buffer.from(address).toString('latin1');

async function start(self: string): Promise<LocalNode> {
  const node = await LocalNode.start({ self });
  const openReads = new OpenReads({ timers: node.time, clock: node.time });
  node.commands = commandsAtCoordinator(bareServices, openReads);
  return node;
}

function run(node: LocalNode, ...words: string[]): { reply: string; state: Buffer | undefined } {
  const commands = [words.map((word) => Buffer.from(word))];
  const isReadOnly = /^S(CARD|MEMBERS)/.test(words[0] as string);
  const operation: CommandsOperation = { type: 'commands', commands, protocol: 2, isReadOnly, watched: [] };
  const told = node.coordinate('s', undefined, { operation, isPartial: false });
  node.settle();
  return { reply: Buffer.from(told.result?.value ?? []).toString('latin1', 3), state: told.state };
}

/** What anti-entropy does with a slot that differs: answerKeys of `from`, merged at `to`. */
function compare(from: LocalNode, to: LocalNode): void {
  const slot = addressOf('s').readUInt16BE(0);
  const held = new Map(to.store.list(slot, { limit: 1e6 }).keys.map(({ address, hash }) => [latin1(address), hash]));
  for (const { address, hash } of from.store.list(slot, { limit: 1e6 }).keys) {
    if (held.get(latin1(address))?.join() === hash.join()) continue;
    const record = from.store.read(address);
    if (record !== undefined) to.store.merge([{ address, record }], () => {});
    to.settle();
  }
}

function expire(node: LocalNode): void {
  node.expiry.start();
  for (let i = 0; i < 3000; i++) {
    node.time.advance(20);
    node.settle();
  }
}

test.each(['a step was refused', 'it was made and deleted again meanwhile'])(
  'though %s (51 members were back)',
  async (what) => {
    const [a, b] = await Promise.all([start('n1'), start('n2')]);
    for (const node of [a, b]) node.agree();
    const both = (state: Buffer | undefined): void => {
      b.replicate('s', state as Buffer);
      b.settle();
    };
    const del = (): void => {
      const operation = { type: 'delete', supersedes: 'held', answer: 'presence' } as const;
      const { state } = a.coordinate('s', undefined, { operation });
      a.settle();
      both(state);
    };
    const names = Array.from({ length: 300 }, (_, i) => `m${1000 + i}`);
    both(run(a, 'SADD', 's', ...names).state);
    del();
    if (what === 'a step was refused') {
      let commits = 0;
      a.expiry.start();
      const end = a.refuseCommits(new LsmError('LSM_BUSY', 'busy'), () => ++commits === 2);
      expire(a);
      end();
    } else {
      a.expiry.start();
      a.time.advance(500);
      a.settle();
      both(run(a, 'SADD', 's', ...names.slice(0, 50)).state);
      del();
      expire(a);
    }
    expire(b);
    // Ten minutes later the delete is stable.
    for (const node of [a, b]) {
      node.wallMs += 600_000;
      node.stable = hybridTimeOf(node.wallMs - 1);
      expire(node);
    }
    compare(a, b);
    compare(b, a);
    const { state } = run(b, 'SADD', 's', 'new');
    expect(itemsOf({ address: addressOf('s'), record: state as Buffer })).toHaveLength(2);
    expect([run(b, 'SCARD', 's').reply, run(b, 'SMEMBERS', 's').reply.slice(0, 20)]).toEqual([
      ':1\r\n',
      '*1\r\n$3\r\nnew\r\n',
    ]);
  },
);
