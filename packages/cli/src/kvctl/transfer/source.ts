/** What an import reads from: files, or a running Redis. */
import { BadDocument, type DocumentElement } from '@kvd/node/internal';
import { type RdbLibrary, type RdbValue, StringTooLarge } from '@kvd/node/rdb';
import type { KeyData, KeyName, KeyProblem } from './key-data.ts';

/** A key of the source, or why kvd cannot hold it. */
export type SourceKey = KeyData | KeyProblem;

export interface SurveyedKey extends KeyName {
  /** Set if kvd lacks the key's type. Such as `an array`. */
  readonly foreign: string | undefined;
  readonly hasSiblings?: boolean;
}

export type Visit = (key: SourceKey) => Promise<void>;

export interface Source {
  /** For the progress bar. */
  readonly keyCount: number;
  readonly libraries: readonly RdbLibrary[];
  /** Other data that belongs to no key, such as that of a module. kvd can hold none of it. */
  readonly extras: readonly string[];
  /** How far off the source's expiry times may be. */
  readonly expiryErrorMs: number;
  /** The applications of a Redis cluster already keep related keys in one slot. */
  readonly isCluster: boolean;
  /** Visits every key without reading its value. */
  survey(visit: (key: SurveyedKey) => void): Promise<void>;
  /** Visits every key, or only the named ones, several at a time. */
  forEach(visit: Visit, only?: readonly KeyName[]): Promise<void>;
  /** Returns those of the keys that the source does not have. */
  lacking(names: readonly KeyName[]): Promise<readonly KeyName[]>;
  close(): void;
}

export function sourceKeyOf({ database, key }: KeyName, value: RdbValue, expiresAtMs: number | undefined): SourceKey {
  if (value.type === 'unsupported') return unsupported({ database, key }, value.what);
  const data = { database, key, expiresAtMs, type: value.type, elements: value.elements };
  return data.type === 'json' ? decodedDocument(data) : data;
}

const NUMBER_SHOWN_LENGTH = 40;

/** Only decoding shows whether kvd can hold a document, and all its digits. */
function decodedDocument(data: KeyData): SourceKey {
  try {
    const elements: readonly DocumentElement[] = [...data.elements()];
    const number = elements.at(-1)?.roundedNumber;
    const decoded = { ...data, elements: () => elements };
    if (number === undefined) return decoded;
    const start = number.length > NUMBER_SHOWN_LENGTH ? `${number.slice(0, NUMBER_SHOWN_LENGTH)}…` : number;
    return { ...decoded, rounding: `kvd rounds the number ${start}` };
  } catch (error) {
    if (!(error instanceof BadDocument || error instanceof StringTooLarge)) throw error;
    return unsupported(data, `this JSON document: ${error.message}`);
  }
}

export function unsupported({ database, key }: KeyName, what: string): KeyProblem {
  return { database, key, reason: `kvd cannot store ${what}` };
}
