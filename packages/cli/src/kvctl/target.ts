/**
 * Which node kvctl talks to. Flags override variables. Among the flags, and among the variables, a single value such as
 * the port overrides the same part of a URL.
 */
import { splitAddress, withoutBrackets } from '../address.ts';
import type { Flags } from '../command-line.ts';
import { CliError } from '../errors.ts';
import { booleanOf } from '../settings/setting-values.ts';
import { suggestOrList } from '../suggest.ts';
import type { ConnectionTarget } from './connection.ts';
import { type ClientTls, readClientTls } from './tls-files.ts';

export type Environment = Readonly<Record<string, string | undefined>>;

/** Each flag with its variable. */
const VARIABLES = {
  host: 'KVCTL_HOST',
  port: 'KVCTL_PORT',
  database: 'KVCTL_DATABASE',
  password: 'KVCTL_PASSWORD',
  url: 'KVCTL_URL',
  user: 'KVCTL_USER',
  tls: 'KVCTL_TLS',
  cacert: 'KVCTL_CACERT',
  cert: 'KVCTL_CERT',
  key: 'KVCTL_KEY',
} as const;
type Name = keyof typeof VARIABLES;

const DATABASE_MAX = 15;
const URL_FORM =
  'redis[s]://[[user]:password@]host[:port][/database], with special characters of the password percent-encoded';

interface Given {
  readonly text: string;
  /** The flag or the variable, for messages. */
  readonly source: string;
}

type Parts = Partial<Record<Exclude<Name, 'url'>, Given>>;

/** Throws CliError CLI_BAD_CONFIG. */
export function resolveTarget(flags: Flags, environment: Environment): Omit<ConnectionTarget, 'timeoutMs'> {
  refuseUnknownVariables(environment);
  const parts = allParts(flags, environment);
  const { host, port, user, password } = parts;
  return {
    host: host?.text ?? '127.0.0.1',
    port: port === undefined ? 7379 : wholeNumber('port', port, { least: 1, most: 65_535 }),
    database: namedDatabase(flags, environment) ?? 0,
    user: user?.text,
    password: password?.text,
    tls: tlsOf(parts),
  };
}

/** The database that a flag, a URL or a variable names, for commands that otherwise work on all. Throws CliError CLI_BAD_CONFIG. */
export function namedDatabase(flags: Flags, environment: Environment): number | undefined {
  const { database } = allParts(flags, environment);
  return database && wholeNumber('database', database, { least: 0, most: DATABASE_MAX });
}

function allParts(flags: Flags, environment: Environment): Parts {
  return {
    ...partsOf((name) => given(environment[VARIABLES[name]], VARIABLES[name])),
    ...partsOf((name) => given(flags[name], `the flag --${name}`)),
  };
}

/** Naming a certificate file asks for TLS, unless TLS is switched off explicitly. */
function tlsOf({ tls, cacert, cert, key }: Parts): ClientTls | undefined {
  const isOn = tls === undefined ? (cacert ?? cert ?? key) !== undefined : booleanOf(tls.text.trim());
  if (isOn === undefined)
    throw new CliError('CLI_BAD_CONFIG', `${tls?.source} is '${tls?.text}': it must be yes or no`);
  return isOn ? readClientTls({ ca: cacert?.text, cert: cert?.text, key: key?.text }) : undefined;
}

function given(value: unknown, source: string): Given | undefined {
  return value === undefined ? undefined : { text: String(value), source };
}

function partsOf(find: (name: Name) => Given | undefined): Parts {
  const found = (Object.keys(VARIABLES) as Name[]).map((name) => [name, find(name)] as const);
  const { url, host, ...single } = Object.fromEntries(found.filter(([, value]) => value !== undefined));
  return { ...(url && urlParts(url)), ...(host && hostParts(host)), ...single };
}

function hostParts({ text, source }: Given): Parts {
  if (text.includes('://')) return urlParts({ text, source });
  const { host, port } = splitAddress(text.trim());
  return { host: { text: host, source }, ...(port !== undefined && { port: { text: port, source } }) };
}

/** No message shows the URL, because it may hold the password. */
function urlParts({ text, source }: Given): Parts {
  const refuse = (problem: string): never => {
    throw new CliError('CLI_BAD_CONFIG', `the URL (from ${source}) ${problem}`);
  };
  const url = URL.parse(text.trim());
  const isPlain =
    url !== null && /^rediss?:$/.test(url.protocol) && /^\/?\d*$/.test(url.pathname) && url.search + url.hash === '';
  if (url === null || !isPlain || url.hostname === '') return refuse(`must be ${URL_FORM}`);
  // As in redis-cli, a single word before the `@` is the password.
  const [user, password] = url.password === '' ? ['', url.username] : [url.username, url.password];
  const parts = {
    host: withoutBrackets(url.hostname),
    port: url.port,
    database: url.pathname.slice(1),
    tls: url.protocol === 'rediss:' ? 'yes' : '',
    user: percentDecoded(user) ?? refuse(`must be ${URL_FORM}`),
    password: percentDecoded(password) ?? refuse(`must be ${URL_FORM}`),
  };
  const present = Object.entries(parts).filter(([, part]) => part !== '');
  return Object.fromEntries(present.map(([name, part]) => [name, { text: part, source }]));
}

function percentDecoded(text: string): string | undefined {
  try {
    return decodeURIComponent(text);
  } catch {
    return undefined;
  }
}

function wholeNumber(
  name: Name,
  { text, source }: Given,
  { least, most }: { readonly least: number; readonly most: number },
): number {
  const number = /^\d+$/.test(text.trim()) ? Number(text) : -1;
  if (number >= least && number <= most) return number;
  const allowed = `a whole number from ${least} to ${most}`;
  throw new CliError('CLI_BAD_CONFIG', `${name} is '${text}' (from ${source}): it must be ${allowed}`);
}

/** A mistyped variable would otherwise silently select another cluster. */
function refuseUnknownVariables(environment: Environment): void {
  const known: readonly string[] = Object.values(VARIABLES);
  const unknown = Object.keys(environment).find((name) => name.startsWith('KVCTL_') && !known.includes(name));
  if (unknown === undefined) return;
  throw new CliError('CLI_BAD_CONFIG', `${unknown} is not a variable of kvctl; ${suggestOrList(unknown, known)}`);
}
