/**
 * Loads a page of new keys as a table. The keys bypass the log and the memtable on every owner.
 *
 *   entry node ─ load-keys ─► first owner: builds and ingests the table ─ load-table ─► other owners: ingest it
 *
 * - Only the first owner decides which keys are new, and only while its copy is current. So a load replaces no write.
 * - 'ok' means that W owners have the table on disk, and that hints are kept for the others.
 * - In any unusual situation the load is refused, and the client falls back on ordinary commands.
 */
import type { LoadTable } from '@kvd/replication/internal';
import { Refused } from '@kvd/redis';
import { type Consistency, DATABASES, ReplicationError } from '@kvd/replication';
import type { LoadKeysMessage, LoadMessage, LoadOutcome, LoadTableMessage } from '@kvd/replication/internal';
import { STREAM_BACKGROUND } from '../../cluster/driver/stream-ids.ts';
import { inheritedBy } from '../../cluster/keyspaces/consistency.ts';
import { layoutOf } from '../../cluster/databases/database-layout.ts';
import { NextStep } from '../../runtime/next-step.ts';
import { slotsOf } from '../maintenance/bulk-load/load-tables.ts';
import type { PlacedKey } from '../maintenance/bulk-load/new-records.ts';
import type { RequestEffects } from '../requests/stages.ts';
import type { DriverParts } from './driver-parts.ts';

/**
 * The timeout of each kind of request. They are long, because an owner can ingest a table only between two compactions.
 */
const TIMEOUTS_MS = { 'load-table': 30_000, 'load-keys': 90_000 } as const;
/**
 * How long a load waits for a temporary obstacle to end. For example, after a start this node's replica counts as
 * current only once it has been compared with other replicas.
 */
const CURRENT_WAIT_MS = 3000;
const POLL_MS = 50;
/** The most pages that this node coordinates at once. Each takes about five times its size in memory. */
const PAGES_MAX = 4;

type Request = LoadKeysMessage | LoadTableMessage;

export interface BulkLoadsDependencies extends Pick<RequestEffects, 'now' | 'nextStream' | 'refusal'> {
  readonly isCurrent: (slot: number) => boolean;
  readonly hasEvents: () => boolean;
}

const STORED: LoadOutcome = { status: 'ok', reason: '', skipped: [] };
const refused = (reason: string): LoadOutcome => ({ status: 'refused', reason, skipped: [] });
const uncertain = (reason: string): LoadOutcome => ({ status: 'uncertain', reason, skipped: [] });

export class BulkLoads {
  readonly #parts: DriverParts;
  readonly #deps: BulkLoadsDependencies;
  /** The callbacks of the requests that wait for a reply, by stream. */
  readonly #asked = new Map<number, (outcome: LoadOutcome) => void>();
  readonly #polls = new Set<() => void>();
  readonly #timer: NextStep;
  #pages = 0;

  constructor(parts: DriverParts, dependencies: BulkLoadsDependencies) {
    this.#parts = parts;
    this.#deps = dependencies;
    this.#timer = new NextStep(parts.runtime.timers, () => this.#poll());
  }

  /** Returns the reason why the database cannot be loaded in bulk at present, or undefined if it can. */
  obstacleOf(database: number, generation: number): string | undefined {
    const { placement, caches } = this.#parts;
    if (layoutOf(generation).kind === 'consistent') return 'the database is consistent';
    if (caches[database] !== undefined) return 'the database has a size limit';
    if (placement.ring.datacenters.size > 1) return 'the cluster has several data centres';
    return this.#deps.hasEvents() ? 'keyspace notifications are on' : undefined;
  }

  /**
   * Sends a page of keys to the first owner of `slot`, which loads them. `slot` is the slot of the first key. Never
   * rejects.
   */
  async load(slot: number, keys: Uint8Array): Promise<LoadOutcome> {
    const { placement, keyspaces } = this.#parts;
    const generations = Array.from({ length: DATABASES }, (_, database) => keyspaces.generationOf(database));
    return this.#ask(placement.near.row(slot)[0] as string, { kind: 'load-keys', stream: 0, generations, keys });
  }

