import { expect, test } from 'vitest';
import { WriteScene } from './write-scene.ts';

test.each([
  ['had not met PW=2', { fallbacks: ['D'], consistency: { pw: 2 } }],
  ['had not met W=2 among both the old and the new owners', { row: [...'ABCD'], rows: [[...'ABC'], [...'ABD']] }],
  [
    'too few owners had ruled out a concurrent write',
    { fallbacks: ['D'], operation: { type: 'put', value: Uint8Array.of(7), supersedes: 'held' } },
  ],
])('a write that times out with W copies names the cause: %s', (cause, request) => {
  const scene = new WriteScene('B is silent, and C is down');
  scene.reach.away.add('C');
  scene.start(request);
  scene.merged();
  scene.stored();
  scene.replies('D');
  scene.at(1000);
  expect(scene.transcript).toContain(`indeterminate (quorum): wrote to 2 nodes, but ${cause} in 1000 ms`);
});
