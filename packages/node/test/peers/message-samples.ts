/** A sample of every message, operation and outcome. Neighbouring fields differ, so that a swap changes the bytes. */
import type { Consistency, Message, RequestHeader, WriteOperation, WriteOutcome } from '@kvd/replication';

/** One sample for each variant, with every optional field. The compiler asks for new variants and fields. */
type Samples<T, Tag extends keyof T> = {
  readonly [Name in T[Tag] & string]: Required<Omit<T & Readonly<Record<Tag, Name>>, Tag | 'stream'>>;
};

const [address, record, context, token] = [Buffer.from('a'), Buffer.from('r'), Buffer.from('c'), Buffer.from('t')];
const hash = [1, 2, 3, 4] as const;
const items = [{ address, record }];
const ballot = { round: 1, by: 'b' };
const runs = [{ from: 1, to: 2 }];
const header: RequestHeader = {
  id: { entry: 'e', incarnation: 1, n: 2 },
  ...{ remainingMs: 300, ringEpoch: 4, slotPhase: 5, keyspace: 6, keyspaceVersion: 7, traceId: 8 },
};
const consistency: Consistency = {
  ...{ n: 6, r: 5, w: 4, pr: 3, pw: 2, dw: 1 },
  ...{ mode: 'strict', datacenters: 'each', durability: 'sync', timeoutMs: 300 },
};
const gossip: Samples<Message, 'kind'>['gossip'] = {
  members: [
    {
      ...{ id: 'm', host: 'h', port: 1, peerPort: 2, incarnation: 3, life: 4, heartbeat: 5 },
      ...{ state: 'suspect', suspectedBy: ['s'], health: 'OK' },
    },
  ],
  ...{ keeping: ['k'], keyspaces: 'd', ringEpoch: 6, steps: [7], stable: 8, said: 9 },
};

const OPERATIONS: Samples<WriteOperation, 'type'> = {
  put: { value: record, supersedes: context, deadline: 300, condition: 'present', answer: 'presence' },
  delete: { supersedes: 'nothing', answer: 'presence' },
  expire: { atMs: 300, condition: 'GT', answer: 'presence' },
  append: { value: record },
  'set-range': { offset: 300, value: record },
  add: { delta: -5n, requestToken: token, repeated: true },
  'add-float': { delta: '1.5', requestToken: token, repeated: true },
  sequence: { operations: [{ type: 'append', value: record }] },
  merge: { record },
  commands: { commands: [[token]], protocol: 3, isReadOnly: true, watched: [{ address, context }] },
};

const OUTCOMES: Samples<WriteOutcome, 'status'> = {
  ok: { context, acknowledged: 2, hinted: 1, result: { applied: true, value: record } },
  failed: { reason: 'limit', detail: 'd' },
  indeterminate: { reason: 'late', detail: 'd' },
};

