/** The subcommands of CLIENT for client-side caching (messaging/tracking/). */
import { Buffer } from 'node:buffer';
import { fieldMap, integerOf, nameOf, OK, Refused, type RespValue, SYNTAX, setOf } from '@kvd/redis';
import type { Call, CommandSpec } from '../../database/database.ts';
import { currentPermissions } from '../../database/rights/permissions.ts';
import { textOf } from '../../messaging/broker.ts';
import { Tracker, type TrackingClient, type TrackingOptions } from '../../messaging/tracking/tracker.ts';
import type { Session } from '../../sessions/session.ts';
import { KEY_BYTES_MAX } from '../../settings/config.ts';
import { family } from '../spec-builders.ts';

/** Each changed key is compared with each prefix. */
const PREFIXES_MAX = 1024;
const SWITCHES: readonly string[] = ['bcast', 'optin', 'optout', 'noloop'];
const DISABLE_FIRST = 'before disabling tracking for this client, and then re-enabling it with a different mode.';

interface Request extends Pick<TrackingOptions, 'redirect' | 'prefixes'> {
  readonly switches: ReadonlySet<string>;
}

function tracking(call: Call): void {
  const { args, session, services, reply } = call;
  const request = requestOf(call);
  if (nameOf(args[2]) === 'off' || session.isClientGone) {
    session.stopTracking();
    return reply(OK);
  }
  if (nameOf(args[2]) !== 'on') throw new Refused(SYNTAX);
  const options = optionsOf(request, session.tracker?.options);
  const tracker = (session.tracker ??= new Tracker(options, clientOf(call)));
  Object.assign(tracker, { options, isRedirectBroken: false, isReversed: false });
  session.stopTracking = () => {
    services.tracking.remove(tracker);
    session.tracker = undefined;
  };
  services.tracking.add(tracker, () => reply(OK));
}

function requestOf({ args, session }: Call): Request {
  const [switches, prefixes] = [new Set<string>(), [] as string[]];
  let redirect = 0;
  for (let i = 3; i < args.length; i++) {
    const option = nameOf(args[i]);
    if (SWITCHES.includes(option)) switches.add(option);
    else if (++i === args.length) throw new Refused(SYNTAX);
    else if (option === 'prefix') prefixes.push(textOf(args[i] as Buffer));
    else if (option !== 'redirect') throw new Refused(SYNTAX);
    else if (redirect !== 0) throw new Refused('ERR A client can only redirect to a single other client');
    else {
      redirect = integerOf(args[i]);
      if (session.clients.get(redirect) === undefined)
        throw new Refused(
          'ERR The client ID you want redirect to does not exist; both connections must go to one node',
        );
    }
  }
  return { switches, prefixes, redirect };
}

function optionsOf({ switches, prefixes, redirect }: Request, before: TrackingOptions | undefined): TrackingOptions {
  const [mode = 'default', second] = (['bcast', 'optin', 'optout'] as const).filter((each) => switches.has(each));
  const isBroadcast = mode === 'bcast';
  if (!isBroadcast && prefixes.length > 0) throw new Refused('ERR PREFIX option requires BCAST mode to be enabled');
  if (before !== undefined && (before.mode === 'bcast') !== isBroadcast)
    throw new Refused(`ERR You can't switch BCAST mode on/off ${DISABLE_FIRST}`);
  if (second !== undefined)
    throw new Refused(
      isBroadcast ? 'ERR OPTIN and OPTOUT are not compatible with BCAST' : "ERR You can't use both OPTIN and OPTOUT",
    );
  if (before?.mode.startsWith('opt') && mode.startsWith('opt') && before.mode !== mode)
    throw new Refused(`ERR You can't switch OPTIN/OPTOUT mode ${DISABLE_FIRST}`);
  const all = isBroadcast && prefixes.length === 0 ? [''] : withPrefixes(before?.prefixes ?? [], prefixes);
  return { mode, redirect, noLoop: switches.has('noloop'), prefixes: all };
}

