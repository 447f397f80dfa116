import type { MemberView } from '@kvd/replication';
import { expect, it } from 'vitest';
import { writeFailed } from '../../src/always-writable/commands/failures.ts';

it('where too few replicas took a write, those without room on their disks are named', () => {
  const members = ['OK', 'READ_ONLY', 'READ_ONLY'].map((health, i) => ({ id: `n${i + 1}`, health }) as MemberView);
  const told = (reason: 'quorum' | 'unreachable') =>
    writeFailed(
      { status: 'indeterminate', reason, detail: 'wrote to 1 of W=2' },
      { kinds: { alwaysWritable: { cluster: { members: () => members } } }, runtime: { fileSystem: {} } },
    );
  expect(told('quorum')).toMatchObject({
    text: 'UNCERTAIN kvd: wrote to 1 of W=2; the disk is full on n2, n3; the write may still appear',
  });
  expect(told('unreachable')).toMatchObject({
    text: 'UNCERTAIN kvd: wrote to 1 of W=2; the write may still appear',
  });
});