const MESSAGES: Samples<Message, 'kind'> = {
  replicate: { header, purpose: 'repair', hintFor: 'h', durability: 'sync', items },
  'replicate-reply': { status: 'refused', reason: 'x', refused: [{ item: 2, reason: 'y' }] },
  fetch: { header, addresses: [address], durability: 'sync', isBatch: true },
  'forward-batch': {
    header,
    consistency: { n: 3, r: 2, w: 2, pr: 0, pw: 0, dw: 0, mode: 'sloppy', durability: 'sync', timeoutMs: 5000 },
    writes: [{ n: 9, address, operation: { type: 'append', value: record }, sending: { since: 7, repeated: true } }],
  },
  'forward-batch-reply': {
    outcomes: [{ item: 1, outcome: { status: 'failed', reason: 'late', detail: 'x' } }],
    isLast: true,
  },
  'fetch-reply': { status: 'ok', reason: 'x', role: 'owner', doubt: true, records: [record, undefined] },
  gossip,
  'gossip-reply': gossip,
  'exchange-leaves': { ringEpoch: 1, group: 2, fromSlot: 3, toSlot: 4, width: 5, leaves: [{ slot: 6, leaf: hash }] },
  'exchange-leaves-reply': { status: 'ok', differing: [300] },
  'exchange-keys': {
    ringEpoch: 1,
    group: 2,
    slot: 3,
    after: token,
    until: context,
    keys: [{ address, hash }],
    slots: [4],
  },
  'exchange-keys-reply': { status: 'ok', wanted: [token], items, covered: context, slotsDone: 2 },
  scan: { header, fromSlot: 1, toSlot: 2, after: address, limit: 3, database: 4, generation: 5, counted: runs },
  'scan-reply': {
    ...{ status: 'ok', reason: 'x', doubt: true, covered: context, count: 300 },
    records: [{ address, hash, live: true, expires: false, type: 2 }],
  },
  keyspaces: { table: record },
  'keyspaces-reply': { status: 'stored', table: record },
  scripts: { flushedAt: 5, scripts: [{ body: record, storedAt: 6, isLoaded: true }], offered: ['a'], wanted: ['b'] },
  'scripts-reply': { flushedAt: 5, scripts: [{ body: record, storedAt: 6, isLoaded: false }] },
  'ring-vote': { epoch: 2, ballot, value: record },
  'ring-vote-reply': { status: 'granted', epoch: 2, promised: ballot, accepted: { ballot, value: record } },
  ring: { epoch: 2, ring: record, waitsFor: ['w'] },
  'ring-reply': {
    epoch: 2,
    ring: record,
    filled: runs,
    isEmptied: true,
    directory: 3,
    mayVote: false,
    hasForgotten: true,
  },
  consult: { header, address, mode: 'strict' },
  'consult-reply': { status: 'ok', reason: 'x', record },
  force: { generation: 2, ring: record },
  'exchange-ranges': {
    ...{ ringEpoch: 2, group: 3, slot: 4, after: address, recordsMax: 64 },
    ranges: [{ shared: 5, rest: token, sum: hash }],
  },
  'exchange-ranges-reply': { status: 'ok', differing: [1] },
  notify: { isFirst: true, interests: [{ topic: token, value: 3 }], notices: [{ topics: [token], args: [record] }] },
  'notify-reply': {},
  health: { slow: ['a', 'b'] },
  'health-reply': {},
  'exchange-table': { ringEpoch: 2, group: 3, slots: [4, 5], after: address, bytesMax: 6 },
  'exchange-table-reply': {
    page: { items: [{ address, record }], covered: address, slotsDone: 1, records: 2, derived: token, table: record },
  },
  lease: { time: 2, slots: [3, 4] },
  'lease-reply': { rivals: [{ node: 'a', slots: [3] }], takenOver: [4] },
  'load-keys': { generations: [2, 3], keys: record },
  'load-table': { ringEpoch: 2, keys: [address], derived: address, table: record },
  'load-reply': { status: 'busy', reason: 'a', skipped: [2] },
  decide: { ringEpoch: 3, areAllUpgraded: true, notes: Buffer.from([0]) },
};

function sample(name: string, kind: string, fields: object): readonly [string, Message] {
  return [name, { kind, stream: 9, ...fields } as Message];
}

export const MESSAGE_SAMPLES: readonly (readonly [name: string, message: Message])[] = [
  ...Object.entries(MESSAGES).map(([kind, fields]) => sample(kind, kind, fields)),
  ...Object.entries(OPERATIONS).map(([type, fields]) =>
    sample(`operation/${type}`, 'forward-batch', {
      header,
      consistency,
      writes: [{ n: 9, address, operation: { type, ...fields }, sending: { since: 300, repeated: true } }],
    }),
  ),
  ...Object.entries(OUTCOMES).map(([status, fields]) =>
    sample(`outcome/${status}`, 'forward-batch-reply', {
      outcomes: [{ item: 0, outcome: { status, ...fields } }],
      isLast: true,
      trace: [{ atUs: 300, word: 'asked', node: 'n', role: 'owner', context, siblings: 2, note: 'x' }],
    }),
  ),
  sample('outcome/cause', 'forward-batch-reply', {
    outcomes: [{ item: 0, outcome: { status: 'failed', ...OUTCOMES.failed, cause: 'comparing' } }],
    isLast: true,
  }),
];
