import { expect, it } from 'vitest';
import { printReport } from '../../../src/kvctl/transfer/import/import-report.ts';
import { FakeTerminal } from '../../fake-terminal.ts';

it('an uncertain key is named and fails the import, although both sides are equal for now', () => {
  const terminal = new FakeTerminal();
  const uncertain = [{ database: 2, key: Buffer.from('queue\u001b') }];
  const load = { written: 1, kept: 0, expired: 0, failed: 0, failures: [], uncertain };
  const verification = { compared: 1, different: 0, differences: [] };
  expect(printReport({ load, verification, problems: [] }, { json: false, terminal })).toBe(1);
  expect(terminal.output).toContainEqual(expect.stringMatching(/^2 +queue\\x1b +uncertain$/));
  expect(terminal.output.at(-1)).toContain('--verify-only');
});
