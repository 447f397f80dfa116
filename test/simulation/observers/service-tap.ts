/**
 * Between the commands and the node: all writes and reads are noted in the history where their outcomes are still whole, and what
 * must hold of each outcome is checked.
 *
 *   I3   what is read was written, under that key
 *   I7   a causal connection is never shown less than what it has seen
 *   I8   a strict read that began after a strict write was acknowledged, with R + W > N, has seen that write
 *   I22  where most clocks are right, a node goes by the right time, once it has heard a member that knows it
 *   I24  what was written before a FLUSH that succeeded is not read after it, and all members know of it when it is answered
 */

import { clusterOf } from '../../../packages/node/src/always-writable/commands/cluster-access.ts';
import { decides } from '../../../packages/node/src/always-writable/requests/command-classes.ts';
import {
  type CommandsOperation,
  type Consistency,
  decodeRecord,
  decodeRecordContext,
  decodeSeen,
  type ReadOutcome,
  type Supersedes,
  siblings,
  VersionVector,
  type WriteOperation,
  type WriteOutcome,
} from '@kvd/replication';
import { isOutline } from '@kvd/replication/internal';
import { slotOf } from '@kvd/ring';
import { AlwaysWritableDatabase } from '../../../packages/node/src/always-writable/commands/always-writable-database.ts';
import { entryOf } from '../../../packages/node/src/always-writable/commands/key-requests.ts';
import type { RequestOptions } from '../../../packages/node/src/always-writable/requests/request.ts';
import { fitted } from '../../../packages/node/src/cluster/keyspaces/consistency.ts';
import type { FlushOutcome } from '../../../packages/node/src/cluster/databases/flush.ts';
import type { DatabaseServices } from '../../../packages/node/src/database/database.ts';
import { ONCE } from '../../../packages/node/src/database/executor/request-record.ts';
import { tokenOfRequestKey } from '../../../packages/node/src/key-formats/request-keys.ts';
import { COMMAND_TABLE } from '../world/command-table.ts';
import { idOfRequest } from '../../../packages/replication/src/crdt/delta.ts';
import type { ClientsWorld } from '../clients.ts';
import { checkTime } from '../final/deadlines.ts';
import { InvariantViolation } from '../invariant.ts';
import { latestRing } from '../members.ts';
import type { WriteRecord } from '../models/history.ts';
import { addressOfName, isLookedAtApart, keyName } from '../models/key-names.ts';
import type { Machine } from '../world/cluster.ts';
import { BEGINNING_MS } from '../world/simulated-runtime.ts';
import { examined } from './examined.ts';
import type { Holdings } from './holdings.ts';

/** What one connection has seen of each key. Undefined: it is not causal. */
type Seen = Map<string, VersionVector> | undefined;

/** The history follows single keys. Two of them in one command may share a slot by chance, so they are sent separately. */
const NOT_TAPPED = { status: 'failed', reason: 'limit', detail: 'not through this tap' } as const;

interface Tapped {
  readonly services: DatabaseServices;
  readonly machine: Machine;
  readonly seen: Seen;
}

interface ReadCall {
  readonly key: Uint8Array;
  readonly consistency: Consistency;
  readonly options: RequestOptions | undefined;
}

interface Asked {
  readonly name: string;
  readonly machine: Machine;
  readonly consistency: Consistency;
  readonly startMs: number;
}

export class ServiceTap {
  readonly #world: ClientsWorld;

  constructor(world: ClientsWorld) {
    this.#world = world;
  }

  /** The node's services as one connection has them. */
  tapped(services: DatabaseServices, machine: Machine, isCausal: boolean): DatabaseServices {
    return this.#tapped({ services, machine, seen: isCausal ? new Map() : undefined });
  }

