/** Random changes to a tree and to an array, with undone commands and lagging batches. Both must stay equal. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import { CommandGenerator } from '../../../../test/integration/support/command-generator.ts';
import { sized } from '../../../../test/size.ts';
import { lengthOf } from '../../src/consistent/pages/records.ts';
import { ROOT } from '../../src/consistent/pages/tree.ts';
import { PagedDatabase } from './paged-database.ts';

const SEEDS = Array.from({ length: sized({ full: 40, short: 2 }) }, (_, i) => i + 1);

let database: PagedDatabase;
beforeEach(async () => {
  database = await PagedDatabase.open();
});
afterEach(() => database.close());

const treeOf = ({ keys }) => keys.tree(keys.addressOf('k'), 'set', 0);

/** Checks the cached sizes of the page and all below it, and returns the number of these pages. */
function checkedPages({ pages }, number = ROOT) {
  const page = pages.get(number);
  const sizes = page.children.map((child) => pages.get(child).size);
  const size = page.height === 0 ? page.values.length : sizes.reduce((sum, each) => sum + each);
  const isSound = page.size === size && page.bytes === lengthOf([...page.names, ...page.values]);
  if (!isSound || `${sizes}` !== `${page.counts}` || sizes.includes(0)) expect.fail(`page ${number} is inconsistent`);
  return page.children.reduce((sum, child) => sum + checkedPages({ pages }, child), 1);
}

function change(tree, model, random, hasNames) {
  const value = `${random.below(1000)}`.padEnd(random.below(hasNames ? 20 : 2) === 0 ? random.below(8000) : 0, '\xff');
  const kind = random.below(1000);
  if (kind < 300 && model.length > 0) {
    const first = random.below(model.length);
    const count = kind < 2 ? random.below(model.length - first + 1) : 1;
    tree.removeAt(first, count);
    model.splice(first, count);
  } else if (hasNames) {
    // Long shared prefixes make long separators, and so a deep tree.
    const name = 'n'.repeat(100 * random.below(5)) + random.below(500);
    const at = model.filter(([other]) => other < name).length;
    const isNew = model[at]?.[0] !== name;
    if (tree.put(name, value) !== isNew) expect.fail(`put has the wrong result for rank ${at}`);
    model.splice(at, Number(!isNew), [name, value]);
  } else {
    const at = [0, model.length, random.below(model.length + 1)][kind % 3];
    tree.insertAt(at, value);
    model.splice(at, 0, ['', value]);
  }
}

test.each(
  SEEDS.flatMap((seed) => [
    [true, seed],
    [false, seed],
  ]),
)('a tree equals its model, and leaks no page: names %s, seed %i', async (hasNames, seed) => {
  const random = new CommandGenerator(seed, 0);
  const model = [];
  let height = 0;
  for (let round = 0; round < 30; round++) {
    database.transact((store) => {
      const tree = treeOf(store);
      const changeMany = (items) => {
        for (let i = 0; i < 80; i++) change(tree, items, random, hasNames);
      };
      store.keys.run(() => changeMany(model));
      const failing = () => {
        changeMany([...model]);
        throw new Error('undo');
      };
      expect(() => store.keys.run(failing)).toThrow('undo');
      expect(`${[...tree.slice(0, Infinity)]}` === `${model}`).toBe(true);
      const backwards = hasNames ? tree.range({ reverse: true }) : tree.slice(0, Infinity, true);
      expect(`${[...backwards].reverse()}` === `${model}`).toBe(true);
      if (hasNames)
        expect(
          model.findIndex(
            ([name, value], rank) =>
              tree.get(name) !== value || tree.lengthOf(name) !== value.length || tree.rankOf(name) !== rank,
          ),
        ).toBe(-1);
      checkedPages(tree);
      height = Math.max(height, tree.pages.get(ROOT).height);
    });
    await database.commit(random.below(3));
  }
  expect(height).toBeGreaterThan(1);
  expect(await database.storedRecords()).toBe(1 + database.transact((store) => checkedPages(treeOf(store))));
  expect(database.cache.pinnedBytes).toBe(0);
});

test.each(SEEDS)('a scan returns every lasting member while pages are split and joined: seed %i', async (seed) => {
  const random = new CommandGenerator(seed, 0);
  const draw = (count, suffix) => Array.from({ length: count }, () => `${random.below(1e6)}${suffix}`);
  const [lasting, passing] = [draw(600, 'l'), draw(8000, 'p')];
  database.run('SADD', 's', lasting, passing);
  const seen = new Set();
  let [cursor, calls] = ['0', 0];
  do {
    const [next, members] = database.run('SSCAN', 's', cursor);
    for (const member of members) seen.add(member);
    cursor = next;
    if (passing.length > 0) database.run('SREM', 's', passing.splice(0, 200));
    else if (calls < 50) database.run('SADD', 's', draw(100, 'n'));
    await database.commit(calls++ % 3);
  } while (cursor !== '0');
  expect(calls).toBeGreaterThan(40);
  expect(lasting.filter((member) => !seen.has(member))).toEqual([]);
});
