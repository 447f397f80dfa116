import { expect, test } from 'vitest';
import { parseApplication } from '../../src/cluster/applicants.ts';

const APPLICANT = { id: 'n4', host: '10.0.0.4', port: 7379, peerPort: 17_379, weight: 1, directory: 7 };

test('an application is taken as it was made', () => {
  for (const given of [APPLICANT, { ...APPLICANT, zone: 'a' }]) {
    const plain = { applicant: given, hasMoved: false, isMember: false };
    expect(parseApplication(JSON.stringify({ ...given, isLost: true }))).toEqual(plain);
    expect(parseApplication(JSON.stringify({ ...given, hasMoved: true }))?.hasMoved).toBe(true);
  }
});

test.each([
  'no JSON',
  'null',
  '3',
  '[]',
  '{}',
  ...Object.keys(APPLICANT).map((name) => JSON.stringify({ ...APPLICANT, [name]: null })),
  JSON.stringify({ ...APPLICANT, id: 'a b' }),
  JSON.stringify({ ...APPLICANT, zone: 5 }),
  JSON.stringify({ ...APPLICANT, hasMoved: 'yes' }),
])('%s is no application, and stops no node', (text) => {
  expect(parseApplication(text)).toBeUndefined();
});
