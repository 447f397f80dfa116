/** GEOADD GEOPOS GEODIST GEOHASH GEOSEARCH GEORADIUS and their like: sorted sets whose scores are places on the globe (geohash.ts). */
import { gathered, inSteps, inStepsIfLong, READS_PER_ITEM } from '../long-work.ts';
import { NOT_A_FLOAT, Refused, SYNTAX } from '../errors.ts';
import { NO_ARRAY, NOTHING, type RespValue } from '../resp/value.ts';
import type { Rest, Scored, SortedSet, Store } from '../store.ts';
import { sliceOf } from '../collections/ranks.ts';
import { type DataCommand, type Run, runFamily } from '../command.ts';
import { FLOAT_LENGTH_MAX, integerOf, keysWithStore, optionName } from '../arguments/arguments.ts';
import {
  distanceM,
  geohashText,
  LATITUDE_MAX,
  LONGITUDE_MAX,
  type Place,
  placeOfScore,
  rangesAround,
  scoreOfPlace,
} from './geohash.ts';
import { readScore, sortedSetAt, storeMembers } from '../sorted-sets/scores.ts';
import { addMembers, leadingFlags } from '../sorted-sets/sorted-sets.ts';

const METRES = { M: 1, KM: 1000, FT: 0.3048, MI: 1609.34 } as const;
const BAD_UNIT = 'ERR unsupported unit provided. please use M, KM, FT, MI';

function unitOf(argument: Buffer | undefined): number {
  const name = optionName(argument);
  if (!Object.hasOwn(METRES, name)) throw new Refused(BAD_UNIT);
  return METRES[name as keyof typeof METRES];
}

/** Accepts an infinity: with an infinite length, the whole globe is searched. */
function floatOf(argument: Buffer | undefined, problem: string): number {
  if (argument === undefined || argument.length > FLOAT_LENGTH_MAX) throw new Refused(problem);
  return readScore(argument, problem, true);
}

function placeFrom(longitudeText: Buffer | undefined, latitudeText: Buffer | undefined): Place {
  const [longitude, latitude] = [floatOf(longitudeText, NOT_A_FLOAT), floatOf(latitudeText, NOT_A_FLOAT)];
  if (!Number.isFinite(longitude) || !Number.isFinite(latitude)) throw new Refused(NOT_A_FLOAT);
  if (Math.abs(longitude) > LONGITUDE_MAX || Math.abs(latitude) > LATITUDE_MAX)
    throw new Refused(`ERR invalid longitude,latitude pair ${longitude.toFixed(6)},${latitude.toFixed(6)}`);
  return { longitude, latitude };
}

const geoadd: Run = (store, args) => {
  const { given, at } = leadingFlags(args, ['NX', 'XX', 'CH']);
  if (args.length === at || (args.length - at) % 3 !== 0 || (given.has('NX') && given.has('XX')))
    throw new Refused(SYNTAX);
  return inSteps(store, (args.length - at) / 3, addPlaces(store, args, at, given));
};

function* addPlaces(store: Store, args: readonly Buffer[], from: number, flags: ReadonlySet<string>): Rest<number> {
  const pairs: [number, Buffer][] = [];
  for (let i = from; i < args.length; i += 3) {
    pairs.push([scoreOfPlace(placeFrom(args[i], args[i + 1])), args[i + 2] as Buffer]);
    yield 1 / READS_PER_ITEM;
  }
  const [set, options] = [sortedSetAt(store, args[1]), { nx: flags.has('NX'), xx: flags.has('XX') }];
  let count = 0;
  for (const pair of pairs) {
    const { added, changed } = addMembers(set, [pair], options);
    count += flags.has('CH') ? added + changed : added;
    yield 1;
  }
  return count;
}

function placeAt(set: SortedSet, member: Buffer | undefined): Place | undefined {
  const score = set.score(member as Buffer);
  return score === undefined ? undefined : placeOfScore(score);
}

/** As Redis prints them: 17 digits behind the point, without zeros at the end. */
function degrees(value: number): RespValue {
  return { kind: 'double', value, text: value.toFixed(17).replace(/\.?0+$/, '') };
}

function coordinates({ longitude, latitude }: Place): RespValue {
  return [degrees(longitude), degrees(latitude)];
}

/** GEOPOS and GEOHASH: shows the place of each member, and `absent` for one that does not exist. */
function shown(show: (place: Place) => RespValue, absent: RespValue): Run {
  return (store, args) => {
    const set = sortedSetAt(store, args[1]);
    return args.slice(2).map((member) => {
      const place = placeAt(set, member);
      return place === undefined ? absent : show(place);
    });
  };
}

const geodist: Run = (store, args) => {
  if (args.length > 5) throw new Refused(SYNTAX);
  const unit = args[4] === undefined ? 1 : unitOf(args[4]);
  const set = sortedSetAt(store, args[1]);
  const [from, to] = [placeAt(set, args[2]), placeAt(set, args[3])];
  return from === undefined || to === undefined ? null : (distanceM(from, to) / unit).toFixed(4);
};

