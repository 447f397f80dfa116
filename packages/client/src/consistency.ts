/** What a request asks of its replicas, and the words that say it: KVD.WITH and KVD.SESSION take the same ones. */
import { COUNT, checkOptions, type OptionRules, oneOf, TEXT } from './option-rules.ts';

/** An option that is left out takes its value from the session and the keyspace. */
export interface ConsistencyOptions {
  /** Replicas of the key. */
  readonly n?: number;
  /** Nodes that must answer a read. */
  readonly r?: number;
  /** Nodes that must hold a write. */
  readonly w?: number;
  /** How many of the R nodes must be owners of the key. */
  readonly pr?: number;
  /** How many of the W nodes must be owners of the key. */
  readonly pw?: number;
  /** How many of the W nodes must have the write on disk. */
  readonly dw?: number;
  /** How long the nodes try at most, in milliseconds. */
  readonly timeoutMs?: number;
  /** `strict`: owners only. `sloppy`: other nodes stand in for owners that cannot be reached. */
  readonly mode?: 'strict' | 'sloppy';
  /** Where a write is when a node counts for W: in its memory, given to its operating system, or on its disk. */
  readonly durability?: 'memory' | 'os' | 'interval' | 'sync';
  /** Which data centres must answer: the node's own, more than half of the copies in each, or more than half of all copies. */
  readonly datacenters?: 'local' | 'each' | 'all';
  /** `local`: each side of a partition grants locks and pops jobs by itself, so two clients may get the same one. */
  readonly decisions?: 'exact' | 'local';
}

/** R, W, PR, PW, DW and durability under one name: docs/manual/reference/commands.md, "KVD.SESSION". */
export type Preset = 'quorum' | 'fast-read' | 'fast-write' | 'eventual' | 'one-of-n' | 'local-quorum' | 'each-quorum';

/** Options of one request: how many replicas, and an id under which a write takes effect once. */
export interface RequestOptions extends ConsistencyOptions {
  /** 1 to 64 bytes. A write takes effect once per id, however often it is repeated within two minutes. */
  readonly requestId?: string;
}

export const CONSISTENCY_RULES: OptionRules<ConsistencyOptions> = {
  ...{ n: COUNT, r: COUNT, w: COUNT, pr: COUNT, pw: COUNT, dw: COUNT, timeoutMs: COUNT },
  mode: oneOf('strict', 'sloppy'),
  durability: oneOf('memory', 'os', 'interval', 'sync'),
  datacenters: oneOf('local', 'each', 'all'),
  decisions: oneOf('exact', 'local'),
};
export const REQUEST_RULES: OptionRules<RequestOptions> = { ...CONSISTENCY_RULES, requestId: TEXT };

/** Returns `KVD.WITH …`, or nothing if no option needs it. Throws TypeError if `options` break the command's rules. */
export function withWords(options: RequestOptions = {}, rules: OptionRules<RequestOptions> = REQUEST_RULES): string[] {
  checkOptions(options, rules);
  const words = consistencyWords(options);
  return words.length === 0 ? words : ['KVD.WITH', ...words];
}

const WORDS = { n: 'N', r: 'R', w: 'W', pr: 'PR', pw: 'PW', dw: 'DW', timeoutMs: 'TIMEOUT' } as const;

/** `R 1 W 3 STRICT`, as words. Numbers are not judged here: the node knows what makes sense. */
export function consistencyWords(options: RequestOptions): string[] {
  const words: string[] = [];
  for (const [name, word] of Object.entries(WORDS)) {
    const value = options[name as keyof typeof WORDS];
    if (value !== undefined) words.push(word, String(value));
  }
  if (options.mode !== undefined) words.push(options.mode.toUpperCase());
  if (options.durability !== undefined) words.push('DURABILITY', options.durability);
  if (options.datacenters !== undefined) words.push('DATACENTERS', options.datacenters);
  if (options.decisions !== undefined) words.push('DECISIONS', options.decisions);
  if (options.requestId !== undefined) words.push('REQUEST', options.requestId);
  return words;
}
