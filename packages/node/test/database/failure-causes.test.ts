import { WHY_OVERTAKEN, WHY_UNCHECKED } from '@kvd/replication/internal';
import { expect, test } from 'vitest';
import { COMPARING, NO_MEMORY, PASSED_OVER } from '../../src/always-writable/requests/refusals.ts';
import { aborted, causeOf, ONE_BY_ONE } from '../../src/consistent/protocol.ts';
import { CAUSES_OF_PROTOCOL_8, causeOfError } from '../../src/database/failure-causes.ts';
import { ScriptUnknown } from '../../src/database/scripts/shipping.ts';
import { MemoryInUse } from '../../src/resources/request-budget.ts';

test('a peer of protocol 8 recognizes each cause by the text that goes with it', () => {
  for (const { detail, cause } of [NO_MEMORY, PASSED_OVER, COMPARING])
    expect([detail, CAUSES_OF_PROTOCOL_8.get(detail) ?? 'none']).toEqual([detail, cause]);
  for (const error of [new MemoryInUse(), new ScriptUnknown()])
    expect(CAUSES_OF_PROTOCOL_8.get(error.message) ?? 'none').toBe(causeOfError(error));
  for (const detail of [WHY_OVERTAKEN, WHY_UNCHECKED]) expect(CAUSES_OF_PROTOCOL_8.get(detail)).toBe('conflict');
});

test("an aborted transaction has its leader's cause whatever the wording, and that of its text with protocol 8", () => {
  expect(causeOf(aborted(Buffer.from('-ERR other words\r\n'), 'script-unknown'))).toBe('script-unknown');
  expect(causeOf(aborted(Buffer.from('-ERR other words\r\n'), undefined))).toBeUndefined();
  expect(causeOf({ ...ONE_BY_ONE, replies: [ONE_BY_ONE.replies.at(0)] })).toBe('one-by-one');
});
