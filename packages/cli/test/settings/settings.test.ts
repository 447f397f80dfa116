import { resolveConfig } from '@kvd/node';
import { expect, test } from 'vitest';
import { resolveSettings } from '../../src/settings/config.ts';
import {
  autoscaleSettings,
  devSettings,
  listSettings,
  nodeSettings,
  toNodeConfig,
} from '../../src/settings/settings.ts';

test('every default is an allowed value', () => {
  for (const { name, defaultValue, accepts } of [nodeSettings, devSettings, autoscaleSettings].flatMap(listSettings))
    expect(defaultValue === undefined || accepts(defaultValue), name).toBe(true);
});

test('settings reach the node under the names of its fields, and the others keep its defaults', () => {
  const same = { id: 'a', initialMembers: 'a=127.0.0.1:7379', replicas: '2', slowMemberMs: 50 };
  const flags = { ...same, data: 'd', directPort: '7000', scriptMaxSteps: '200000', scriptMaxMemoryBytes: '2mb' };
  expect(resolveConfig(toNodeConfig(resolveSettings(nodeSettings, { flags, environment: {} })))).toEqual(
    resolveConfig({
      ...same,
      dataDirectory: 'd',
      announcedPort: 7000,
      scriptStepsMax: 200_000,
      scriptMemoryBytes: 2 ** 21,
    }),
  );
});
