import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  distanceM,
  geohashText,
  LATITUDE_MAX,
  placeOfScore,
  rangesAround,
  scoreOfPlace,
} from '../../src/geo/geohash.ts';

const PALERMO = { longitude: 13.361389, latitude: 38.115556 };
const CATANIA = { longitude: 15.087269, latitude: 37.502669 };
const place = fc.record({
  longitude: fc.double({ min: -180, max: 180, noNaN: true }),
  latitude: fc.double({ min: -LATITUDE_MAX, max: LATITUDE_MAX, noNaN: true }),
});

test('Palermo and Catania have the geohashes, scores and the distance that Redis gives them', () => {
  expect([PALERMO, CATANIA].map(geohashText)).toEqual(['sqc8b49rny0', 'sqdtr74hyu0']);
  expect([PALERMO, CATANIA].map(scoreOfPlace)).toEqual([3479099956230698, 3479447370796909]);
  const [from, to] = [PALERMO, CATANIA].map((each) => placeOfScore(scoreOfPlace(each))) as [
    typeof PALERMO,
    typeof PALERMO,
  ];
  expect(distanceM(from, to).toFixed(4)).toBe('166274.1516');
});

test('a score stands for a place within a metre', async () => {
  await fc.assert(fc.property(place, (each) => distanceM(each, placeOfScore(scoreOfPlace(each))) < 1));
});

test('all that is near enough is in one of the ranges', async () => {
  await fc.assert(
    fc.property(place, place, (middle, other) => {
      const distance = distanceM(middle, other);
      const score = scoreOfPlace(other);
      const ranges = rangesAround(middle, 2 * distance, 2 * distance);
      return ranges.some(([from, until]) => from <= score && score < until);
    }),
  );
});
