/** Seeded random commands on a few streams. IDs are explicit, so that two servers give the same replies. */

const KEYS = ['{s}a', '{s}b', '{s}c'];
const BAD_WORDS = ['', 'x', '-1', '1-', '1-2-3', '(', '(+', '$', '>', '+', '-', '18446744073709551616', 'COUNT', '~'];

/** Each call returns one command, or the commands of one transaction. */
export function streamCommands(seed: number): () => string[][] {
  let state = seed >>> 0;
  const below = (count: number): number => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((state / 2 ** 32) * count);
  };
  const oneOf = <Item>(...items: Item[]): Item => items[below(items.length)] as Item;
  const maybe = (words: string): string => (below(3) === 0 ? words : '');
  let ms = 1;
  const key = () => oneOf(...KEYS);
  const id = () => `${Math.max(0, ms - below(12))}${oneOf('', '-0', '-0', '-1')}`;
  const ids = () => Array.from({ length: 1 + below(4) }, id).join(' ');
  const bound = (limit: string) => oneOf(limit, limit, id(), `(${id()}`);
  const group = () => oneOf('g', 'g', 'h');
  const consumer = () => oneOf('ann', 'bob', 'cy');
  const count = () => maybe(`COUNT ${below(5)}`);
  const trim = () => oneOf(`MAXLEN ${maybe('=')} ${below(40)}`, `MINID ${Math.max(0, ms - below(40))}`);
  const idle = () => oneOf('0', '0', '0', '100000000');
  const add = () => {
    ms += below(3) === 0 ? 1 : 0;
    return `XADD ${key()} ${maybe('NOMKSTREAM')} ${maybe(trim())} ${ms}${oneOf('-*', '-*', '-*', '', '-1')} f ${below(99)} ${maybe('g v')}`;
  };
  const readGroup = () => `XREADGROUP GROUP ${group()} ${consumer()} ${count()} ${maybe(maybe('NOACK'))} STREAMS`;
  const lines: (() => string)[] = [
    ...Array.from({ length: 8 }, () => add),
    () => `XLEN ${key()}`,
    () => `XRANGE ${key()} ${bound('-')} ${bound('+')} ${count()}`,
    () => `XREVRANGE ${key()} ${bound('+')} ${bound('-')} ${count()}`,
    () => `XREAD ${count()} STREAMS ${key()} ${key()} ${oneOf(id(), '$', '+')} ${id()}`,
    () => `XTRIM ${key()} ${trim()}`,
    () => `XDEL ${key()} ${ids()}`,
    () =>
      `XGROUP CREATE ${key()} ${group()} ${oneOf('$', '0', id())} ${maybe('MKSTREAM')} ${maybe(`ENTRIESREAD ${below(9)}`)}`,
    () => `${readGroup()} ${key()} >`,
    () => `${readGroup()} ${key()} >`,
    () => `${readGroup()} ${key()} ${key()} > ${oneOf('>', '0', id())}`,
    () => `XACK ${key()} ${group()} ${ids()}`,
    () => `XPENDING ${key()} ${group()}`,
    () =>
      `XPENDING ${key()} ${group()} ${maybe(`IDLE ${idle()}`)} ${bound('-')} ${bound('+')} ${below(9)} ${maybe(consumer())}`,
    () => {
      const options = ['FORCE', 'JUSTID', `RETRYCOUNT ${below(9)}`, 'IDLE 5', maybe(`LASTID ${id()}`)].map(maybe);
      return `XCLAIM ${key()} ${group()} ${consumer()} ${idle()} ${ids()} ${options.join(' ')}`;
    },
    () => `XAUTOCLAIM ${key()} ${group()} ${consumer()} ${idle()} ${bound('-')} ${count()} ${maybe('JUSTID')}`,
    () => oneOf(`XINFO GROUPS ${key()}`, `XINFO CONSUMERS ${key()} ${group()}`),
    () => `XINFO STREAM ${key()} ${maybe(`FULL ${count()}`)}`,
    () =>
      oneOf(
        `XGROUP SETID ${key()} ${group()} ${oneOf('$', '0', id())} ${maybe(`ENTRIESREAD ${below(9)}`)}`,
        `XGROUP ${oneOf('CREATECONSUMER', 'DELCONSUMER')} ${key()} ${group()} ${consumer()}`,
        `XSETID ${key()} ${id()} ${maybe(`ENTRIESADDED ${below(200)}`)} ${maybe(`MAXDELETEDID ${id()}`)}`,
        oneOf(`XGROUP DESTROY ${key()} ${group()}`, `TYPE ${key()}`, `OBJECT ENCODING ${key()}`, `SORT ${key()}`),
        oneOf(`DEL ${key()}`, `RENAME ${key()} ${key()}`, `COPY ${key()} ${key()} REPLACE`, `HLEN ${key()}`),
      ),
  ];
  const command = (): string[] =>
    oneOf(...lines)()
      .split(' ')
      .filter(Boolean);
  return () => {
    if (below(30) === 0) return [['MULTI'], ...Array.from({ length: 6 }, command), ['EXEC']];
    const words = command();
    // Keys stay as they are, because they must be in one slot.
    const at = 2 + below(words.length - 1);
    const mayChange = words[0]?.startsWith('X') && !KEYS.includes(words[at] ?? '') && !words.includes('STREAMS');
    if (below(12) === 0 && mayChange) words[at] = oneOf(...BAD_WORDS);
    return [words];
  };
}

/** Redis 7.0 has no `+`, creates consumers later, has no active time for them, and checks less in XSETID. */
export function hasChangedSince70(words: readonly string[]): boolean {
  return /^(XREAD .* \+ |XSETID|XGROUP CREATECONSUMER|XINFO (GROUPS|CONSUMERS|.* FULL))/.test(words.join(' '));
}

/** The reply without times and without the size of Redis's radix tree. */
export function maskedReply(reply: Buffer): string {
  return reply
    .toString('latin1')
    .replace(/(radix-tree-\w+|idle|inactive)\r\n:\d+/g, '$1')
    .replace(/:\d{13}\r\n/g, ':time\r\n')
    .replace(/(\*4\r\n\$\d+\r\n\d+-\d+\r\n\$\d+\r\n[^\r]*\r\n):\d+/g, '$1:idle');
}
