/** Lua scripts on keys that they have not declared. What must come of it: ../final/scripts.ts. */
import { createHash } from 'node:crypto';
import { isError, isOk, isUnknown, type Reply, textOf, type WorkloadKind } from './kind.ts';

/**
 * Leaves a trace of each run, and looks for that of an earlier script. The key and the trace depend on the time, so a
 * second run neither notices nor overwrites the first.
 */
const TRACE = `
local time = redis.call('time')
local key = KEYS[1] .. math.floor(time[1] * 2 + time[2] / 500000) % 8
local trace = ARGV[1] .. '@' .. time[1] .. '.' .. time[2]
local isSeen = redis.call('sismember', ARGV[2], ARGV[3])
redis.call('sadd', key, trace)
return {key, trace, isSeen}`;
const DIGEST = createHash('sha1').update(TRACE).digest('hex');

export const SCRIPT_KINDS: readonly WorkloadKind[] = [
  {
    name: 'script-trace',
    weight: 8,
    draw: ({ names, random }) => ({ id: names.unique(), key: `ur{${random.below(3)}}`, isStrict: random.chance(0.5) }),
    run: (step, parameters) => {
      const [id, key, isStrict] = [
        String(parameters['id']),
        String(parameters['key']),
        parameters['isStrict'] === true,
      ];
      const quorum = String(Math.floor(step.settings.n / 2) + 1);
      const how = isStrict ? ['KVD.WITH', 'STRICT', 'R', quorum, 'W', quorum] : [];
      const { scripts } = step.history;
      const earlier = scripts.findLast((call) => call.isStrict && call.left?.key.startsWith(key));
      const args = ['1', key, id, earlier?.left?.key ?? key, earlier?.left?.trace ?? ''];
      const ended = (reply: Reply): void => {
        const [traceKey = '', trace = '', isSeen] = isOk(reply) ? textOf(reply).split(',') : [];
        scripts.push({
          id,
          isStrict,
          endMs: step.nowMs(),
          isFailed: isError(reply) && !isUnknown(reply),
          left: isOk(reply) ? { key: traceKey, trace } : undefined,
          sought: isStrict && isOk(reply) ? earlier : undefined,
          hasFound: isSeen === '1',
        });
        step.end(reply);
      };
      step.call([...how, 'EVALSHA', DIGEST, ...args], (reply) =>
        textOf(reply).includes('NOSCRIPT') ? step.call([...how, 'EVAL', TRACE, ...args], ended) : ended(reply),
      );
    },
  },
];
