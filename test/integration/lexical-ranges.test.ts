import { describe, expect, onTestFinished, test } from 'vitest';
import { connectTo } from './support/migration.ts';
import { KINDS, startSingleNode } from './support/single-node.ts';

describe.each(KINDS)('in a %s database', (_, settings) => {
  test.each([3, 1000])(
    'lexical ranges find their members among %i whose scores rise with their names',
    async (size) => {
      const node = await startSingleNode(settings);
      const channel = await connectTo(node.port);
      onTestFinished(() => {
        channel.close();
        return node.stop();
      });
      const say = async (line) => String(await channel.send(line.split(' ')));
      const names = Array.from({ length: size }, (_, i) => `a${1000 + i}`);
      await say(`ZADD {t}z ${names.map((name, i) => `${i >> 1} ${name}`).join(' ')}`);
      expect(await say('ZRANGEBYLEX {t}z - [a1002')).toBe('a1000,a1001,a1002');
      expect(await say(`ZRANGEBYLEX {t}z (${names.at(-2)} +`)).toBe(names.at(-1));
      expect(await say('ZREVRANGEBYLEX {t}z (a1002x [a1001')).toBe('a1002,a1001');
      expect(await say('ZRANGE {t}z [a1001 [b BYLEX LIMIT 1 1')).toBe('a1002');
      expect([await say('ZLEXCOUNT {t}z (a1000 +'), await say('ZLEXCOUNT {t}z [b +')]).toEqual([`${size - 1}`, '0']);
      expect(await say('ZRANGESTORE {t}copy {t}z [a1002 [a1002 BYLEX')).toBe('1');
      expect([await say('ZREMRANGEBYLEX {t}z [a1002 +'), await say('ZRANGE {t}z 0 -1')]).toEqual([
        `${size - 2}`,
        'a1000,a1001',
      ]);
    },
  );
});
