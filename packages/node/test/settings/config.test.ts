import { parseInitialMembers, Ring } from '@kvd/ring';
import { describe, expect, it } from 'vitest';
import { configIn, DEFAULT_CONSISTENCY, DEFAULTS, type NodeConfig, resolveConfig } from '../../src/settings/config.ts';

const LEAST: NodeConfig = { id: 'n1', dataDirectory: '/data', initialMembers: 'n1=127.0.0.1:7379' };

describe('resolveConfig', () => {
  it('fills in the defaults; the peer port follows the port', () => {
    expect(resolveConfig({ ...LEAST, port: 7001 })).toMatchObject({
      ...DEFAULTS,
      ...LEAST,
      port: 7001,
      peerPort: 17_001,
      consistency: DEFAULT_CONSISTENCY,
    });
  });

  it('where N alone is given, R and W are no more than it', () => {
    expect(resolveConfig({ ...LEAST, consistency: { n: 1 } }).consistency).toMatchObject({ n: 1, r: 1, w: 1 });
    expect(resolveConfig({ ...LEAST, consistency: { n: 5, w: 4 } }).consistency).toMatchObject({ n: 5, r: 2, w: 4 });
  });

  it('the admin port follows the port, or is none where that would be no port', () => {
    expect(resolveConfig({ ...LEAST, port: 7001 }).adminPort).toBe(27_001);
    expect(resolveConfig({ ...LEAST, port: 50_000 }).adminPort).toBe(0);
  });

  it('an address that others may reach wants a password and a peer secret, or the word that it is unsafe', () => {
    const open = { ...LEAST, host: '0.0.0.0' };
    const secrets = { requirepass: 'p', peerSecret: 's'.repeat(16) };
    const missing = (text: RegExp) =>
      expect.objectContaining({ code: 'NODE_BAD_CONFIG', message: expect.stringMatching(text) });
    expect(() => resolveConfig(open)).toThrow(missing(/password .* and a secret for peers/));
    expect(() => resolveConfig({ ...open, requirepass: 'p' })).toThrow(missing(/requires a secret for peers/));
    expect(() => resolveConfig({ ...open, peerSecret: secrets.peerSecret })).toThrow(missing(/requires a password/));
    expect(resolveConfig({ ...open, ...secrets }).unsafeNoAuth).toBe(false);
    expect(resolveConfig({ ...open, unsafeNoAuth: true }).host).toBe('0.0.0.0');
  });

  it('a secret that is refused is not repeated', () => {
    const refused = (config: Partial<NodeConfig>) => {
      try {
        resolveConfig({ ...LEAST, ...config });
      } catch (error) {
        return (error as Error).message;
      }
      return '';
    };
    expect(refused({ peerSecret: 'hush' })).toBe('--peer-secret has 4 characters: it must have 16 to 512 characters');
    expect(refused({ requirepass: 'h'.repeat(513) })).toBe(
      '--requirepass has 513 characters: it must have 1 to 512 characters',
    );
  });

  it.each<[string, Partial<NodeConfig>]>([
    ['--id', { id: '' }],
    ['--id', { id: 'a b' }],
    ['--id', { id: 'x'.repeat(33) }],
    ['--data', { dataDirectory: '' }],
    ['--initial-members', { initialMembers: '' }],
    ['--host', { host: '' }],
    ['--port', { port: 0 }],
    ['--port', { port: 70_000 }],
    ['--port', { port: 1.5 }],
    ['--peer-port', { port: 60_000 }],
    ['--peer-port', { port: 7379, peerPort: 7379 }],
    ['--zone', { zone: 'a+b' }],
    ['--log-level', { logLevel: 'loud' as never }],
    ['--log-format', { logFormat: 'xml' as never }],
    ['--admin-port', { adminPort: 70_000 }],
    ['--admin-port', { adminPort: 17_379 }],
    ['--script-max-steps', { scriptStepsMax: 2 ** 31 }],
    ['--script-max-memory-bytes', { scriptMemoryBytes: 1024 }],
    ['--max-value-bytes', { maxValueBytes: 64 * 1024 * 1024 + 1 }],
    ['--gossip-interval-ms', { gossipIntervalMs: 1 }],
    ['--anti-entropy-interval-ms', { antiEntropyIntervalMs: Number.NaN }],
    ['--delete-grace-ms', { deleteGraceMs: 0 }],
    ['N must be', { consistency: { n: 0 } }],
    ['W=4 is more than N=3', { consistency: { w: 4 } }],
    ['TIMEOUT', { consistency: { timeoutMs: 60_000 } }],
    ['TIMEOUT', { consistency: { timeoutMs: 0 } }],
  ])('an error names the setting: %s', (named, wrong) => {
    const resolve = () => resolveConfig({ ...LEAST, ...wrong });
    expect(resolve).toThrow(
      expect.objectContaining({ code: 'NODE_BAD_CONFIG', message: expect.stringContaining(named) }),
    );
  });
});

describe('configIn', () => {
  const members = (list: string) => parseInitialMembers(list);
  const five = members('a=h:1,b=h:2,c=h:3,d=h:4,e=h:5');
  const consistencyOf = (ring: Ring, replicas: string) =>
    configIn(ring, resolveConfig({ ...LEAST, replicas })).consistency;

  it('has a node of a cluster that is there ask for the quorums of all others, whatever replicas it was given', () => {
    const ring = Ring.initial(five, { replicas: 5 });
    for (const replicas of ['1', '3', '5']) expect(consistencyOf(ring, replicas)).toMatchObject({ n: 5, r: 3, w: 3 });
  });

  it('goes by the data centre with the most copies', () => {
    const ring = Ring.initial(members('a=h:1+eu:,b=h:2+eu:,c=h:3+us:'), { datacenters: { eu: 2, us: 1 } });
    expect(consistencyOf(ring, '3')).toMatchObject({ n: 2, r: 2, w: 2 });
  });

  it('leaves a consistency alone that was given without replicas', () => {
    const consistency = { n: 2, r: 1, w: 1 };
    const given = resolveConfig({ ...LEAST, consistency });
    expect(configIn(Ring.initial(five, { replicas: 3 }), given)).toBe(given);
  });
});
