/** Goal: two members are not taken to be at one address without a word. */
import { expect, it } from 'vitest';
import { whoIsThere } from '../../src/cluster/member-addresses.ts';
import { ringOf } from '../always-writable/replica/local-node.ts';

const ring = ringOf(3, 3);

it('names the member whose address is advertised', () => {
  const given = { id: 'n1', advertise: '127.0.0.1:7002', initialMembers: '' };
  expect(whoIsThere(ring, given)).toBe('n2');
  expect(whoIsThere(ring, { ...given, advertise: '127.0.0.1:7009' })).toBeUndefined();
  expect(whoIsThere(ring, { ...given, advertise: '' })).toBeUndefined();
});

it('knows of a member that has moved as well', () => {
  const initialMembers = 'n1=127.0.0.1:7002,n2=127.0.0.1:7001,n3=127.0.0.1:7003';
  expect(whoIsThere(ring, { id: 'n1', advertise: '127.0.0.1:7002', initialMembers })).toBeUndefined();
});
