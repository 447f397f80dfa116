import { bytesIn, NOTHING, REPLY_BYTES_MAX, type RespValue } from '@kvd/redis';
import type { Call, Handler } from '../../database/database.ts';
import { publishAtEntry } from '../../database/messages/publish.ts';
import { replyOfError } from '../../database/reply-errors.ts';
import { runScript } from '../../database/scripts/script-run.ts';
import { declaredKeys, fetchScripts, scriptCallOf } from '../../database/scripts/shipping.ts';
import { tooMuch } from '../../resources/error-reply.ts';
import { runOneThere } from './at-coordinator.ts';
import { clusterOf } from './cluster-access.ts';

/** Sends EVAL, EVALSHA and FCALL to the coordinator of their keys. */

/** Thrown to stop a script that declares no keys, when the script first runs a command on a key. */
class NeedsSlot {
  readonly key: Buffer;

  constructor(key: Buffer) {
    this.key = key;
  }
}

const TOO_MUCH_PUBLISHED = `a script may publish at most ${REPLY_BYTES_MAX / 2 ** 20} MB`;

export function evaluating(isReadOnly: boolean): Handler {
  return (call) => {
    const commands = [call.args];
    const keys = declaredKeys(call.args);
    if (keys.length > 0) return runOneThere(call, { commands, keys, isReadOnly }, call.reply);
    fetchScripts(call.services, commands, () => {
      // The script may run twice: here, and then at a coordinator. Both runs use one random seed, so that they pick the
      // same first key.
      const seed = call.services.runtime.random.uint32();
      const ran = runWithoutKeys(call, seed);
      if (ran instanceof NeedsSlot) runOneThere(call, { commands, keys: [ran.key], isReadOnly, seed }, call.reply);
      else call.reply(ran);
    });
  };
}

/** A script that declares no keys starts at the entry node. If it uses a key, it starts again at that key's coordinator. */
function runWithoutKeys(call: Call, seed: number): RespValue | NeedsSlot {
  const { protocol } = call;
  const services = clusterOf(call.services).executorServices(call.services.database);
  const runOnKeys = (_spec: unknown, _args: unknown, [key = NOTHING]: readonly Buffer[]): never => {
    throw new NeedsSlot(key);
  };
  const published: (readonly Buffer[])[] = [];
  let bytes = 0;
  const publishLater = (args: readonly Buffer[]): void => {
    bytes += bytesIn(args);
    if (bytes > REPLY_BYTES_MAX) throw tooMuch(TOO_MUCH_PUBLISHED);
    published.push(args);
  };
  try {
    const fate = { isKept: false };
    const surroundings = { services, protocol, nowMs: services.nowMs(), fate: () => fate, runOnKeys, publishLater };
    const reply = runScript(scriptCallOf(call, call.args, seed), surroundings);
    fate.isKept = true;
    for (const args of published) publishAtEntry(call, args);
    return reply;
  } catch (error) {
    return error instanceof NeedsSlot ? error : replyOfError(error);
  }
}
