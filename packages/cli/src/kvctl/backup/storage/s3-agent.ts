/** The connections to S3 and to the services that issue credentials: direct, or through the proxy that the environment names. */
import { Agent as HttpAgent, type ProxyEnv } from 'node:http';
import { Agent as HttpsAgent } from 'node:https';
import { createSecureContext, getCACertificates } from 'node:tls';
import { CliError } from '../../../errors.ts';

const SOCKETS_MAX = 50;
/** The hosts that always bypass the proxy, because a proxy cannot reach this machine's loopback addresses. */
const LOOPBACK = ['localhost', '::1', '127.0.0.0-127.255.255.255'];

/**
 * Creates the HTTP and HTTPS agents for S3. They trust the certificates in `authorities` in addition to those of
 * Node.js. Throws CliError for a proxy that Node.js cannot use.
 */
export function s3Agents(authorities: Buffer | undefined): { httpAgent: HttpAgent; httpsAgent: HttpsAgent } {
  const options = { keepAlive: true, maxSockets: SOCKETS_MAX, proxyEnv: proxyEnv() };
  const secureContext = authorities && createSecureContext({ ca: [...getCACertificates(), authorities] });
  return {
    httpAgent: new HttpAgent(options),
    httpsAgent: new HttpsAgent({ ...options, ...(secureContext && { secureContext }) }),
  };
}

function proxyEnv(): ProxyEnv {
  const NO_PROXY = [...LOOPBACK, ...variable('no_proxy').split(/[,\s]+/)].join();
  return { HTTP_PROXY: proxyUrl('http_proxy'), HTTPS_PROXY: proxyUrl('https_proxy'), NO_PROXY };
}

/**
 * Returns the proxy URL from the environment variable `name` or from ALL_PROXY, or '' if neither is set. Adds `http://`
 * if the URL has no scheme, and throws CliError for a scheme other than HTTP or HTTPS. Node.js itself does not read
 * ALL_PROXY, and would silently bypass a proxy with a missing or unknown scheme.
 */
function proxyUrl(name: string): string {
  const given = variable(name) || variable('all_proxy');
  if (given === '') return '';
  const url = URL.parse(given.includes('://') ? given : `http://${given}`);
  // The message does not repeat the URL, which may hold a password.
  if (url === null || !/^https?:$/.test(url.protocol))
    throw new CliError(
      'CLI_BAD_CONFIG',
      'the proxy is not an http:// or https:// URL; check HTTPS_PROXY, HTTP_PROXY and ALL_PROXY',
    );
  return url.href;
}

function variable(name: string): string {
  return process.env[name] || process.env[name.toUpperCase()] || '';
}
