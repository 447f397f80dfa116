/** The expected orders are those of Redis 7.4. */
import { expect, test } from 'vitest';
import { textOf } from '../../workloads/kind.ts';
import { start } from './cache-scenario.ts';

const ORDERS = {
  'ZSCAN uz 0': '0,low,-inf,lower,-inf,gold,1,silver,2,bronze,10',
  'ZSCAN uz 0 MATCH *o* COUNT 1': '0,low,-inf,lower,-inf,gold,1,bronze,10',
  'ZRANDMEMBER uz 300': 'bronze,silver,gold,lower,low',
  'SMEMBERS ua': '-1,2,9,10,100',
  'SSCAN ua 0': '0,-1,2,9,10,100',
  'SRANDMEMBER ua 9': '-1,2,9,10,100',
  'SUNION ua ub': '-1,2,9,10,33,100',
  'SINTER ua ub': '9,10,100',
  'SDIFF ua u{ua}none': '-1,2,9,10,100',
  'SMEMBERS umixed': '10,9,a',
  'SPOP ua 9': '-1,2,9,10,100',
};

test.each([0, 1])('small sorted sets go by score, and sets of integers by value, in database %i', async (database) => {
  const { open, say } = await start(database);
  await say('SADD ua 10 9 -1 100 2', 'SADD ub 100 9 33 10', 'SADD umixed 10 9 a');
  await say('ZADD uz 1 gold 2 silver 10 bronze -inf lower -inf low');
  for (const [line, order] of Object.entries(ORDERS)) expect(textOf(await open([line])), line).toBe(order);
});
