import { describe, expect, it } from 'vitest';
import { Backlog } from '../../../src/kvctl/transfer/import/follow/backlog.ts';
import { effectsOf } from '../../../src/kvctl/transfer/import/follow/effects.ts';
import { RespReader } from '../../../src/kvctl/transfer/reading/resp-reader.ts';

const TABLE = new Map([
  ['mset', { isWrite: true, firstKey: 1, lastKey: -1, step: 2 }],
  ['del', { isWrite: true, firstKey: 1, lastKey: -1, step: 1 }],
]);
const KEY = { database: 0, key: Buffer.from('k') };
const [NODE, OTHER_NODE] = [{}, {}];

const effects = (line: string) =>
  effectsOf(
    line.split(' ').map((word) => Buffer.from(word)),
    0,
    TABLE,
  );

/** The commands get the offsets 1, 2, 3 and so on. */
function backlogOf(lines: readonly string[], backlog = new Backlog()): Backlog {
  for (const [i, line] of lines.entries()) {
    for (const effect of effects(line)) backlog.record(effect, { node: NODE, offset: i + 1 });
  }
  return backlog;
}

function workOf({ changes }: Backlog): string[] {
  return [...changes].flatMap(([id, { copyAt, commands }]) =>
    copyAt === undefined ? commands.map(({ command }) => command.join(' ')) : [`copy ${id}`],
  );
}

it.each([
  ['MSET a 1 b 2', ['copy 0:a', 'copy 0:b']],
  ['SUNIONSTORE a b c', ['copy 0:a']],
  ['MOVE a 3', ['copy 0:a', 'copy 3:a']],
  ['COPY db b DB 2 REPLACE', ['copy 2:b']],
  ['SORT a LIMIT 0 1 STORE b', ['copy 0:b']],
  ['LMOVE a b LEFT RIGHT', ['lpop a', 'copy 0:b']],
  ['RPOPLPUSH a a', ['copy 0:a']],
  ['SMOVE a b m', ['srem a m', 'sadd b m']],
  ['ZADD a XX INCR 0.1 m', ['copy 0:a']],
  ['PUBLISH a b', []],
])('%s in the stream means %j', (line, work) => {
  expect(workOf(backlogOf([line]))).toEqual(work);
});

describe('the backlog', () => {
  it('drops the commands that a copy includes, and keeps the later ones', () => {
    const backlog = backlogOf(['RPUSH k a', 'DEL k', 'RPUSH k b', 'RPUSH k c']);
    backlog.copied(KEY, { node: NODE, offset: 1 });
    expect(workOf(backlog)).toEqual(['copy 0:k']);
    backlog.copied(KEY, { node: NODE, offset: 3 });
    expect(workOf(backlog)).toEqual(['rpush k c']);
    backlog.copied(KEY, { node: NODE, offset: 4 });
    expect(backlog.changes.size).toBe(0);
  });

  it("does not compare the offsets of two nodes' streams", () => {
    const backlog = backlogOf(['RPUSH k a']);
    backlog.copied(KEY, { node: OTHER_NODE, offset: 9 });
    expect(workOf(backlog)).toEqual(['copy 0:k']);
  });

  it('sweeps after a flush, and after a command whose keys are unknown', () => {
    const flushed = backlogOf(['RPUSH k a', 'MOVE k 1', 'FLUSHDB', 'RPUSH k b']);
    expect([workOf(flushed), flushed.isSwept(0), flushed.isSwept(1)]).toEqual([['copy 1:k'], true, false]);
    for (const line of ['FLUSHALL', 'EVAL script 0', 'NEW.COMMAND k']) expect(backlogOf([line]).isSwept(9)).toBe(true);
  });

  it('turns too many commands into a copy, and too many keys into a sweep', () => {
    const small = () => new Backlog({ keysMax: 2, bytesMax: 500 });
    expect(workOf(backlogOf(['SADD k a', 'SADD k b', 'SADD k c'], small()))).toEqual(['copy 0:k']);
    const backlog = backlogOf(['DEL a b c'], small());
    expect([backlog.changes.size, backlog.hasSweep]).toEqual([0, true]);
  });
});

it('the stream is read and counted alike wherever it is split', async () => {
  const stream = Buffer.from('*2\r\n$3\r\nDEL\r\n$2\r\n\r\n\r\n*1\r\n$0\r\n\r\n');
  for (let at = 1; at < stream.length; at++) {
    const reader = new RespReader(ReadableStream.from([stream.subarray(0, at), stream.subarray(at)]));
    const commands = [await reader.command(), await reader.command()].map((args) => args.map(String));
    expect([commands, reader.consumedBytes]).toEqual([[['DEL', '\r\n'], ['']], stream.length]);
  }
});