  #tapped(tapped: Tapped): DatabaseServices {
    const { services } = tapped;
    const others = new Map<number, DatabaseServices>();
    const inner = entryOf(services);
    const entry = withReplaced(inner, {
      read: (key, consistency, done, options) => this.#read(tapped, { key, consistency, options }, done),
      query: (key, query, consistency, done, options) =>
        isLookedAtApart(keyName(services.database, key))
          ? inner.query(key, query, consistency, done, options)
          : done(NOT_TAPPED),
      write: (key, operation, consistency, done, options) =>
        this.#write(tapped, { key, consistency, options }, operation, done),
    });
    return withReplaced(services, {
      kinds: { ...services.kinds, alwaysWritable: new AlwaysWritableDatabase(clusterOf(services), entry) },
      nowMs: () => this.#checkedNowMs(tapped),
      inDatabase: (database) => {
        // The other database keeps the views of the node, so that its flushes are tapped too.
        const known =
          others.get(database) ??
          this.#tapped({ ...tapped, services: { ...services, ...services.inDatabase(database) } });
        others.set(database, known);
        return known;
      },
      flush: (request, done) =>
        request.layout === undefined && request.id === undefined
          ? this.#flush(tapped, request.databases, done)
          : tapped.services.flush(request, done),
    });
  }

  #checkedNowMs({ services, machine }: Tapped): number {
    const nowMs = services.nowMs();
    checkTime(this.#world.cluster, machine, services);
    return nowMs;
  }

  #write(
    { services, machine, seen }: Tapped,
    { key, consistency, options }: ReadCall,
    operation: WriteOperation,
    done: (outcome: WriteOutcome) => void,
  ): void {
    const { cluster, history, scheduler, acknowledgements } = this.#world;
    if (isLookedAtApart(keyName(services.database, key)))
      return entryOf(services).write(key, operation, consistency, done, options);
    const meant = operation.type === 'commands' ? namedAddition(operation) : operation;
    if (meant === undefined) return done(NOT_TAPPED);
    const madeIn = options?.madeIn ?? { generation: services.generation() };
    const ring = latestRing(cluster);
    const write = history.begin({
      ...meaningOf(meant),
      decides: decides(COMMAND_TABLE, operation),
      isJoint: operation.type === 'put' && operation.joint !== undefined,
      key: keyName(services.database, key),
      entry: machine.index,
      // A cluster that has yet to grow keeps fewer copies, and promises no more.
      consistency: ring === undefined ? consistency : fitted(consistency, ring.row(slotOf(key)).length),
      startMs: scheduler.nowMs,
      madeIn,
    });
    machine.writeBegins();
    const ended = (outcome: WriteOutcome): void => {
      acknowledgements.ended(write, outcome, ring?.change !== undefined || latestRing(cluster)?.epoch !== ring?.epoch);
      if (write.context !== undefined) note(seen, seenAs(write.key, madeIn), write.context);
      done(outcome);
    };
    entryOf(services).write(key, operation, consistency, ended, { ...options, madeIn });
  }

  #read(tapped: Tapped, { key, consistency, options }: ReadCall, done: (outcome: ReadOutcome) => void): void {
    const { history, scheduler } = this.#world;
    const { services, machine, seen } = tapped;
    const startMs = scheduler.nowMs;
    const name = keyName(services.database, key);
    const madeIn = options?.madeIn ?? { generation: services.generation() };
    const before = { generation: madeIn.generation, context: seen?.get(seenAs(name, madeIn)) };
    const asked: Asked = { name, machine, consistency, startMs };
    const ended = (outcome: ReadOutcome): void => {
      const result = this.#checkRead(asked, outcome);
      history.noteRead({ key: name, entry: machine.index, startMs, endMs: scheduler.nowMs, result });
      if (outcome.status === 'ok') {
        const { generation } = madeIn;
        const address = addressOfName(name, generation).toString('latin1');
        const context = history.forgotten.complete(address, contextOf(outcome.record));
        const isKnown = before.context !== undefined && !this.#isForgotten(name, generation, before.context);
        if (before.generation === generation && isKnown) checkCausal(name, before.context, context, machine);
        this.#checkStrict(asked, context, madeIn.generation);
        note(seen, seenAs(name, madeIn), context);
      }
      done(outcome);
    };
    entryOf(services).read(key, consistency, ended, { ...options, madeIn });
  }

  /** I3, I24. */
  #checkRead({ name: key, machine, consistency, startMs }: Asked, outcome: ReadOutcome): string {
    if (outcome.status !== 'ok') return `${outcome.status} (${outcome.detail})`;
    if (outcome.record === undefined) return 'nothing';
    if (isOutline(outcome.record)) return 'an outline';
    const { history, acknowledgements } = this.#world;
    const record = decodeRecord(outcome.record);
    for (const value of record.values) {
      for (const write of history.writesIn(key, value, `a read at ${machine.id}`)) {
        // Who has lost its directory, or has an old one, knows of no flush until it hears of it.
        if (acknowledgements.disksLostSince(0) < consistency.r) history.flushes.checkRead(write, startMs);
        examined('I3 reads');
        if (write.births.length > 0) continue;
        const message = `a read at ${machine.id} has ${write.value}, which nobody has stored`;
        throw new InvariantViolation('I3 no invention', message, key);
      }
    }
    const texts = siblings(record).map(({ bytes }) => Buffer.from(bytes).toString('latin1', 0, 24));
    return `[${texts.join(', ')}] ${record.context}`;
  }

  #flush({ services }: Tapped, databases: readonly number[], done: (outcome: FlushOutcome) => void): void {
    const { cluster, history, scheduler, tap, acknowledgements } = this.#world;
    const flush = history.flushes.begin(databases, scheduler.nowMs);
    const before = databases.map((database) => services.inDatabase(database).generation());
    services.flush({ databases }, (outcome) => {
      flush.result = outcome.status;
      flush.endMs = scheduler.nowMs;
      flush.writesBegun = history.begun;
      const isPromised = outcome.status === 'ok' && acknowledgements.disksLostSince(flush.startMs) === 0;
      for (const [i, database] of isPromised ? databases.entries() : []) {
        const behind = cluster.machines.find(({ id, index, hasJoined }) => {
          const { table } = tap.holdings[index] as Holdings;
          return (
            hasJoined &&
            services.ring().member(id) !== undefined &&
            table.durable.generationOf(database) <= (before[i] ?? 0)
          );
        });
        examined('I24 answered flushes');
        if (behind === undefined) continue;
        const message = `a flush of database ${database} was answered, and ${behind.id} does not know of it durably`;
        throw new InvariantViolation('I24 flush', message);
      }
      done(outcome);
    });
  }

  #isForgotten(key: string, generation: number, context: VersionVector): boolean {
    const { history, scheduler } = this.#world;
    return history.forgotten.covers(addressOfName(key, generation), context, BEGINNING_MS + scheduler.nowMs);
  }

  /** I8. A write whose disks were taken away since is excused, and one that a FLUSH has dropped. */
  #checkStrict({ name: key, consistency, startMs }: Asked, context: VersionVector, generation: number): void {
    if (consistency.mode !== 'strict') return;
    for (const write of this.#world.history.writesOf(key)) {
      const { mode, durability, w, n } = write.consistency;
      if (write.result !== 'ok' || write.excused || write.endMs >= startMs || write.context === undefined) continue;
      if (mode !== 'strict' || durability !== 'sync' || consistency.r + w <= Math.max(n, consistency.n)) continue;
      if (write.madeIn.generation < generation) continue;
      if (this.#world.acknowledgements.disksLostSince(write.endMs) >= w) continue;
      examined('I8 strict reads');
      if (context.includes(write.context) || this.#isForgotten(key, generation, write.context)) continue;
      const message = `a strict read with R=${consistency.r} has seen ${context}, not write ${write.number}, which W=${w} acknowledged before as ${write.context}`;
      throw new InvariantViolation('I8 strict reads', message, key);
    }
  }
}