interface Shape {
  readonly widthM: number;
  readonly heightM: number;
  readonly isRound: boolean;
  readonly unit: number;
}

const POINT: Shape = { widthM: 0, heightM: 0, isRound: true, unit: 1 };

function circleOf(radiusText: Buffer | undefined, unitText: Buffer | undefined): Shape {
  const radius = floatOf(radiusText, 'ERR need numeric radius');
  if (radius < 0) throw new Refused('ERR radius cannot be negative');
  const unit = unitOf(unitText);
  return { widthM: 2 * radius * unit, heightM: 2 * radius * unit, isRound: true, unit };
}

/** The place of the member in the middle of a search. In an empty set, any place will do. */
function middleAt(set: SortedSet, member: Buffer | undefined): Place {
  const place = placeAt(set, member);
  if (place === undefined && set.size > 0) throw new Refused('ERR could not decode requested zset member');
  return place ?? { longitude: 0, latitude: 0 };
}

interface Search extends Shape {
  readonly middle: Place;
  readonly order: 'ASC' | 'DESC' | undefined;
  readonly count: number | undefined;
  readonly isAny: boolean;
  readonly withs: ReadonlySet<string>;
  /** Set by STOREDIST. */
  readonly storesDistance: boolean;
  /** The STORE key of the GEORADIUS family. */
  readonly store: Buffer | undefined;
}

interface Found extends Scored {
  readonly place: Place;
  readonly distance: number;
}

/** `from`: where the options begin. `old`: for the GEORADIUS family, the centre and radius that were already given. */
function readSearch(
  set: SortedSet,
  args: readonly Buffer[],
  from: number,
  old?: { readonly middle: Place; readonly shape: Shape },
): Search {
  let middle: Place | undefined = old?.middle;
  let shape = old?.shape;
  let order: Search['order'];
  let count: number | undefined;
  let isAny = false;
  let storesDistance = false;
  let target: Buffer | undefined;
  const withs = new Set<string>();
  for (let i = from; i < args.length; i++) {
    const option = optionName(args[i]);
    if (['WITHCOORD', 'WITHDIST', 'WITHHASH'].includes(option)) withs.add(option);
    else if (option === 'ASC' || option === 'DESC') order = option;
    else if (option === 'ANY') isAny = true;
    else if (option === 'COUNT' && args[i + 1] !== undefined) {
      count = integerOf(args[++i]);
      if (count < 1) throw new Refused('ERR COUNT must be > 0');
    } else if (option === 'FROMMEMBER' && args[i + 1] !== undefined && middle === undefined) {
      middle = middleAt(set, args[++i]);
    } else if (option === 'FROMLONLAT' && args[i + 2] !== undefined && middle === undefined) {
      middle = placeFrom(args[i + 1], args[i + 2]);
      i += 2;
    } else if (option === 'BYRADIUS' && args[i + 2] !== undefined && shape === undefined) {
      shape = circleOf(args[i + 1], args[i + 2]);
      i += 2;
    } else if (option === 'BYBOX' && args[i + 3] !== undefined && shape === undefined) {
      const width = floatOf(args[i + 1], 'ERR need numeric width');
      const height = floatOf(args[i + 2], 'ERR need numeric height');
      if (width < 0 || height < 0) throw new Refused('ERR height or width cannot be negative');
      const unit = unitOf(args[i + 3]);
      shape = { widthM: width * unit, heightM: height * unit, isRound: false, unit };
      i += 3;
    } else if (option === 'STOREDIST' && old === undefined) storesDistance = true;
    else if ((option === 'STORE' || option === 'STOREDIST') && old !== undefined && args[i + 1] !== undefined) {
      storesDistance = option === 'STOREDIST';
      target = args[++i];
    } else throw new Refused(SYNTAX);
  }
  const name = String(args[0]).toLowerCase();
  if (withs.size > 0 && (target !== undefined || name === 'geosearchstore')) {
    const what = target === undefined ? 'GEOSEARCHSTORE' : 'STORE option in GEORADIUS';
    throw new Refused(`ERR ${what} is not compatible with WITHDIST, WITHHASH and WITHCOORD options`);
  }
  if (middle === undefined)
    throw new Refused(`ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for ${name}`);
  if (shape === undefined) throw new Refused(`ERR exactly one of BYRADIUS and BYBOX can be specified for ${name}`);
  if (isAny && count === undefined) throw new Refused('ERR the ANY argument requires COUNT argument');
  return { middle, ...shape, order, count, isAny, withs, storesDistance, store: target };
}

