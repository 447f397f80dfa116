import { describe, expect, test } from 'vitest';
import { RingAcceptor } from '../../src/consensus/ring-acceptor.ts';
import type { Ballot, RingVoteMessage, RingVoteReplyMessage } from '../../src/wire/messages.ts';

const ballot = (round: number, by = 'b'): Ballot => ({ round, by });

/** The acceptor of a node that goes by ring 4, and a disk that writes when it is told to. */
function acceptor(over: { stored?: Uint8Array; mayVote?: boolean; hasForgotten?: boolean } = {}) {
  const replies: RingVoteReplyMessage[] = [];
  const saves: { readonly state: Uint8Array; readonly done: (error?: Error) => void }[] = [];
  const machine = new RingAcceptor({
    epoch: () => 4,
    mayVote: () => over.mayVote ?? true,
    hasForgotten: () => over.hasForgotten ?? false,
    votes: { load: () => over.stored, save: (state, done) => saves.push({ state, done }) },
  });
  let stream = 0;
  const ask = (of: Ballot, value?: string, epoch = 5): void => {
    const request = { kind: 'ring-vote', stream: ++stream, epoch, ballot: of } satisfies Partial<RingVoteMessage>;
    machine.vote({ ...request, value: value === undefined ? undefined : Buffer.from(value) }, (reply) =>
      replies.push(reply),
    );
  };
  /** Ends the save under way; `undefined` if there is none. */
  const sync = (error?: Error): Uint8Array | undefined => {
    const save = saves.shift();
    save?.done(error);
    return save?.state;
  };
  const statuses = () => replies.splice(0).map(({ status }) => status);
  return { ask, sync, replies, statuses, saves };
}

describe('a vote', () => {
  test('is told once it is durable', () => {
    const { ask, sync, statuses } = acceptor();
    ask(ballot(1));
    expect(statuses()).toEqual([]);
    sync();
    expect(statuses()).toEqual(['granted']);
  });

  test('that could not be saved is not told', () => {
    const { ask, sync, statuses } = acceptor();
    ask(ballot(1));
    sync(new Error('no space left'));
    ask(ballot(2));
    sync();
    expect(statuses()).toEqual(['granted']);
  });

  test('that comes while another is being saved shares the next save', () => {
    const { ask, sync, replies, saves } = acceptor();
    ask(ballot(1));
    ask(ballot(2));
    ask(ballot(3));
    expect(saves).toHaveLength(1);
    sync();
    expect(replies.map(({ stream }) => stream)).toEqual([1]);
    sync();
    expect(replies.map(({ stream }) => stream)).toEqual([1, 2, 3]);
    expect(sync()).toBe(undefined);
  });

  test('is given for the next ring only, and by nobody who may have forgotten votes', () => {
    const { ask, replies } = acceptor();
    ask(ballot(1), undefined, 4);
    ask(ballot(1), undefined, 6);
    expect(replies).toMatchObject([
      { status: 'refused', epoch: 4 },
      { status: 'refused', epoch: 4 },
    ]);
    const wiped = acceptor({ mayVote: false });
    wiped.ask(ballot(1));
    expect(wiped.statuses()).toEqual(['refused']);
    const emptied = acceptor({ mayVote: false, hasForgotten: true });
    emptied.ask(ballot(1), undefined, 6);
    emptied.ask(ballot(1));
    expect(emptied.statuses()).toEqual(['refused', 'forgotten']);
  });
});

describe('ballots', () => {
  test('are promised in ascending order, each once', () => {
    const { ask, sync, statuses, replies } = acceptor();
    ask(ballot(2, 'b'));
    sync();
    expect(statuses()).toEqual(['granted']);
    ask(ballot(2, 'b'));
    ask(ballot(2, 'a'));
    ask(ballot(1, 'c'));
    expect(replies).toMatchObject([{ promised: ballot(2) }, { promised: ballot(2) }, { promised: ballot(2) }]);
    expect(statuses()).toEqual(['refused', 'refused', 'refused']);
    ask(ballot(2, 'c'));
    sync();
    expect(statuses()).toEqual(['granted']);
  });

  test('bind by an acceptance as by a promise', () => {
    const { ask, sync, statuses } = acceptor();
    ask(ballot(3), 'ring');
    sync();
    ask(ballot(2), 'another');
    ask(ballot(2));
    expect(statuses()).toEqual(['granted', 'refused', 'refused']);
  });
});

test('a promise tells what was accepted last, also after a restart', () => {
  const before = acceptor();
  before.ask(ballot(1), 'first');
  before.sync();
  before.ask(ballot(2), 'second');
  const { ask, sync, replies } = acceptor({ stored: before.sync()! });
  ask(ballot(3));
  sync();
  expect(replies).toMatchObject([{ accepted: { ballot: ballot(2), value: Buffer.from('second') } }]);
});

describe('stored votes', () => {
  const STORED = Buffer.from('01' + '05' + '01' + '03' + '026e31' + '01' + '02' + '026e32' + '0472696e67', 'hex');

  test('are as docs/internals/formats.md shows them', () => {
    const { ask, sync } = acceptor();
    ask(ballot(2, 'n2'), 'ring');
    sync();
    ask(ballot(3, 'n1'));
    expect(sync()).toEqual(STORED);
  });

  test('of a later ring than the next one allow no vote: this node has gone back to an old ring', () => {
    const later = Buffer.from(STORED);
    later[1] = 6;
    const { ask, statuses } = acceptor({ stored: later });
    ask(ballot(9));
    expect(statuses()).toEqual(['refused']);
  });

  test('that are damaged are refused', () => {
    const bad = expect.objectContaining({ code: 'REPLICATION_BAD_STATE' });
    for (let length = 0; length < STORED.length; length++) {
      expect(() => acceptor({ stored: STORED.subarray(0, length) })).toThrow(bad);
    }
    expect(() => acceptor({ stored: Buffer.concat([STORED, Buffer.of(0)]) })).toThrow(bad);
    expect(() => acceptor({ stored: Buffer.concat([Buffer.of(2), STORED.subarray(1)]) })).toThrow(bad);
  });
});
