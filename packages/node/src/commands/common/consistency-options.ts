/** The options of KVD.WITH and KVD.SESSION: what a command, or all of a connection, asks of its replicas. */
import { Buffer } from 'node:buffer';
import { type DatacenterScope, type Durability, leafBytes, murmur3 } from '@kvd/replication';
import { parseReplicas } from '@kvd/ring';
import { failure, NOT_AN_INTEGER, readDecimal, refuse } from '@kvd/redis';
import type { ConsistencyOverrides } from '../../cluster/keyspaces/consistency.ts';
import { givenTwice, SYNTAX_ERROR } from '../../database/reply-errors.ts';

/** Options of KVD.WITH that are followed by a number. */
const NUMBERS = {
  N: 'n',
  R: 'r',
  W: 'w',
  PR: 'pr',
  PW: 'pw',
  DW: 'dw',
  TIMEOUT: 'timeoutMs',
} as const satisfies Record<string, keyof ConsistencyOverrides>;
/** The longest id that a client may give a request with KVD.WITH REQUEST. */
const REQUEST_ID_BYTES_MAX = 64;
const REQUEST_ID_SEED = 0x6b7664;
const BAD_REQUEST_ID = failure(`ERR kvd: REQUEST takes an id of 1 to ${REQUEST_ID_BYTES_MAX} bytes`);
const ONE_MODE = failure('ERR syntax error: give only one of STRICT and SLOPPY');
const DURABILITIES: readonly Durability[] = ['memory', 'os', 'interval', 'sync'];
const BAD_DURABILITY = failure(`ERR kvd: DURABILITY is one of ${DURABILITIES.join(', ')}`);
/** Only this many bytes of a word are read: more than the longest option has. */
const WORD_BYTES = 12;
const MODES = { STRICT: 'strict', SLOPPY: 'sloppy' } as const;
/** The scopes by name. The names of whole consistency levels are accepted too. */
const SCOPES: Readonly<Record<string, DatacenterScope>> = {
  local: 'local',
  each: 'each',
  all: 'all',
  'local-quorum': 'local',
  'each-quorum': 'each',
  quorum: 'all',
};
const BAD_SCOPE = failure('ERR kvd: DATACENTERS is one of local (local-quorum), each (each-quorum), all (quorum)');
const BAD_DECISIONS = failure('ERR kvd: DECISIONS is exact or local');
const BAD_COPIES = failure('ERR kvd: N is a number, or by data centre: eu=3,us=2');

export interface Prefix {
  readonly overrides: ConsistencyOverrides;
  /** N by data centre. */
  readonly copiesIn?: Readonly<Record<string, number>>;
  readonly requestToken: Uint8Array | undefined;
  /** Where the command begins. */
  readonly commandAt: number;
}

/**
 * Reads options up to the first word that is not one. `before`: options that were already given and may not be
 * repeated.
 */
export function readOptions(args: readonly Buffer[], from = 1, before: ConsistencyOverrides = {}): Prefix {
  const overrides: ConsistencyOverrides = { ...before };
  let requestToken: Uint8Array | undefined;
  let copiesIn: Readonly<Record<string, number>> | undefined;
  let at = from;
  for (; at < args.length; at++) {
    const word = (args[at] as Buffer).toString('latin1', 0, WORD_BYTES).toUpperCase();
    if (Object.hasOwn(MODES, word)) {
      if (overrides.mode !== undefined) refuse(ONE_MODE);
      overrides.mode = MODES[word as keyof typeof MODES];
    } else if (word === 'DURABILITY') {
      const value = args[++at]?.toString('latin1', 0, WORD_BYTES).toLowerCase() ?? refuse(SYNTAX_ERROR);
      if (overrides.durability !== undefined) refuse(givenTwice(word));
      overrides.durability = DURABILITIES.find((each) => each === value) ?? refuse(BAD_DURABILITY);
    } else if (word === 'DECISIONS') {
      const value = args[++at]?.toString('latin1', 0, WORD_BYTES).toLowerCase() ?? refuse(SYNTAX_ERROR);
      if (overrides.decisions !== undefined) refuse(givenTwice(word));
      overrides.decisions = value === 'exact' || value === 'local' ? value : refuse(BAD_DECISIONS);
    } else if (word === 'DATACENTERS') {
      const value = args[++at]?.toString('latin1', 0, WORD_BYTES).toLowerCase() ?? refuse(SYNTAX_ERROR);
      if (overrides.datacenters !== undefined) refuse(givenTwice(word));
      if (!Object.hasOwn(SCOPES, value)) refuse(BAD_SCOPE);
      overrides.datacenters = SCOPES[value] as DatacenterScope;
    } else if (word === 'N' && args[at + 1]?.includes('=')) {
      if (overrides.n !== undefined || copiesIn !== undefined) refuse(givenTwice(word));
      copiesIn = readCopies(args[++at] as Buffer);
    } else if (word === 'REQUEST') {
      const id = args[++at] ?? refuse(SYNTAX_ERROR);
      if (requestToken !== undefined) refuse(givenTwice(word));
      if (id.length === 0 || id.length > REQUEST_ID_BYTES_MAX) refuse(BAD_REQUEST_ID);
      requestToken = requestTokenOf(id);
    } else if (Object.hasOwn(NUMBERS, word)) {
      const value = args[++at] ?? refuse(SYNTAX_ERROR);
      const name = NUMBERS[word as keyof typeof NUMBERS];
      if (overrides[name] !== undefined) refuse(givenTwice(word));
      const number = readDecimal(value);
      // A larger number could not be shown again exactly as it was given.
      if (!Number.isSafeInteger(number)) refuse(failure(NOT_AN_INTEGER));
      overrides[name] = number;
    } else if (word === 'CAUSAL' || word === 'ORDERED') {
      refuse(failure(`ERR syntax error: send KVD.SESSION ${word} ON or OFF as a separate command`));
    } else break;
  }
  return { overrides, requestToken, commandAt: at, ...(copiesIn === undefined ? {} : { copiesIn }) };
}

function readCopies(value: Buffer): Readonly<Record<string, number>> {
  try {
    return parseReplicas(value.toString('latin1')).datacenters ?? refuse(BAD_COPIES);
  } catch {
    return refuse(BAD_COPIES);
  }
}

/** The 128-bit hash of the id that the record keeps. It is the same on every node. */
function requestTokenOf(id: Buffer): Uint8Array {
  return Buffer.from(leafBytes(murmur3(id, id.length, REQUEST_ID_SEED)));
}
