/** What clients can read of a key. The copies that are made from a change log must agree with their source in all of it. */
import type { PagedStore } from '../../../packages/node/src/consistent/store/paged-store.ts';
import { encodeReply } from '@kvd/redis';
import { COMMAND_TABLE } from '../world/command-table.ts';
import { InvariantViolation } from '../invariant.ts';
import type { SingleStore } from './single-store.ts';

const READS_OF_ALL = ['TYPE <key>', 'PEXPIRETIME <key>', 'OBJECT ENCODING <key>'];
const READS = {
  string: ['GET <key>'],
  json: ['JSON.GET <key>'],
  hash: ['HGETALL <key>'],
  list: ['LRANGE <key> 0 -1'],
  set: ['SMEMBERS <key>'],
  zset: ['ZRANGE <key> 0 -1 WITHSCORES'],
  stream: ['XINFO STREAM <key> FULL COUNT 0', 'XINFO GROUPS <key>'],
};
/** The log lacks the times of a stream's consumers. */
const CONSUMER_TIMES = /(seen|active)-time\r\n:-?\d+/g;

/** The replies to all reads of the key, as they are at that time. */
export function contentOf(store: SingleStore, name: string, nowMs: number): string {
  return store.inspect(nowMs, (view) => {
    const key = Buffer.from(name, 'latin1');
    const type = view.typeOf(key);
    if (type === undefined) return 'absent';
    const commands = [...READS_OF_ALL, ...READS[type]].map((line) =>
      line.split(' ').map((word) => (word === '<key>' ? key : word)),
    );
    if (type === 'hash') {
      const fields = Array.from(view.collection(key, type).members(), (each) => each.name);
      commands.push(['HPEXPIRETIME', key, 'FIELDS', `${fields.length}`, ...fields]);
    }
    return commands.map((command) => read(view, command).replace(CONSUMER_TIMES, '')).join('');
  });
}

function read(view: PagedStore, command: readonly (string | Buffer)[]): string {
  const args = command.map((word) => Buffer.from(word));
  const text = encodeReply(view.execute(COMMAND_TABLE.resolve(args).spec, args), 2).toString('latin1');
  if (!/^[+:$*](?!-1\r\n$)|^:-1/.test(text)) throw new Error(`${command.slice(0, 3)} has answered ${text}`);
  return text;
}

/** Every key with its content. What has expired at that time does not count. */
export function contentsOf(store: SingleStore, nowMs: number): Map<string, string> {
  const all = store.keyNames().map((key) => [key, contentOf(store, key, nowMs)] as const);
  return new Map(all.filter(([, content]) => content !== 'absent'));
}

/** Throws InvariantViolation unless a copy has the content of the reference. */
export function checkEqual(what: string, have = 'absent', want = 'absent'): void {
  if (want === have) return;
  let at = 0;
  while (have[at] === want[at]) at++;
  const around = (text: string): string => JSON.stringify(text.slice(Math.max(0, at - 100), at + 100));
  throw new InvariantViolation('I56 change log', `${what} is ${around(have)}, and ${around(want)} in one store`);
}
