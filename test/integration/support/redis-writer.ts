/** A seeded write load for a Redis that is followed: commands that kvctl replays, and many that kvd would refuse. */
import { setTimeout as sleep } from 'node:timers/promises';
import { connectTo } from './migration.ts';

/** `%s`, `%l`, `%e`, `%z` and `%h` are keys of the five types, and `%n` is a small number. */
const COMMANDS = [
  ...['SET %s v%n', 'INCR %s', 'APPEND %s 1', 'SETBIT %s %n 1', 'MSET %s 1 %s 2', 'BITOP XOR %s %s %s', 'GETDEL %s'],
  ...['RPUSH %l %n %n %n', 'LPUSH %l %n', 'LPOP %l', 'RPOP %l 2', 'LSET %l 1 x', 'LREM %l 1 %n', 'LTRIM %l 1 -1'],
  ...['LINSERT %l BEFORE %n y', 'LMOVE %l %l LEFT RIGHT', 'RPOPLPUSH %l %l', 'SORT %e STORE %l', 'BLPOP %l 0.01'],
  ...['SADD %e %n %n %n', 'SREM %e %n', 'SPOP %e', 'SMOVE %e %e %n', 'SUNIONSTORE %e %e %e'],
  ...['ZADD %z %n m%n %n m%n', 'ZINCRBY %z 0.1 m%n', 'ZINCRBY %z 2 m%n', 'ZADD %z INCR 0.7 m%n', 'ZPOPMIN %z'],
  ...[
    'ZADD %z GT %n m%n',
    'ZREMRANGEBYSCORE %z %n 9',
    'ZMPOP 2 %z %z MAX',
    'ZINTERSTORE %z 2 %z %z',
    'GEOADD %z 1%n 2 g',
  ],
  ...['HSET %h f%n %n', 'HINCRBY %h f%n 3', 'HINCRBYFLOAT %h g%n 0.1', 'HDEL %h f%n', 'HSETNX %h f%n 1'],
  ...['HEXPIRE %h 900 FIELDS 1 f%n', 'HPEXPIRE %h 2%n FIELDS 1 f%n', 'HPERSIST %h FIELDS 1 f%n'],
  ...['EXPIRE %l 900', 'PERSIST %l', 'PEXPIRE %h 3%n; HSET %h f%n 1; EXPIRE %h 900', 'PEXPIRE %e 1%n', 'PERSIST %e'],
  ...[
    'RENAME %l %l',
    'COPY %h %h REPLACE',
    'COPY %z %z DB 2 REPLACE',
    'MOVE %e 1',
    'DEL %s %h',
    'SELECT 1',
    'SELECT 0',
  ],
  ...['MULTI; RPUSH %l t; SELECT 1; INCR %s; SELECT 0; EXEC', "EVAL redis.call('RPUSH',KEYS[1],'lua') 1 %l"],
];

/** Starts writing. The result stops the load, and resolves once the short expiry times have passed. */
export async function startWriting(port: number, seed: number): Promise<() => Promise<void>> {
  const channel = await connectTo(port);
  let state = seed;
  const below = (count: number): number => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((state / 2 ** 32) * count);
  };
  const draw = (): string[] => {
    const keys = new Map<string, string>();
    const parts = (COMMANDS[below(COMMANDS.length)] as string).split('; ');
    const fill = (_: string, kind: string): string => {
      if (kind === 'n') return String(below(10));
      // The commands of a sequence work on the same key.
      if (parts.length === 1 || !keys.has(kind)) keys.set(kind, `${kind}:${below(6)}`);
      return keys.get(kind) as string;
    };
    return parts.map((part) => part.replace(/%(\w)/g, fill));
  };
  let isStopped = false;
  const writing = (async () => {
    while (!isStopped) {
      const commands = Array.from({ length: 10 }, draw).flat();
      await Promise.allSettled(commands.map((command) => channel.send(command.split(' '))));
      await sleep(5);
    }
  })();
  return async () => {
    isStopped = true;
    await writing;
    channel.close();
    await sleep(500);
  };
}
