/**
 * The node's certificate, key and authorities, read from their files and read again while the node runs. The files are
 * polled, because Kubernetes and certbot replace them through symbolic links, which file watchers miss. Files that
 * cannot be used never replace working ones.
 */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createSecureContext, type SecureContext, type SecureContextOptions } from 'node:tls';
import { NodeError } from '../errors.ts';
import type { Log } from './runtime.ts';

const RELOAD_MS = 2000;
const PEM_CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;

export interface CertificateFiles {
  readonly tlsCertFile: string;
  readonly tlsKeyFile: string;
  readonly tlsCaFile: string;
}

export interface Certificates {
  readonly options: SecureContextOptions;
  readonly context: SecureContext;
  /** When the certificate, or one that it depends on, expires. Milliseconds since 1970. */
  readonly expiresAtMs: number;
}

type Texts = readonly [cert: string, key: string, ca: string];

export class CertificateWatch {
  #current: Certificates;
  readonly #files: CertificateFiles;
  readonly #log: Log;
  readonly #onChange: () => void;
  readonly #timer: NodeJS.Timeout;
  #texts: Texts;
  /** Why the files on disk are not in use; '' if they are. */
  #problem = '';

  /** Throws NODE_BAD_CONFIG. */
  constructor(files: CertificateFiles, log: Log, onChange: () => void) {
    this.#files = files;
    this.#log = log;
    this.#onChange = onChange;
    this.#texts = readTexts(files);
    this.#current = load(files, this.#texts);
    this.#timer = setInterval(() => this.reload(), RELOAD_MS).unref();
  }

  get current(): Certificates {
    return this.#current;
  }

  reload(): void {
    try {
      const texts = readTexts(this.#files);
      if (texts.some((text, i) => text !== this.#texts[i])) this.#adopt(texts);
      this.#problem = '';
    } catch (error) {
      const { message } = error as Error;
      if (message !== this.#problem) this.#log('warn', 'certificate-not-reloaded', { why: message });
      this.#problem = message;
    }
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  #adopt(texts: Texts): void {
    this.#current = load(this.#files, texts);
    this.#texts = texts;
    this.#onChange();
    this.#log('info', 'certificate-reloaded', { expires: new Date(this.#current.expiresAtMs).toISOString() });
  }
}

function readTexts({ tlsCertFile, tlsKeyFile, tlsCaFile }: CertificateFiles): Texts {
  const read = (flag: string, path: string): string =>
    explained(`--${flag} ${path} cannot be read`, () => readFileSync(path, 'utf8'));
  return [read('tls-cert-file', tlsCertFile), read('tls-key-file', tlsKeyFile), read('tls-ca-file', tlsCaFile)];
}

function load({ tlsCertFile, tlsKeyFile, tlsCaFile }: CertificateFiles, [cert, key, ca]: Texts): Certificates {
  const [own, ...intermediates] = certificatesIn(cert, `--tls-cert-file ${tlsCertFile}`);
  const authorities = certificatesIn(ca, `--tls-ca-file ${tlsCaFile}`);
  const privateKey = explained(`--tls-key-file ${tlsKeyFile} must hold a PEM key without a passphrase`, () =>
    createPrivateKey({ key, passphrase: '' }),
  );
  if (!own.checkPrivateKey(privateKey)) refuse(`--tls-key-file ${tlsKeyFile} is not the key of ${tlsCertFile}`);
  const chain = chainOf(own, intermediates, authorities);
  if (chain === undefined) {
    refuse(
      `no authority in --tls-ca-file ${tlsCaFile} has signed ${tlsCertFile}; add its authority there, and any intermediate certificates to ${tlsCertFile}`,
    );
  }
  const expiresAtMs = Math.min(...chain.map(({ validTo }) => Date.parse(validTo)));
  if (expiresAtMs <= Date.now()) {
    refuse(
      `--tls-cert-file ${tlsCertFile} or its authority expired on ${new Date(expiresAtMs).toISOString()}; renew it`,
    );
  }
  if (Date.parse(own.validFrom) > Date.now()) {
    refuse(`--tls-cert-file ${tlsCertFile} is not valid before ${own.validFrom}; check the clock of this machine`);
  }
  const options: SecureContextOptions = { cert, key, ca, minVersion: 'TLSv1.2' };
  const context = explained(`--tls-cert-file ${tlsCertFile} cannot be used`, () => createSecureContext(options));
  return { options, context, expiresAtMs };
}

function certificatesIn(text: string, source: string): readonly [X509Certificate, ...X509Certificate[]] {
  const parse = (pem: string): X509Certificate => explained(`${source} is damaged`, () => new X509Certificate(pem));
  const [first, ...rest] = (text.match(PEM_CERTIFICATE) ?? []).map(parse);
  return first === undefined ? refuse(`${source} holds no PEM certificate`) : [first, ...rest];
}

/** The certificates from `certificate` up to an authority. Of several possible issuers, the one that lasts longest. */
function chainOf(
  certificate: X509Certificate,
  intermediates: readonly X509Certificate[],
  authorities: readonly X509Certificate[],
): readonly X509Certificate[] | undefined {
  const issuerIn = (candidates: readonly X509Certificate[]): X509Certificate | undefined =>
    candidates
      .filter((issuer) => certificate.issuer === issuer.subject && certificate.verify(issuer.publicKey))
      .sort((a, b) => Date.parse(b.validTo) - Date.parse(a.validTo))[0];
  const authority = issuerIn(authorities);
  if (authority !== undefined) return [certificate, authority];
  const next = issuerIn(intermediates);
  const others = intermediates.filter((each) => each !== next);
  const rest = next && chainOf(next, others, authorities);
  return rest && [certificate, ...rest];
}

function explained<Result>(what: string, work: () => Result): Result {
  try {
    return work();
  } catch (cause) {
    throw new NodeError('NODE_BAD_CONFIG', `${what}: ${(cause as Error).message}`, { cause });
  }
}

function refuse(message: string): never {
  throw new NodeError('NODE_BAD_CONFIG', message);
}
