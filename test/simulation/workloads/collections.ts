/** Hashes, sets, sorted sets and lists that all clients use. What must come of it: final/collections.ts. */
import type { CollectionCall } from '../final/collections.ts';
import { isError, isUnknown, oneCommand, type Reply, type Step, textOf, type WorkloadKind } from './kind.ts';

type Type = CollectionCall['type'];

/** Sends the commands as one where there are more. */
function callAll(step: Step, commands: readonly (readonly string[])[], done: (reply: Reply) => void): void {
  if (commands.length === 1) return step.call(commands[0] as readonly string[], done);
  for (const words of [['MULTI'], ...commands]) step.call(words, () => {});
  step.call(['EXEC'], done);
}

function resultOf(type: Type, reply: Reply): CollectionCall['result'] {
  if (isUnknown(reply)) return 'unknown';
  if (isError(reply)) return 'failed';
  return type === 'take' && (reply === 0 || reply === null) ? 'void' : 'ok';
}

function change(step: Step, type: Type, what: string, commands: readonly (readonly string[])[]): void {
  const startMs = step.nowMs();
  callAll(step, commands, (reply) => {
    const result = resultOf(type, reply);
    const isPop = /POP/.test(commands[0]?.[0] ?? '');
    const taken = isPop ? (result === 'ok' ? textOf(reply) : undefined) : what;
    for (const [, key = ''] of commands) {
      step.history.collections.push({ key, type, what: taken, startMs, endMs: step.nowMs(), result });
    }
    step.end(reply);
  });
}

function kind(
  name: string,
  weight: number,
  type: Type,
  draw: (context: Parameters<WorkloadKind['draw']>[0]) => {
    readonly what: string;
    readonly commands: readonly (readonly string[])[];
  },
): WorkloadKind {
  return {
    name,
    weight,
    draw: (context) => {
      const { what, commands } = draw(context);
      return { what, commands: JSON.stringify(commands) };
    },
    run: (step, { what, commands }) =>
      change(step, type, String(what), JSON.parse(String(commands)) as readonly (readonly string[])[]),
  };
}

export const COLLECTION_KINDS: readonly WorkloadKind[] = [
  kind('add-part', 8, 'add', ({ names, random }) => {
    const key = names.collection('shlz');
    const what = names.part(key);
    const words = {
      s: ['SADD', key, what],
      h: ['HSET', key, what, what],
      l: [random.chance(0.5) ? 'RPUSH' : 'LPUSH', key, what],
      z: ['ZADD', key, String(random.below(9)), what],
    };
    return { what, commands: [words[key[1] as 's']] };
  }),
  kind('take-part', 5, 'take', ({ names, random }) => {
    const key = names.collection('shlz');
    const what = names.knownPart(key);
    const list = [
      ['LPOP', key],
      ['RPOP', key],
      ['LREM', key, '1', what],
    ] as const;
    const words = {
      s: ['SREM', key, what],
      h: ['HDEL', key, what],
      l: random.pick(list),
      z: ['ZREM', key, what],
    };
    return { what, commands: [words[key[1] as 's']] };
  }),
  kind('count-part', 4, 'count', ({ names, random }) => {
    const key = names.collection('hz');
    const what = String(1 + random.below(9));
    return { what, commands: [key[1] === 'h' ? ['HINCRBY', key, 'sum', what] : ['ZINCRBY', key, what, 'sum']] };
  }),
  kind('add-together', 3, 'add', ({ names }) => {
    const key = names.collection('t');
    const what = names.part(key);
    return {
      what,
      commands: [
        ['SADD', `${key}{t}a`, what],
        ['SADD', `${key}{t}b`, what],
      ],
    };
  }),
  kind('add-to-passing', 4, 'add', ({ names }) => {
    const key = names.collection('d');
    const what = names.part(key);
    return { what, commands: [['SADD', key, what]] };
  }),
  kind('empty-passing', 2, 'empty', ({ names, random }) => {
    const key = names.collection('d');
    return { what: '', commands: [random.chance(0.7) ? ['DEL', key] : ['EXPIRE', key, '-1']] };
  }),
  {
    name: 'look-at-parts',
    weight: 3,
    draw: ({ names }) => {
      const key = names.collection('shlz');
      const words = {
        s: ['SMEMBERS', key],
        h: ['HGETALL', key],
        l: ['LRANGE', key, '0', '-1'],
        z: ['ZRANGE', key, '0', '-1'],
      };
      return { words: JSON.stringify(words[key[1] as 's']) };
    },
    run: (step, { words }) => step.call(JSON.parse(String(words)) as string[], (reply) => step.end(reply)),
  },
];

/** Clients disagree about the type of a key. What must come of it: final/collection-sizes.ts. */
export const MIXED_COLLECTION_KINDS: readonly WorkloadKind[] = [
  oneCommand('add-any-type', 8, ({ names, random }) => {
    const key = names.mixedCollection();
    const what = names.part(key);
    return random.pick([
      ['SADD', key, what],
      ['HSET', key, what, what],
      ['RPUSH', key, what],
      ['ZADD', key, String(random.below(9)), what],
    ]);
  }),
  oneCommand('take-any-type', 4, ({ names, random }) => {
    const key = names.mixedCollection();
    return random.pick([
      ['SPOP', key],
      ['HDEL', key, names.knownPart(key)],
      ['LPOP', key],
      ['ZPOPMIN', key],
      ['DEL', key],
    ]);
  }),
];
