/** CLIENT KILL: ends connections by their address, or by filters that must all fit. */
import { Buffer } from 'node:buffer';
import { failure, int64Of, OK, optionName, Refused, readDecimal, SYNTAX } from '@kvd/redis';
import type { Call } from '../../database/database.ts';
import { SYNTAX_ERROR } from '../../database/reply-errors.ts';
import { permissionsOf } from '../../database/rights/permissions.ts';
import { addressText } from '../../runtime/address.ts';
import type { Session } from '../../sessions/session.ts';

type Filter = (other: Session) => boolean;

/** The filter for a client type of Redis. Throws Refused for an unknown type. */
export function hasType(type: string): Filter {
  const name = type.toLowerCase();
  if (!['normal', 'master', 'replica', 'slave', 'pubsub'].includes(name))
    throw new Refused(`ERR Unknown client type '${type}'`);
  return ({ subscriber }) => name === (subscriber?.isSubscribed ? 'pubsub' : 'normal');
}

/** `CLIENT KILL address`, or filters that must all match. Answers how many connections were ended. */
export function kill(call: Call): void {
  const { args, session } = call;
  if (args.length === 3) return killByAddress(call, String(args[2]));
  if (args.length % 2 !== 0) return call.reply(SYNTAX_ERROR);
  const filters: Filter[] = [];
  let spareMe = true;
  for (let i = 2; i < args.length; i += 2) {
    const name = optionName(args[i]);
    const value = String(args[i + 1]);
    if (name === 'SKIPME' && /^(yes|no)$/i.test(value)) spareMe = /^yes$/i.test(value);
    else filters.push(filterOf(call, name, value));
  }
  if (spareMe) filters.push((other) => other !== session);
  const victims = [...session.clients.sessions()].filter((other) => filters.every((fits) => fits(other)));
  call.reply(end(call, victims));
}

function filterOf({ services }: Call, option: string, value: string): Filter {
  switch (option) {
    case 'ID': {
      const id = readDecimal(Buffer.from(value));
      if (!(id > 0)) throw new Refused('ERR client-id should be greater than 0');
      return (other) => other.id === id;
    }
    case 'MAXAGE': {
      const seconds = int64Of(Buffer.from(value), 'ERR maxage is not an integer or out of range');
      if (seconds <= 0n) throw new Refused('ERR maxage should be greater than 0');
      const createdMsMax = services.runtime.clock.monotonicMs() - Number(seconds) * 1000;
      return (other) => other.createdMs <= createdMsMax;
    }
    case 'TYPE':
      return hasType(value);
    case 'ADDR':
      return (other) => other.address === value;
    case 'LADDR':
      return () => addressText(services.config.host, services.config.port) === value;
    case 'USER': {
      const name = Buffer.from(value).toString('latin1');
      if (value !== 'default' && permissionsOf(services.keyspaces(), name) === undefined)
        throw new Refused(`ERR No such user '${value}'`);
      return (other) => other.userName === name;
    }
    default:
      throw new Refused(SYNTAX);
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
