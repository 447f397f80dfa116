/** Keeps other web sites from using the console through a visitor's browser. */
import { isIP } from 'node:net';
import type { ConsoleRequest } from '@kvd/node/internal';
import { withoutBrackets } from '../address.ts';
import type { NodeSettings } from '../settings/settings.ts';
import { HttpError } from './input.ts';

export const SECURITY_HEADERS = {
  'content-security-policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'same-origin',
  'x-content-type-options': 'nosniff',
} as const;

/** Throws HttpError for an unknown host name, which may be DNS rebinding, and for another origin. */
export function checkSource(
  { headers: { host = '', origin }, isSecure }: ConsoleRequest,
  settings: NodeSettings,
): void {
  const name = /^([\w.-]+|\[[\da-f:.]+\])(?::\d+)?$/.exec(host.toLowerCase())?.[1];
  if (name === undefined || (isIP(withoutBrackets(name)) === 0 && !knownNames(settings).includes(name))) {
    throw new HttpError(
      403,
      "the console does not know this host name; use the node's IP address, or add the name to --console-hosts",
    );
  }
  // A proxy may have ended TLS, so a plain request may come from the secure origin.
  if (origin === undefined || origin === `https://${host}` || (!isSecure && origin === `http://${host}`)) return;
  throw new HttpError(403, 'the console refuses requests from other origins; a proxy must pass on the Host header');
}

export function needsTls({ isSecure }: ConsoleRequest, settings: NodeSettings): boolean {
  return !isSecure && settings['tls-cert-file'] !== undefined && settings['tls-clients'] !== 'allow';
}

function knownNames(settings: NodeSettings): readonly string[] {
  const founders = settings['initial-members']?.split(',').map((member) => member.split('=')[1]) ?? [];
  const listed = settings['console-hosts']?.split(',') ?? [];
  const addresses = ['localhost', settings.host, settings['admin-host'], settings.advertise, ...founders, ...listed];
  return addresses.flatMap((address) => address?.toLowerCase().split(':', 1) ?? []);
}
