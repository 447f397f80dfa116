/** Trims with ACKED behind the pending entries of a dead consumer, in each kind of database. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { connectTo, range } from './support/migration.ts';
import { KINDS, startSingleNode } from './support/single-node.ts';

const [PENDING, FINISHED] = [10_000, 1000];

describe.each(KINDS.slice(0, 2))('in a %s database', (_, settings) => {
  test('a trim removes the finished entries behind many pending ones, and most XADDs do not search for them', async () => {
    const { port, stop } = await startSingleNode(settings);
    const channel = await connectTo(port);
    onTestFinished(() => Promise.all([channel.close(), stop()]));
    const say = (line: string) => channel.send(line.split(' '));
    let last = 0;
    const add = async (count: number, trim: string, reader: string): Promise<void> => {
      await channel.sendAll(range(count).map(() => `XADD s ${trim}${++last}-1 f v`.split(' ')));
      await say(`XREADGROUP GROUP g ${reader} STREAMS s >`);
    };
    const addFinished = (count: number, trim = '') => add(count, trim, 'alive NOACK');
    await expect.poll(() => say('XGROUP CREATE s g 0 MKSTREAM')).toBe('OK');
    while (last < PENDING) await add(1000, '', 'dead');

    await addFinished(FINISHED);
    expect(await say(`XTRIM s MINID ~ ${PENDING + 301} ACKED`)).toBe(300);
    expect(await say('XTRIM s MAXLEN ~ 1000 ACKED')).toBe(FINISHED - 300);

    await addFinished(FINISHED);
    await addFinished(1, 'MAXLEN ~ 1000 ACKED ');
    expect(await say('XLEN s')).toBe(PENDING + 1);
    await addFinished(199, 'MAXLEN ~ 1000 ACKED ');
    expect(await say('XLEN s')).toBe(PENDING + 200);
    await addFinished(1, 'MAXLEN ~ 1000 ACKED ');
    expect(await say('XLEN s')).toBe(PENDING + 1);

    // During a pause, the oldest entries still go first.
    await channel.send(['XACK', 's', 'g', ...range(500).map((i) => `${i + 1}-1`)]);
    await addFinished(1, 'MAXLEN ~ 1000 ACKED ');
    expect([await say('XLEN s'), String(await say('XRANGE s - + COUNT 1'))]).toEqual([PENDING - 498, '501-1,f,v']);
  });
});
