/** The files with which a connection uses TLS. */
import { readFileSync } from 'node:fs';
import { createSecureContext, getCACertificates, type SecureContext } from 'node:tls';
import { CliError } from '../errors.ts';
import { localPath } from '../input-files.ts';

/** In PEM. Without `ca`, the system's authorities are trusted. */
export interface ClientTls {
  readonly ca?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
}

/** Reads the files that these paths name. Throws CliError CLI_BAD_CONFIG. */
export function readClientTls({ ca, cert, key }: ClientTls): ClientTls {
  if ((cert === undefined) !== (key === undefined)) {
    throw new CliError('CLI_BAD_CONFIG', 'a client certificate needs both --cert and --key');
  }
  return { ca: readPem(ca), cert: readPem(cert), key: readPem(key) };
}

/** Parsing the system's authorities takes tens of milliseconds, and a command may open many connections. */
const CONTEXTS = new WeakMap<ClientTls, SecureContext>();

export function secureContextOf(tls: ClientTls): SecureContext {
  let context = CONTEXTS.get(tls);
  if (context === undefined) {
    // By default, Node.js trusts only its built-in authorities and NODE_EXTRA_CA_CERTS.
    const ca = tls.ca ?? [...new Set([...getCACertificates('system'), ...getCACertificates('default')])];
    context = createSecureContext({ ...tls, ca });
    CONTEXTS.set(tls, context);
  }
  return context;
}

/** How a program that has a node's settings reaches the client port of such a node. */
export function tlsOfNode(
  settings: Readonly<Partial<Record<`tls-${'ca' | 'cert' | 'key'}-file`, string | undefined>>>,
): ClientTls | undefined {
  const { 'tls-ca-file': ca, 'tls-cert-file': cert, 'tls-key-file': key } = settings;
  return cert === undefined ? undefined : readClientTls({ ca, cert, key });
}

export function isPemFile(path: string): boolean {
  try {
    return readPem(path) !== undefined;
  } catch {
    return false;
  }
}

function readPem(path: string | undefined): string | undefined {
  if (path === undefined) return undefined;
  let text: string;
  try {
    text = readFileSync(localPath(path), 'utf8');
  } catch (cause) {
    throw new CliError('CLI_BAD_CONFIG', `${path} cannot be read: ${(cause as Error).message}`, { cause });
  }
  if (text.includes('-----BEGIN ')) return text;
  throw new CliError('CLI_BAD_CONFIG', `${path} holds no certificate or key in PEM, which begins with -----BEGIN`);
}
