import { expect, test } from 'vitest';
import { Holding, MemoryAccount, type Stage } from '../../src/resources/memory-account.ts';

function scene() {
  const [deferred, served] = [[], []];
  const account = new MemoryAccount(100, { defer: (work) => void deferred.push(work) });
  const reserve = (name: string, stage: Stage, bytes: number): Holding => {
    const holding = new Holding(account, stage);
    holding.reserve(bytes, () => served.push(name));
    return holding;
  };
  const settle = (): string[] => {
    while (deferred.length > 0) deferred.shift()();
    return served.splice(0);
  };
  return { account, reserve, settle };
}

test('requests of a stage get memory in their order, and a small one does not overtake a large one', () => {
  const { account, reserve, settle } = scene();
  const [first] = [reserve('a', 'changes', 60), reserve('b', 'changes', 60), reserve('c', 'changes', 10)];
  expect([settle(), account.waiting, account.admits('changes', 1)]).toEqual([['a'], 2, false]);
  first.release();
  expect([settle(), account.bytes]).toEqual([['b', 'c'], 70]);
});

test('a stage that is nearly empty admits one request of any size, whatever the others hold', () => {
  const { account, reserve, settle } = scene();
  account.add('arguments', 500);
  for (const name of ['a', 'b']) reserve(name, 'changes', 300);
  expect([settle(), account.bytes]).toEqual([['a'], 800]);
});

test('a request that gives up lets the next one go', () => {
  const { account, reserve, settle } = scene();
  account.add('replies', 50);
  const [first] = [reserve('a', 'replies', 90), reserve('b', 'replies', 10)];
  expect(settle()).toEqual([]);
  first.release();
  expect([settle(), account.waiting]).toEqual([['b'], 0]);
});
