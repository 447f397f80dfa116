/**
 * CLIENT PAUSE and UNPAUSE: what the clients of this node send is held back for a time (../sessions/client-pause.ts).
 */
import { failure, OK } from '../../resp/value.ts';
import { readInt64 } from '../../resp/decimal.ts';
import type { Call, CommandSpec } from '../command-spec.ts';
import { wrongUse } from '../common/reply-errors.ts';

const BAD_MODE = failure('ERR CLIENT PAUSE mode must be WRITE or ALL');
const BAD_TIME = failure('ERR timeout is not an integer or out of range');
const NEGATIVE_TIME = failure('ERR timeout is negative');

/** `CLIENT PAUSE milliseconds [WRITE | ALL]`. */
function pause(call: Call): void {
  const { args, session, services } = call;
  if (args.length > 4) return call.reply(wrongUse('client', args[1] as Buffer));
  const mode = args[3]?.toString('latin1', 0, 8).toLowerCase() ?? 'all';
  if (mode !== 'write' && mode !== 'all') return call.reply(BAD_MODE);
  const forMs = readInt64(args[2] as Buffer);
  if (forMs === undefined) return call.reply(BAD_TIME);
  if (forMs < 0n) return call.reply(NEGATIVE_TIME);
  session.clients.pause.begin(mode, Number(forMs), services.runtime);
  const fields = { client: session.described, mode, ms: Number(forMs) };
  services.runtime.log('warn', 'clients-paused', fields);
  call.reply(OK);
}

function unpause(call: Call): void {
  const { session, services } = call;
  const { pause } = session.clients;
  if (pause.isOn) services.runtime.log('info', 'clients-unpaused', { client: session.described });
  pause.end(services.runtime);
  call.reply(OK);
}

const PAUSING = { flags: ['admin', 'noscript', 'loading', 'stale'], group: 'connection' } as const;

export const CLIENT_PAUSE_COMMANDS: readonly CommandSpec[] = [
  {
    name: 'pause',
    arity: -3,
    ...PAUSING,
    handler: pause,
  },
  {
    name: 'unpause',
    arity: 2,
    ...PAUSING,
    handler: unpause,
  },
];
