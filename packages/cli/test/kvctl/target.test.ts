import { expect, test } from 'vitest';
import { resolveTarget } from '../../src/kvctl/target.ts';

const DEFAULT = { host: '127.0.0.1', port: 7379, database: 0, password: undefined };

test.each([
  [{ host: 'db:7380' }, { host: 'db', port: 7380 }],
  [{ host: '::1' }, { host: '::1' }],
  [{ host: '[::1]' }, { host: '::1' }],
  [{ host: '[::1]:7380' }, { host: '::1', port: 7380 }],
  [{ url: 'redis://db' }, { host: 'db' }],
  [{ url: 'redis://:a%40b@[::1]:7380/2' }, { host: '::1', port: 7380, database: 2, password: 'a@b' }],
  [{ url: 'redis://default:sesame@db/' }, { user: 'default', host: 'db', password: 'sesame' }],
  [
    { url: 'redis://sesame@db:1', port: '2' },
    { host: 'db', port: 2, password: 'sesame' },
  ],
])('%j names a node', (flags, target) => {
  expect(resolveTarget(flags, {})).toEqual({ ...DEFAULT, ...target });
});

test('a URL in a flag overrides the variables, as far as it goes', () => {
  const environment = { KVCTL_PORT: '1', KVCTL_PASSWORD: 'sesame' };
  expect(resolveTarget({ url: 'redis://db:2' }, environment)).toMatchObject({ port: 2, password: 'sesame' });
});

test.each([
  ['redis://:hunter2#x@db', /percent-encoded/],
  ['redis://:hunter2%@db', /percent-encoded/],
  ['http://:hunter2@db', /must be redis\[s\]:/],
])('%s is refused without showing the password', (url, message) => {
  expect(() => resolveTarget({ url }, {})).toThrow(message);
  expect(() => resolveTarget({ url }, {})).not.toThrow(/hunter2/);
});

test('a user and TLS come from the URL, flags or variables', () => {
  expect(resolveTarget({ url: 'rediss://app:pw@db' }, {})).toMatchObject({ user: 'app', password: 'pw', tls: {} });
  expect(resolveTarget({ tls: true }, { KVCTL_USER: 'app' })).toMatchObject({ user: 'app', tls: {} });
  expect(resolveTarget({}, { KVCTL_TLS: 'no', KVCTL_CACERT: 'missing.crt' }).tls).toBeUndefined();
  expect(() => resolveTarget({ cacert: 'missing.crt' }, {})).toThrow(/missing.crt cannot be read/);
  expect(() => resolveTarget({ cacert: import.meta.resolve('../../package.json').slice(7) }, {})).toThrow(/PEM/);
  expect(() => resolveTarget({ cert: 'a.crt' }, {})).toThrow(/both --cert and --key/);
  expect(() => resolveTarget({}, { KVCTL_TLS: 'maybe' })).toThrow(/yes or no/);
});
