/** Checks the body of a script before a node stores it: its size, its shebang, and that it compiles. */
import { LimitExceeded, Refused, SCRIPT_FLAGS, sha1Hex, TooMuch } from '@kvd/redis';
import type { Script } from '../../messaging/script-cache.ts';
import type { Call, DatabaseServices } from '../database.ts';

const BODY_BYTES_MAX = 1024 * 1024;
const HASH = 0x23;
const BANG = 0x21;

/** The flags of a first line such as `#!lua flags=no-writes`. Undefined without a shebang. Throws Refused. */
export function flagsOf(body: Buffer): readonly string[] | undefined {
  if (body[0] !== HASH || body[1] !== BANG) return undefined;
  const end = body.indexOf('\n');
  if (end < 0) throw new Refused('ERR Invalid script shebang');
  const [engine, ...options] = body.toString('utf8', 0, end).trim().split(/\s+/);
  if (engine !== '#!lua') throw new Refused(`ERR Unexpected engine in script shebang: ${engine}`);
  return options.flatMap((option) => {
    if (!option.startsWith('flags=')) throw new Refused(`ERR Unknown lua shebang option: ${option}`);
    const flags = option === 'flags=' ? [] : option.slice('flags='.length).split(',');
    const unknown = flags.find((flag) => !SCRIPT_FLAGS.includes(flag));
    if (unknown !== undefined) throw new Refused(`ERR Unexpected flag in script shebang: ${unknown}`);
    return flags;
  });
}

type Sender = Pick<Call, 'services' | 'session'>;

/** Empty for the default user. A user that is deleted and created again gets another one. On the wire. */
export function identityOf(user: Call['session']['user']): string {
  return user === undefined ? '' : `${user.createdAt} ${user.name}`;
}

/** Returns the digest of a valid script. Throws Refused. */
export function checkedDigest({ services, session }: Sender, body: Buffer): string {
  if (body.length > BODY_BYTES_MAX)
    throw new Refused(`ERR kvd: a script can have at most ${BODY_BYTES_MAX} bytes; pass data in its arguments`);
  const digest = sha1Hex(body);
  if (services.scripts.get(digest) !== undefined) return digest;
  flagsOf(body);
  const problem = withinLimits(services, () => services.lua.compile({ digest, body }, identityOf(session.user)));
  if (problem !== undefined) throw new Refused(problem);
  return digest;
}

/** The script with this body, which is stored if it is new. Throws Refused. */
export function scriptWithBody({ services, session }: Sender, body: Buffer): Script {
  const digest = checkedDigest({ services, session }, body);
  return services.scripts.get(digest) ?? services.scripts.share(digest, body);
}

/** Throws TooMuch if the interpreter exceeds a limit. */
export function withinLimits<Result>({ config }: DatabaseServices, work: () => Result, isLoading = false): Result {
  try {
    return work();
  } catch (error) {
    if (!(error instanceof LimitExceeded)) throw error;
    const cause = {
      steps: `took more than ${config.scriptStepsMax} steps; give it less work, or raise script-max-steps`,
      memory: `needed more than ${config.scriptMemoryBytes} bytes of memory; give it less data, or raise script-max-memory-bytes`,
      stack: 'nested calls, tables or a pattern too deeply',
      bounds: 'made the Lua interpreter fail; report it as a bug of kvd',
    }[error.limit];
    const prefix = isLoading && error.limit === 'steps' ? 'FUNCTION LOAD timeout' : 'kvd';
    throw new TooMuch(`ERR ${prefix}: the script ${cause}; nothing was done`);
  }
}
