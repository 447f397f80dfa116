/** EVAL EVALSHA EVAL_RO EVALSHA_RO FCALL FCALL_RO SCRIPT. */
import { failure, notAvailable, OK, optionName } from '@kvd/redis';
import type { Call, CommandSpec } from '../../database/database.ts';
import { checkedDigest } from '../../database/scripts/bodies.ts';
import { declaredKeys, digestOf } from '../../database/scripts/shipping.ts';
import { container, family } from '../spec-builders.ts';

function load({ services, session, args, reply }: Call): void {
  const body = args[2] as Buffer;
  const digest = checkedDigest({ services, session }, body);
  services.scripts.load(digest, body, () => reply(digest));
}

function exists({ services: { scripts }, args, reply }: Call): void {
  const digests = args.slice(2).map(digestOf);
  scripts.fetch(digests.filter(Boolean), () =>
    reply(digests.map((digest) => Number(scripts.get(digest) !== undefined))),
  );
}

function flush({ services, args, reply }: Call): void {
  if (args.length > 3 || (args.length === 3 && !['SYNC', 'ASYNC'].includes(optionName(args[2]))))
    return reply(failure('ERR SCRIPT FLUSH only support SYNC|ASYNC option'));
  services.lua.clear();
  services.scripts.flush(() => reply(OK));
}

/** A node reads no command while a script runs, and the limit on steps ends every script. */
export function kill({ reply }: Call): void {
  reply(failure('NOTBUSY No scripts in execution right now.'));
}

function debug({ args, reply }: Call): void {
  const mode = optionName(args[2]);
  if (mode === 'NO') return reply(OK);
  if (mode !== 'YES' && mode !== 'SYNC') return reply(failure('ERR Use SCRIPT DEBUG YES/SYNC/NO'));
  reply(notAvailable(`SCRIPT DEBUG ${mode}`, 'there is no debugger; use redis.log, or debug the script on Redis'));
}

const FLAGS = ['noscript', 'stale', 'skip_monitor', 'no_mandatory_keys', 'movablekeys'] as const;
const findKeys = (args: readonly Buffer[]): readonly Buffer[] => declaredKeys(args);
const writing = family({ group: 'scripting', flags: FLAGS, keyFlags: ['RW', 'access', 'update'], findKeys });
const reading = family({ group: 'scripting', flags: ['readonly', ...FLAGS], keyFlags: ['RO', 'access'], findKeys });
const script = family({ group: 'scripting', flags: ['noscript'] });

export const SCRIPT_COMMANDS: readonly CommandSpec[] = [
  writing('eval', -3),
  writing('evalsha', -3),
  reading('eval_ro', -3),
  reading('evalsha_ro', -3),
  writing('fcall', -3),
  reading('fcall_ro', -3),
  container('script', [
    script('load', 3, load, { flags: ['noscript', 'stale'] }),
    script('exists', -3, exists, { alone: true }),
    script('flush', -2, flush, { alone: true }),
    script('kill', 2, kill, { flags: ['noscript', 'allow_busy'] }),
    script('debug', 3, debug),
  ]),
];