function* search(set: SortedSet, wanted: Search): Rest<readonly Found[]> {
  const { count, isAny } = wanted;
  const all = placesWithin(set, wanted);
  const found = yield* gathered(set.limits, isAny ? sliceOf(all, 0, count as number) : all);
  // COUNT selects the nearest members, in whatever order they are returned.
  const order = wanted.order ?? (count === undefined || isAny ? undefined : 'ASC');
  if (order !== undefined) found.sort((a, b) => (order === 'ASC' ? a.distance - b.distance : b.distance - a.distance));
  return count === undefined ? found : found.slice(0, count);
}

function* placesWithin(set: SortedSet, { middle, widthM, heightM, isRound, isAny }: Search): Generator<Found> {
  const isWithin = (place: Place): boolean => {
    if (isRound) return distanceM(middle, place) <= widthM / 2;
    const aside = distanceM({ ...place, longitude: middle.longitude }, place);
    return aside <= widthM / 2 && distanceM(middle, { ...middle, latitude: place.latitude }) <= heightM / 2;
  };
  for (const [from, until] of rangesAround(middle, widthM, heightM)) {
    const range = { from: { score: from, member: NOTHING }, until: { score: until, member: NOTHING } };
    for (const member of set.byScore({ ...range, expected: isAny ? undefined : Infinity })) {
      const place = placeOfScore(member.score);
      if (isWithin(place)) yield { ...member, place, distance: distanceM(middle, place) };
    }
  }
}

function replyOf(found: readonly Found[], { withs, unit }: Search): RespValue {
  return found.map(({ member, score, place, distance }): RespValue => {
    if (withs.size === 0) return member;
    return [
      member,
      ...(withs.has('WITHDIST') ? [(distance / unit).toFixed(4)] : []),
      ...(withs.has('WITHHASH') ? [Math.trunc(score)] : []),
      ...(withs.has('WITHCOORD') ? [coordinates(place)] : []),
    ];
  });
}

/** Replies with the members that are found, or stores them under the key. */
function* answer(store: Store, set: SortedSet, wanted: Search, key?: Buffer): Rest<RespValue> {
  const [found, { storesDistance, unit }] = [yield* search(set, wanted), wanted];
  if (key === undefined) return replyOf(found, wanted);
  const scored = found.map(({ member, score, distance }) => ({
    member,
    score: storesDistance ? distance / unit : score,
  }));
  return yield* storeMembers(store, key, scored);
}

const geosearch: Run = (store, args) => {
  const set = sortedSetAt(store, args[1]);
  const wanted = readSearch(set, args, 2);
  if (wanted.storesDistance) throw new Refused(SYNTAX);
  return inStepsIfLong(store, answer(store, set, wanted));
};

const geosearchstore: Run = (store, args) => {
  const set = sortedSetAt(store, args[2]);
  const wanted = readSearch(set, args, 3);
  return inStepsIfLong(store, answer(store, set, wanted, args[1]));
};

function georadius(isByMember: boolean, isReadOnly: boolean): Run {
  return (store, args) => {
    const set = sortedSetAt(store, args[1]);
    const at = isByMember ? 3 : 4;
    const given = isByMember ? undefined : placeFrom(args[2], args[3]);
    // As in Redis, the radius is not read if the set has no members.
    const shape = isByMember && set.size === 0 ? POINT : circleOf(args[at], args[at + 1]);
    const wanted = readSearch(set, args, at + 2, { middle: given ?? middleAt(set, args[2]), shape });
    if (isReadOnly && wanted.store !== undefined) throw new Refused(SYNTAX);
    return inStepsIfLong(store, answer(store, set, wanted, wanted.store));
  };
}

const reads = runFamily({ group: 'geo', flags: ['readonly'], keyFlags: ['RO', 'access'] });
const writes = runFamily({ group: 'geo', flags: ['write', 'denyoom'], keyFlags: ['RW', 'update'] });

/** The traits of a search that may store its result. Its options begin at `from`. */
function mayStore(from: number): Partial<DataCommand> {
  return {
    flags: ['write', 'denyoom', 'movablekeys'],
    findKeys: (args) => keysWithStore(args, from, { COUNT: 1, STORE: 1, STOREDIST: 1 }),
  };
}

export const GEO_COMMANDS: readonly DataCommand[] = [
  writes('geoadd', -5, geoadd),
  reads('geopos', -2, shown(coordinates, NO_ARRAY)),
  reads('geohash', -2, shown(geohashText, null)),
  reads('geodist', -4, geodist),
  reads('geosearch', -7, geosearch),
  writes('geosearchstore', -8, geosearchstore, { lastKey: 2, keyFlags: ['OW', 'update'] }),
  reads('georadius', -6, georadius(false, false), mayStore(6)),
  reads('georadiusbymember', -5, georadius(true, false), mayStore(5)),
  reads('georadius_ro', -6, georadius(false, true)),
  reads('georadiusbymember_ro', -5, georadius(true, true)),
];
