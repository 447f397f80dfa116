/** Programs that were written for a release keep working: nothing that surface.txt lists may disappear. */
import { beforeAll, expect, test } from 'vitest';
import { missingEntries, readEntries, SURFACE_FILE, surfaceOf, THIS_CHECKOUT } from './surface/surface.ts';

const GONE =
  'A release has offered these entries of test/releases/surface.txt. Restore them, as deprecated aliases if they were renamed';
const NEW =
  'These entries are new. If users need them, record them for good: node --conditions=source test/releases/surface/record.ts. If only kvd packages need them, export them from /internal';

const recorded = readEntries(SURFACE_FILE);
let offered: string[];

beforeAll(async () => {
  offered = await surfaceOf(THIS_CHECKOUT);
});

test('nothing that a release has offered is gone', () => {
  expect(missingEntries(recorded, offered), GONE).toEqual([]);
});

test('everything that is offered is recorded', () => {
  const known = new Set(recorded);
  expect(
    offered.filter((entry) => !known.has(entry)),
    NEW,
  ).toEqual([]);
});

test('an object may require fewer properties than it did, and never more', () => {
  const promised = ['export a B requires {x y}'];
  expect(missingEntries(promised, ['export a B requires {x}'])).toEqual([]);
  expect(missingEntries(promised, ['export a B requires {x y z}'])).toEqual(promised);
  expect(missingEntries(promised, [])).toEqual(promised);
});