  receive(from: string, message: LoadMessage): void {
    const { stream } = message;
    if (message.kind === 'load-reply') return this.#asked.get(stream)?.(message);
    void this.#answer(message).then((outcome) =>
      this.#until(() => this.#parts.transport.send(from, { ...outcome, kind: 'load-reply', stream }), CURRENT_WAIT_MS),
    );
  }

  stop(): void {
    this.#timer.stop();
    for (const settle of this.#asked.values()) settle(uncertain('the node is stopping'));
  }

  async #answer(request: Request): Promise<LoadOutcome> {
    try {
      return await (request.kind === 'load-keys' ? this.#inTurn(request) : this.#replicate(request));
    } catch (error) {
      const { message } = error as Error;
      return error instanceof Refused || error instanceof ReplicationError ? refused(message) : uncertain(message);
    }
  }

  async #inTurn(request: LoadKeysMessage): Promise<LoadOutcome> {
    if (this.#pages >= PAGES_MAX) return { ...refused('other pages are being loaded'), status: 'busy' };
    this.#pages++;
    return this.#coordinate(request).finally(() => this.#pages--);
  }

  async #coordinate({ keys: page, generations }: LoadKeysMessage): Promise<LoadOutcome> {
    const { loadTables, placement } = this.#parts;
    const untilMs = this.#deps.now() + TIMEOUTS_MS['load-table'];
    const keys = await loadTables.decode(page, generations);
    const [slots, ring] = [slotsOf({ keys: keys.map(({ address }) => address) }), placement.near];
    const others = this.#otherOwners(keys, slots, generations);
    const isCurrent = (): boolean => placement.near === ring && slots.every(this.#deps.isCurrent);
    if (!(await this.#until(isCurrent, CURRENT_WAIT_MS))) return refused('the first owner may lack recent writes');
    const { fitting, copies } = this.#byQuorum(keys, others.length + 1);
    const table = await this.#create(fitting, () => isCurrent() && this.#deps.now() < untilMs);
    const store = async (owner: string): Promise<boolean> => {
      const { status } = await this.#ask(owner, { kind: 'load-table', stream: 0, ringEpoch: ring.epoch, ...table });
      if (status !== 'ok') await loadTables.keepHints(owner, table);
      return status === 'ok';
    };
    const stored = table.keys.length === 0 ? copies : 1 + (await Promise.all(others.map(store))).filter(Boolean).length;
    if (stored < copies) return uncertain(`only ${stored} of the required ${copies} owners have stored the keys`);
    const loaded = new Set(table.keys);
    return { ...STORED, skipped: keys.flatMap(({ address }, i) => (loaded.has(address) ? [] : i)) };
  }

  /**
   * Builds and ingests the table of `keys`. An open intent may be about to create one of the keys. In that case, this
   * method waits for the intent to end, and builds the table again.
   */
  async #create(keys: readonly PlacedKey[], mayInstall: () => boolean): Promise<LoadTable> {
    const { loadTables, replica } = this.#parts;
    const isFree = (): boolean => !keys.some(({ address }) => replica.intents.mayWrite(address));
    let hasMetIntent = false;
    try {
      return await loadTables.create(keys, () => !(hasMetIntent = !isFree()) && mayInstall());
    } catch (error) {
      if (!hasMetIntent || !(await this.#until(isFree, CURRENT_WAIT_MS)) || !mayInstall()) throw error;
      return this.#create(keys, mayInstall);
    }
  }

  /** Returns the other owners of the page's keys. Throws Refused unless this node may coordinate the page. */
  #otherOwners(
    keys: readonly PlacedKey[],
    slots: readonly number[],
    generations: readonly number[],
  ): readonly string[] {
    const { placement, self, transport } = this.#parts;
    const { row, to } = placement.near.run(slots[0] ?? 0);
    for (const database of new Set(keys.map(({ loaded }) => loaded.database))) {
      const obstacle = this.obstacleOf(database, generations[database] ?? 0);
      if (obstacle !== undefined) throw new Refused(obstacle);
    }
    if (placement.ring.change !== undefined) throw new Refused('the ring is changing');
    if (row[0] !== self || (slots.at(-1) ?? 0) > to) throw new Refused('the keys have different owners');
    const absent = placement.near.members.find(({ id }) => id !== self && !transport.reachable(id));
    if (absent !== undefined) throw new Refused(`${absent.id} cannot be reached`);
    if (this.#deps.refusal() !== undefined) throw new Refused(`${self} takes no requests`);
    return row.slice(1);
  }

  /**
   * Selects the keys whose N is at least `owners`, so that every owner stores them. `copies` is the number of owners
   * that must acknowledge those keys.
   */
  #byQuorum(keys: readonly PlacedKey[], owners: number): { readonly fitting: PlacedKey[]; readonly copies: number } {
    const { keyspaces, config, placement } = this.#parts;
    let copies = Math.floor(owners / 2) + 1;
    const fitting = keys.filter(({ loaded }) => {
      const { settings } = keyspaces.table.settingsOf(loaded.key);
      const { n, w, pw, dw } = inheritedBy(config.consistency as Consistency, settings, placement.datacenter);
      if (n >= owners) copies = Math.min(owners, Math.max(copies, w, pw, dw));
      return n >= owners;
    });
    return { fitting, copies };
  }

  async #replicate(message: LoadTableMessage): Promise<LoadOutcome> {
    const { loadTables, placement } = this.#parts;
    await loadTables.merge(message);
    // Refuse if the owners of a slot have changed, because this replica must not count towards a quorum of former
    // owners.
    const hasMoved = slotsOf(message).some((slot) => placement.isOutdated(slot, message.ringEpoch));
    return hasMoved ? refused('the ring is changing') : STORED;
  }

  async #ask(to: string, request: Request): Promise<LoadOutcome> {
    const { self, transport } = this.#parts;
    const stream = this.#deps.nextStream(STREAM_BACKGROUND);
    const { promise, resolve } = Promise.withResolvers<LoadOutcome>();
    this.#asked.set(stream, resolve);
    let isSent = false;
    const isOver = (): boolean => {
      if (!this.#asked.has(stream) || !transport.reachable(to)) return true;
      // Repeat the send at each poll until it succeeds, because the queue to the peer may be full.
      isSent ||= transport.send(to, { ...request, stream });
      return false;
    };
    const giveUp = (): void => resolve((isSent ? uncertain : refused)(`${to} has not answered`));
    if (to === self) void this.#answer(request).then(resolve);
    else void this.#until(isOver, TIMEOUTS_MS[request.kind]).then(giveUp);
    return promise.finally(() => this.#asked.delete(stream));
  }

  /** Polls `condition`. Resolves with true as soon as it returns true, or with false after the timeout. */
  #until(condition: () => boolean, timeoutMs: number): Promise<boolean> {
    const untilMs = this.#deps.now() + timeoutMs;
    return new Promise((resolve) => {
      const check = (): void => {
        const holds = condition();
        if (holds || this.#deps.now() >= untilMs) return resolve(holds);
        this.#polls.add(check);
        if (!this.#timer.isDue) this.#timer.after(POLL_MS);
      };
      check();
    });
  }

  #poll(): void {
    const checks = [...this.#polls];
    this.#polls.clear();
    for (const check of checks) check();
  }
}
