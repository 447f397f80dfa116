/**
 * I46: strict serializability, by the list-append method of Elle (Kingsbury and Alvaro, 2020). Appended values are
 * unique and reads return whole lists, so the longest read of a key gives the order of its writes. A history is valid
 * if these edges between its transactions form no cycle:
 *
 *   ww         the next value of a list           rw     from a read to an append that it did not see
 *   wr         the last value of a read           time   one was answered before the other was sent
 *   pipeline   one was sent first on the same connection
 */
import { InvariantViolation } from '../invariant.ts';
import { examined } from '../observers/examined.ts';
import type { Result } from '../workloads/kind.ts';

/** `length` and `list` are the replies, if they arrived. */
export type Access =
  | { readonly key: string; readonly value: string; length?: number }
  | { readonly key: string; readonly value?: undefined; list?: readonly string[] };

export interface Transaction {
  readonly name: string;
  readonly accesses: readonly Access[];
  readonly start: number;
  end: number;
  /** An `unknown` one may take effect at any later time, or never. */
  result: Result;
  /** The one before it in its pipeline. */
  readonly after?: Transaction | undefined;
}

interface List {
  readonly writers: Map<string, Transaction>;
  longest: readonly string[];
}

type Graph = Map<Transaction, Map<Transaction, string>>;

/** Throws InvariantViolation. A lost write shows only if its key is read afterwards. */
export function checkSerializable(history: readonly Transaction[]): void {
  const lists = checkValues(history);
  const seen = new Set([...lists.values()].flatMap(({ writers, longest }) => longest.map((each) => writers.get(each))));
  const committed = history.filter((each) => each.result === 'ok' || seen.has(each));
  const graph: Graph = new Map(committed.map((each) => [each, new Map()]));
  for (const [key, { writers, longest }] of lists)
    for (let i = 1; i < longest.length; i++)
      link(graph, writers.get(longest[i - 1]), writers.get(longest[i]), `ww ${key}`);
  for (const transaction of committed) {
    for (const access of transaction.accesses) linkAccess(graph, transaction, access, lists.get(access.key));
    if (transaction.after?.result === 'ok') link(graph, transaction.after, transaction, 'pipeline');
  }
  linkByTime(graph, committed);
  examined('I46 transactions', committed.length);
  checkAcyclic(graph);
}

/** The part of the check that holds even after data was lost: no value is invented, refused or repeated. */
export function checkValues(history: readonly Transaction[]): ReadonlyMap<string, List> {
  const lists = new Map<string, List>();
  const all = history.flatMap((transaction) => transaction.accesses.map((access) => ({ transaction, ...access })));
  for (const { transaction, key, value } of all) {
    if (!lists.has(key)) lists.set(key, { writers: new Map(), longest: [] });
    if (value !== undefined) lists.get(key).writers.set(value, transaction);
  }
  for (const { transaction, key, list = [] } of all) {
    const known = lists.get(key);
    if (new Set(list).size < list.length) fail(`duplicated write in ${key}`, transaction);
    for (const value of list) {
      const writer = known.writers.get(value);
      if (writer === undefined) fail(`nobody wrote ${value} to ${key}`, transaction);
      if (writer.result === 'failed') fail(`aborted read of ${value}`, writer, transaction);
    }
    if (list.length > known.longest.length) known.longest = list;
  }
  return lists;
}

function linkAccess(graph: Graph, transaction: Transaction, access: Access, { writers, longest }: List): void {
  const { key, value, length, list } = access;
  const earlier = appendsOf(transaction.accesses.slice(0, transaction.accesses.indexOf(access)), key);
  if (value !== undefined) {
    const at = longest.indexOf(value);
    if (at === -1) link(graph, writers.get(longest.at(-1)), transaction, `ww ${key}`);
    else if (earlier.length > 0 && longest[at - 1] !== earlier.at(-1)) fail(`torn write in [${longest}]`, transaction);
    else if ((length ?? at + 1) !== at + 1) fail(`wrong length for ${value} in [${longest}]`, transaction);
  }
  if (list === undefined) return;
  if (list.some((each, i) => each !== longest[i])) fail(`divergent reads: ${key} was also [${longest}]`, transaction);
  if (String(list.filter((each) => writers.get(each) === transaction)) !== String(earlier))
    fail(`wrong view of its own writes to ${key}`, transaction);
  const last = writers.get(list.at(-1));
  if (last !== undefined && last !== transaction && appendsOf(last.accesses, key).at(-1) !== list.at(-1))
    fail(`intermediate read of ${key}`, last, transaction);
  link(graph, last, transaction, `wr ${key}`);
  for (const [missing, writer] of writers) {
    if (list.includes(missing)) continue;
    if (writer.result === 'ok' && writer.end < transaction.start)
      fail(`${longest.includes(missing) ? 'stale read' : 'lost write'} of ${missing}`, writer, transaction);
    link(graph, transaction, writer, `rw ${key}`);
  }
}

function appendsOf(accesses: readonly Access[], key: string): readonly string[] {
  return accesses.flatMap((access) => (access.key === key ? (access.value ?? []) : []));
}

function link(graph: Graph, from: Transaction | undefined, to: Transaction, reason: string): void {
  if (from !== to && graph.has(to)) graph.get(from)?.set(to, reason);
}

/** Leaves out the edges that follow from others, so their number grows with the concurrency. */
function linkByTime(graph: Graph, committed: readonly Transaction[]): void {
  const answered = committed.filter(({ result }) => result === 'ok').sort((a, b) => b.end - a.end);
  let latest: readonly Transaction[] = [];
  for (const transaction of committed.toSorted((a, b) => a.start - b.start)) {
    while (answered.length > 0 && answered.at(-1).end < transaction.start) {
      const next = answered.pop();
      latest = [...latest.filter(({ end }) => end >= next.start), next];
    }
    for (const before of latest) link(graph, before, transaction, 'time');
  }
}

/** A depth-first search with its own stack, because a path may be as long as the history. */
function checkAcyclic(graph: Graph): void {
  const unvisitedEdges = new Map<Transaction, Iterator<Transaction>>();
  const finished = new Set<Transaction>();
  for (const root of graph.keys()) {
    for (const path = [root]; path.length > 0;) {
      const current = path.at(-1);
      if (!unvisitedEdges.has(current)) unvisitedEdges.set(current, graph.get(current).keys());
      const next = unvisitedEdges.get(current).next().value;
      if (next === undefined) finished.add(path.pop());
      else if (!unvisitedEdges.has(next)) path.push(next);
      else if (!finished.has(next)) {
        const cycle = path.slice(path.indexOf(next));
        fail(`cycle ${cycle.map((each, i) => graph.get(each).get(cycle[i + 1] ?? next)).join(', ')}`, ...cycle);
      }
    }
  }
}

function fail(anomaly: string, ...involved: readonly Transaction[]): never {
  const lines = involved.map(({ name, result, accesses }) => {
    const steps = accesses.map(({ key, value, list }) => (value ? `${key} += ${value}` : `${key} = [${list ?? '?'}]`));
    return `  ${name}, ${result}: ${steps.join('; ')}`;
  });
  throw new InvariantViolation('I46 strict serializability', [anomaly, ...lines].join('\n'));
}