function withPrefixes(existing: readonly string[], added: readonly string[]): readonly string[] {
  const all = [...existing, ...added].sort();
  if (all.length > PREFIXES_MAX || all.reduce((sum, { length }) => sum + length, 0) > 2 * KEY_BYTES_MAX)
    throw new Refused(
      `ERR kvd: a client can track ${PREFIXES_MAX} prefixes of ${2 * KEY_BYTES_MAX} bytes together; use fewer and shorter ones`,
    );
  for (const [i, prefix] of added.entries()) {
    const overlaps = (other: string): boolean => other.startsWith(prefix) || prefix.startsWith(other);
    const other = existing.find(overlaps) ?? added.slice(i + 1).find(overlaps);
    if (other === undefined) continue;
    const which = existing.includes(other) ? 'an existing' : 'another provided';
    throw new Refused(
      `ERR Prefix '${prefix}' overlaps with ${which} prefix '${other}'. Prefixes for a single client must not overlap.`,
    );
  }
  return all;
}

const bufferOf = (text: string): Buffer => Buffer.from(text, 'latin1');

function clientOf({ session, services }: Call): TrackingClient {
  return {
    id: session.id,
    keysMax: () => session.clients.settings.trackedKeysMax,
    invalidate: (keys) => sendInvalidation(session, keys?.map(bufferOf) ?? null),
    mayRead: ({ database, key }) =>
      session.user === undefined ||
      currentPermissions(services.keyspaces(), session.user)?.mayRead(database, bufferOf(key)) === true,
  };
}

function sendInvalidation(session: Session, keys: RespValue): void {
  const { tracker } = session;
  if (tracker === undefined) return;
  const { redirect } = tracker.options;
  const target = redirect === 0 ? session : session.clients.get(redirect);
  if (target === undefined || target.closing) {
    tracker.isRedirectBroken = true;
    if (session.protocol === 3) session.push({ kind: 'push', items: ['tracking-redir-broken', redirect] });
  } else if (target.protocol === 3) target.push({ kind: 'push', items: ['invalidate', keys] });
  else if (redirect !== 0 && target.isOnlyListening) target.push(['message', '__redis__:invalidate', keys]);
}

/** It only checks the command. The effect begins when the connection takes it (clients/tracked-commands.ts). */
function caching({ args, session: { tracker }, reply }: Call): void {
  if (tracker === undefined)
    throw new Refused(
      'ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled',
    );
  const answer = nameOf(args[2]).toUpperCase();
  if (answer !== 'YES' && answer !== 'NO') throw new Refused(SYNTAX);
  const mode = answer === 'YES' ? 'OPTIN' : 'OPTOUT';
  if (tracker.options.mode !== mode.toLowerCase())
    throw new Refused(`ERR CLIENT CACHING ${answer} is only valid when tracking is enabled in ${mode} mode.`);
  reply(OK);
}

function trackingInfo({ session: { tracker }, reply }: Call): void {
  const { mode = 'default', noLoop, redirect = -1, prefixes = [] } = tracker?.options ?? {};
  const flags = [
    tracker === undefined ? 'off' : 'on',
    mode !== 'default' && mode,
    tracker?.isReversed && (mode === 'optin' ? 'caching-yes' : 'caching-no'),
    noLoop && 'noloop',
    tracker?.isRedirectBroken && 'broken_redirect',
  ].filter((flag) => typeof flag === 'string');
  reply(fieldMap({ flags: setOf(flags), redirect, prefixes: prefixes.map(bufferOf) }));
}

const command = family({ group: 'connection', flags: ['noscript', 'loading', 'stale'] });

export const TRACKING_SUBCOMMANDS: readonly CommandSpec[] = [
  command('tracking', -3, tracking, { alone: true }),
  command('caching', 3, caching),
  command('getredir', 2, ({ session, reply }) => reply(session.tracker?.options.redirect ?? -1)),
  command('trackinginfo', 2, trackingInfo),
];
