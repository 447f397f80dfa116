import { expect, test } from 'vitest';
import { addressIn, keyAddress, splitAddress } from '../../src/consistent/pages/addresses.ts';
import { binaryOfNumber } from '../../src/consistent/pages/binary.ts';

test('keys with the same hash, and one key in two generations, have addresses of their own', () => {
  const [first, second] = ['declinate', 'macallums'].map((key) => splitAddress(keyAddress(0, Buffer.from(key))));
  expect([first[1], second]).toEqual(['declinate', [first[0], 'macallums']]);
  expect(keyAddress(1, Buffer.from('macallums'))).toBe(addressIn(1, 'k', first[0], 'macallums'));
});

test.each([0, 255, 2 ** 31, 2 ** 32 - 1, 2 ** 32, 1_760_000_000_123, 2 ** 53 - 1])('an address holds %d', (number) => {
  expect(addressIn(number, 'x', number, 'k')).toBe(`d${binaryOfNumber(number)}x${binaryOfNumber(number)}k`);
});
