import { expect, test } from 'vitest';
import { addressText, isLoopbackPeer } from '../../src/runtime/address.ts';

test('an IPv6 address with a port has brackets, as in CLIENT LIST of Redis, and is known as this machine with them', () => {
  const texts = ['127.0.0.1', 'db.example', '::1', '[::1]'].map((host) => addressText(host, 7379));
  expect(texts).toEqual(['127.0.0.1:7379', 'db.example:7379', '[::1]:7379', '[::1]:7379']);
  expect(texts.map(isLoopbackPeer)).toEqual([true, false, true, true]);
});
