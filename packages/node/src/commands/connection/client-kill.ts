/** CLIENT KILL: ends connections by their address, or by filters that must all fit. */
import { Buffer } from 'node:buffer';
import { addressText } from '../../runtime/address.ts';
import { failure, OK, type RespValue } from '../../resp/value.ts';
import { readDecimal, readInt64 } from '../../resp/decimal.ts';
import type { Session } from '../../sessions/session.ts';
import type { Call } from '../command-spec.ts';
import { SYNTAX_ERROR } from '../common/reply-errors.ts';

/** The client types of Redis. kvd has only normal clients. */
export const CLIENT_TYPES: ReadonlySet<string> = new Set(['normal', 'master', 'replica', 'slave', 'pubsub']);

/** `CLIENT KILL address`, or filters that must all match. Answers how many connections were ended. */
export function kill(call: Call): void {
  const { args, session } = call;
  if (args.length === 3) return killByAddress(call, String(args[2]));
  if (args.length % 2 !== 0) return call.reply(SYNTAX_ERROR);
  const filters: ((other: Session) => boolean)[] = [];
  let spareMe = true;
  for (let i = 2; i < args.length; i += 2) {
    const name = (args[i] as Buffer).toString('latin1', 0, 16).toUpperCase();
    const value = String(args[i + 1]);
    if (name === 'SKIPME' && /^(yes|no)$/i.test(value)) {
      spareMe = /^yes$/i.test(value);
      continue;
    }
    const filter = filterOf(call, name, value);
    if (typeof filter !== 'function') return call.reply(filter.refusal);
    filters.push(filter);
  }
  const victims = [...session.clients.sessions()].filter((other) => filters.every((fits) => fits(other)));
  call.reply(
    end(
      call,
      victims.filter((other) => !spareMe || other !== session),
    ),
  );
}

type Filter = ((other: Session) => boolean) | { readonly refusal: RespValue };

function filterOf({ services }: Call, name: string, value: string): Filter {
  switch (name) {
    case 'ID': {
      const id = readDecimal(Buffer.from(value));
      return id > 0 ? (other) => other.id === id : { refusal: failure('ERR client-id should be greater than 0') };
    }
    case 'MAXAGE': {
      const seconds = readInt64(Buffer.from(value));
      if (seconds === undefined) return { refusal: failure('ERR maxage is not an integer or out of range') };
      if (seconds <= 0n) return { refusal: failure('ERR maxage should be greater than 0') };
      const createdMsMax = services.runtime.clock.monotonicMs() - Number(seconds) * 1000;
      return (other) => other.createdMs <= createdMsMax;
    }
    case 'TYPE':
      if (!CLIENT_TYPES.has(value.toLowerCase())) return { refusal: failure(`ERR Unknown client type '${value}'`) };
      return () => value.toLowerCase() === 'normal';
    case 'ADDR':
      return (other) => other.address === value;
    case 'LADDR':
      return () => addressText(services.config.host, services.config.port) === value;
    case 'USER':
      return value === 'default' ? () => true : { refusal: failure(`ERR No such user '${value}'`) };
    default:
      return { refusal: SYNTAX_ERROR };
  }
}

function killByAddress(call: Call, address: string): void {
  const victims = [...call.session.clients.sessions()].filter((other) => other.address === address);
  if (victims.length === 0) return call.reply(failure('ERR No such client'));
  end(call, victims);
  call.reply(OK);
}

/** Ends the caller's own connection last, and only after it has its reply. */
function end(call: Call, victims: readonly Session[]): number {
  for (const victim of victims) {
    if (victim === call.session) victim.closing = true;
    else victim.kill();
  }
  const killed = victims.map((victim) => victim.described);
  if (killed.length > 0) {
    const fields = { client: call.session.described, count: killed.length, first: killed[0] };
    call.services.runtime.log('warn', 'clients-killed', fields);
  }
  return victims.length;
}
