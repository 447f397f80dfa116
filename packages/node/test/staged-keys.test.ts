import { slotOf } from '@kvd/ring';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { isStagedKey, stagedKeyOf } from '../src/key-formats/staged-keys.ts';

test('a staged key is in the slot of its target, whatever braces that has', async () => {
  const names = fc.array(fc.constantFrom('{', '}', 'a', '\0', 'b'.repeat(127)), { maxLength: 8 });
  await fc.assert(
    fc.property(names, fc.nat(), (parts, bits) => {
      const key = Buffer.from(parts.join(''));
      const staged = stagedKeyOf(key, () => bits);
      expect([slotOf(staged), isStagedKey(staged), isStagedKey(key)]).toEqual([slotOf(key), true, false]);
    }),
  );
});
