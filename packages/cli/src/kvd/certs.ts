/** `kvd certs`: an authority, and a certificate for each host. An authority that is in the directory is used again. */
import { randomUUID, X509Certificate } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { isIP } from 'node:net';
import { join } from 'node:path';
import { splitAddress } from '../address.ts';
import { type Command, typedFlags } from '../command-line.ts';
import { CliError } from '../errors.ts';
import { localPath } from '../input-files.ts';
import { numberFlag, print } from '../kvctl/context.ts';
import { formatTable } from '../output.ts';
import type { Terminal } from '../terminal.ts';
import type { Identity } from './certificates.ts';

const DAY_MS = 86_400_000;
const DAYS_MAX = 3650;
/** Every certificate has these names too, so that tools on a node's own machine can reach it. */
const LOOPBACK = ['localhost', '127.0.0.1', '::1'];
/** With several cores, `kvd dev` gives each node a loopback address of its own. */
const FOR_DEV = ['localhost', ...Array.from({ length: 8 }, (_, i) => `127.0.0.${i + 1}`)].join(',');
const HOST_NAME = /^(?:\*\.)?[a-z0-9_][a-z0-9._-]{0,240}$/;
const EXAMPLES = `
Examples:
  kvd certs certs                                 # for kvd dev
  kvd certs certs kvd1.example.com 10.0.0.2       # one certificate for each host
  kvd certs certs kvd1.example.com,10.0.0.1       # one certificate with two names

Run it again to renew a certificate or to add a host. Keep ca.key away from the nodes.`;

export function addCertsCommand(program: Command, terminal: Terminal): void {
  const certs = program
    .command('certs <directory> [hosts...]')
    .description('create a certificate authority and TLS certificates, for a trial or a private cluster')
    .option('--days <number>', 'how long the certificates are valid (default: 365)')
    .option('--json', 'print one line of JSON')
    .addHelpText('after', EXAMPLES);
  certs.action(async (given: string, hosts: readonly string[]) => {
    const flags = typedFlags(certs);
    const directory = localPath(given);
    const expiresAt = new Date(Date.now() + numberFlag(flags, 'days', 365, DAYS_MAX) * DAY_MS);
    const made = await writeCertificates(directory, (hosts.length > 0 ? hosts : [FOR_DEV]).map(namesOf), expiresAt);
    const authority = join(directory, 'ca.crt');
    const { certificate, key } = made[0] as Written;
    print({ json: flags['json'] === true, terminal }, { authority, expiresAt, certificates: made }, [
      ...formatTable([
        ['CERTIFICATE', 'KEY', 'NAMES'],
        ...made.map((each) => [each.certificate, each.key, each.names.join(' ')]),
      ]),
      `valid until ${expiresAt.toISOString().slice(0, 10)}`,
      `a node takes:  --tls-cert-file ${certificate} --tls-key-file ${key} --tls-ca-file ${authority}`,
      `kvctl takes:   --cacert ${authority}`,
    ]);
  });
}

interface Written {
  readonly certificate: string;
  readonly key: string;
  readonly names: readonly string[];
}

function namesOf(list: string): readonly string[] {
  return list.split(',').map((text) => {
    const name = splitAddress(text.trim().toLowerCase()).host;
    if (name !== 'ca' && (isIP(name) !== 0 || HOST_NAME.test(name))) return name;
    throw new CliError('CLI_BAD_USAGE', `'${text}' is not a host name or an IP address`);
  });
}

async function writeCertificates(
  directory: string,
  hosts: readonly (readonly string[])[],
  expiresAt: Date,
): Promise<readonly Written[]> {
  const { makeAuthority, makeCertificate } = await import('./certificates.ts');
  try {
    mkdirSync(directory, { recursive: true });
    const base = join(directory, 'ca');
    const pathOf = ([name = '']: readonly string[]): string =>
      join(directory, name.replace('*', 'any').replaceAll(':', '_'));
    for (const given of hosts) refuseForeign(pathOf(given), base);
    if (!isTaken(base)) save(base, await makeAuthority(new Date(Date.now() + DAYS_MAX * DAY_MS)));
    const authority = { certificate: readFileSync(`${base}.crt`, 'utf8'), key: readFileSync(`${base}.key`, 'utf8') };
    const written: Written[] = [];
    for (const given of hosts) {
      const names = [...new Set([...given, ...LOOPBACK])];
      const path = pathOf(given);
      save(path, await makeCertificate(authority, { names, expiresAt }));
      written.push({ certificate: `${path}.crt`, key: `${path}.key`, names });
    }
    return written;
  } catch (cause) {
    const advice = 'name a new directory, or one with the ca.crt and ca.key of an earlier "kvd certs"';
    throw new CliError(
      'CLI_BAD_CONFIG',
      `no certificates can be made in ${directory}: ${(cause as Error).message}; ${advice}`,
      { cause },
    );
  }
}

function isTaken(path: string): boolean {
  return existsSync(`${path}.crt`) || existsSync(`${path}.key`);
}

/** Only a certificate of the directory's authority is renewed. The key of any other could not be made again. */
function refuseForeign(path: string, authority: string): void {
  if (!isTaken(path)) return;
  const [certificate, issuer] = [path, authority].map((each) =>
    existsSync(`${each}.crt`) ? new X509Certificate(readFileSync(`${each}.crt`)) : undefined,
  );
  if (issuer === undefined || certificate?.verify(issuer.publicKey) !== true)
    throw new Error(`${path}.${certificate ? 'crt' : 'key'} is not from the authority in that directory, so it stays`);
}

/** Replaces each file in one step, because a running node may read it at any time. */
function save(path: string, { certificate, key }: Identity): void {
  for (const [file, text, mode] of [
    [`${path}.key`, key, 0o600],
    [`${path}.crt`, certificate, 0o644],
  ] as const) {
    const temporary = `${file}.${randomUUID()}.tmp`;
    writeFileSync(temporary, text, { mode, flag: 'wx' });
    renameSync(temporary, file);
  }
}