/** A view of an object in which some members are replaced. */
function withReplaced<Whole extends object>(whole: Whole, replaced: Partial<Whole>): Whole {
  return new Proxy(whole, {
    get(target, name) {
      if (name in replaced) return Reflect.get(replaced, name) as unknown;
      const member: unknown = Reflect.get(target, name);
      return typeof member === 'function' ? member.bind(target) : member;
    },
  });
}

/** What a connection has seen of a key before a FLUSH it has not seen of the one behind it. */
function seenAs(key: string, { generation }: { readonly generation: number }): string {
  return `${generation} ${key}`;
}

function checkCausal(key: string, before: VersionVector | undefined, context: VersionVector, machine: Machine): void {
  if (before !== undefined) examined('I7 causal reads');
  if (before === undefined || context.includes(before)) return;
  const message = `a causal connection at ${machine.id} had seen ${before} and was shown ${context}`;
  throw new InvariantViolation('I7 causal sessions', message, key);
}

function note(seen: Seen, key: string, context: VersionVector): void {
  if (seen === undefined) return;
  const before = seen.get(key);
  seen.set(key, before === undefined ? context : before.join(context));
}

function contextOf(record: Uint8Array | undefined): VersionVector {
  return record === undefined ? VersionVector.EMPTY : decodeRecordContext(record);
}

type Meaning = Pick<WriteRecord, 'type' | 'value' | 'supersedes' | 'condition' | 'deadlineMs' | 'amount' | 'requestId'>;

const NO_MEANING = {
  value: undefined,
  condition: undefined,
  deadlineMs: undefined,
  amount: undefined,
  requestId: undefined,
};

/** The addition of an INCRBY or INCRBYFLOAT with a request id. Undefined for any other commands. */
function namedAddition({ commands: [once, command] }: CommandsOperation): WriteOperation | undefined {
  if (!ONCE.equals(once[0]) || !String(command[0]).startsWith('INCRBY')) return undefined;
  return { type: 'add-float', delta: String(command[2]), requestToken: tokenOfRequestKey(once[1]) };
}

/** What an operation asks for, as the history keeps it. */
function meaningOf(operation: WriteOperation): Meaning {
  switch (operation.type) {
    case 'put':
      return {
        ...NO_MEANING,
        type: 'put',
        value: Buffer.from(operation.value).toString('latin1'),
        supersedes: supersededBy(operation.supersedes),
        condition: operation.condition,
        deadlineMs: operation.deadline,
      };
    case 'delete':
      return { ...NO_MEANING, type: 'delete', supersedes: supersededBy(operation.supersedes) };
    case 'expire':
      return { ...NO_MEANING, type: 'expire', supersedes: 'nothing', deadlineMs: operation.atMs };
    case 'append':
    case 'set-range': {
      const value = Buffer.from(operation.value).toString('latin1');
      return { ...NO_MEANING, type: operation.type, value, supersedes: 'held' };
    }
    case 'add':
    case 'add-float': {
      const { delta, requestToken } = operation;
      const requestId = requestToken === undefined ? undefined : idOfRequest(requestToken).toString('latin1');
      return { ...NO_MEANING, type: 'add', supersedes: 'nothing', amount: Number(delta), requestId };
    }
    case 'sequence':
    case 'commands':
    case 'merge':
      throw new Error('pipelines are only for keys that are looked at apart');
  }
}

function supersededBy(supersedes: Supersedes): WriteRecord['supersedes'] {
  return typeof supersedes === 'string' ? supersedes : decodeSeen(supersedes).vector;
}
