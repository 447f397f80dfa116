import { expect, test } from 'vitest';
import { limitArguments } from '../../src/kvctl/commands/size-limit.ts';

test('sizes and policies are taken as people type them', () => {
  expect(limitArguments({ maxBytes: '1.5 GiB', evict: 'LRU' })).toEqual(['MAXBYTES', '1610612736', 'POLICY', 'LRU']);
  expect(limitArguments({ maxBytes: 'none' })).toEqual(['MAXBYTES', '0']);
  expect(limitArguments({ maxBytes: '100k' })).toEqual(['MAXBYTES', '100000']);
});

test('a size without its unit does not empty the cache', () => {
  expect(() => limitArguments({ maxBytes: '99999' })).toThrow('add a unit');
  expect(() => limitArguments({ evict: 'allkeys-ttl' })).toThrow('--evict takes');
});
