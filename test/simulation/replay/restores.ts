/**
 * I56: a restore to a time has the writes that were acknowledged by then, and no later ones. It is made as kvctl makes it:
 * a first copy of the keys at a cut, and then the changes that kvctl chooses. It must equal a single store that has run
 * the requests up to that time.
 */
import { commandsOf } from '../../../packages/cli/src/kvctl/history/first-copy.ts';
import { UpToMoment } from '../../../packages/cli/src/kvctl/history/moment.ts';
import type { DatabaseServices } from '../../../packages/node/src/database/database.ts';
import { examined } from '../observers/examined.ts';
import type { RandomStream } from '../world/random.ts';
import { apply, type Transaction } from './follower.ts';
import { checkEqual, contentsOf } from './readable.ts';
import { SingleStore } from './single-store.ts';

const RANDOM_TIMES = 3;

/** Some times at random, and that of the transaction which is furthest behind its place in the log. Earliest first. */
export function timesToRestore(transactions: readonly Transaction[], random: RandomStream): number[] {
  if (transactions.length === 0) return [];
  let [latestMs, worst] = [0, { lateMs: -1, timeMs: 0 }];
  for (const { timeMs } of transactions) {
    latestMs = Math.max(latestMs, timeMs);
    if (latestMs - timeMs > worst.lateMs) worst = { lateMs: latestMs - timeMs, timeMs };
  }
  const drawn = Array.from({ length: RANDOM_TIMES }, () => random.pick(transactions).timeMs);
  return [worst.timeMs, ...drawn].sort((a, b) => a - b);
}

interface Restore {
  readonly services: DatabaseServices;
  readonly transactions: readonly Transaction[];
  readonly random: RandomStream;
}

/** Throws InvariantViolation. `reference` has run exactly the requests up to that time. */
export function checkRestore(
  { services, transactions, random }: Restore,
  timeMs: number,
  reference: SingleStore,
): void {
  const firstLater = transactions.findIndex((each) => each.timeMs > timeMs);
  const cut = random.below(1 + (firstLater < 0 ? transactions.length : firstLater));
  const [backup, restored] = [new SingleStore(services, 'standby'), new SingleStore(services, 'standby')];
  for (const each of transactions.slice(0, cut)) apply(backup, each);
  for (const name of backup.keyNames())
    apply(restored, { position: `the copy of ${name}`, timeMs, commands: copyOf(backup, Buffer.from(name, 'latin1')) });
  const chooser = new UpToMoment(timeMs);
  for (const { position, timeMs: ownMs, commands } of transactions.slice(cut)) {
    const changes = commands.map((command) => ['write', ...command]);
    for (const each of chooser.take({ position, entries: [{ position, timeMs: ownMs, isLast: true, changes }] }))
      apply(restored, each);
    if (chooser.hasReached) break;
  }
  const [have, want] = [restored, reference].map((store) => contentsOf(store, timeMs));
  for (const key of new Set([...have.keys(), ...want.keys()]))
    checkEqual(`in the restore to ${timeMs}, ${key}`, have.get(key), want.get(key));
  examined('I56 restores');
}

function copyOf(backup: SingleStore, key: Buffer) {
  return backup.inspect(0, (view) => {
    const { type, deadlineMs } = view.find(key);
    const value = type === 'json' ? view.documentOf(key) : type === 'string' ? view.stringOf(key) : undefined;
    const elements = () => (value === undefined ? view.collection(key, type).export() : [{ name: Buffer.of(), value }]);
    return [...commandsOf(key, { type, expiresAtMs: deadlineMs, elements })];
  });
}
