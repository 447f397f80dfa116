/** The reference of the serial replay: one store without shards, locks or a log, which runs one request at a time. */
import { clusterOf } from '../../../packages/node/src/always-writable/commands/cluster-access.ts';
import { NO_HISTORY } from '../../../packages/node/src/cluster/databases/history-settings.ts';
import { CommandsAtLeader } from '../../../packages/node/src/consistent/commands/leader-commands.ts';
import { splitAddress } from '../../../packages/node/src/consistent/pages/addresses.ts';
import { RecordCache } from '../../../packages/node/src/consistent/pages/record-cache.ts';
import { removeAllExpired } from '../../../packages/node/src/consistent/store/expiry.ts';
import { PagedStore } from '../../../packages/node/src/consistent/store/paged-store.ts';
import type { DatabaseServices } from '../../../packages/node/src/database/database.ts';
import { ship } from '../../../packages/node/src/database/scripts/shipping.ts';
import { Session } from '../../../packages/node/src/sessions/session.ts';
import type { Reply } from '../workloads/kind.ts';
import { repliesIn } from '../world/encoded-reply.ts';
import { type Command, RUN_ALL } from './commands.ts';

/** Nothing is ever applied, so the cache keeps all records. */
const EMPTY_ENGINE = { getSync: () => undefined, cursor: () => ({ next: () => false, [Symbol.dispose]: () => {} }) };
const UNLIMITED = { memoryBytes: 2 ** 32, workBytes: Infinity };

export class SingleStore {
  readonly #services: DatabaseServices;
  readonly #commands: CommandsAtLeader;
  readonly #records = new RecordCache(EMPTY_ENGINE, 2 ** 20);
  readonly #changes = new Map<string, number>();
  readonly #history;
  readonly #changed = new Set<string>();
  nowMs = 0;

  /** The services supply the settings and the interpreter for scripts. */
  constructor(services: DatabaseServices, role: 'primary' | 'standby' = 'primary') {
    this.#history = { settings: { ...NO_HISTORY, role } };
    this.#services = services;
    this.#commands = new CommandsAtLeader(clusterOf(services).executorServices);
  }

  /** Moves the time on, and removes what has expired. */
  advanceTo(nowMs: number): void {
    this.nowMs = nowMs;
    this.#transact(removeAllExpired);
  }

  /** Unlike `advanceTo`, it leaves expired keys until a command meets them. */
  setTime(nowMs: number): void {
    this.nowMs = nowMs;
  }

  /** Reads the keys as a client would see them at that time. Nothing changes. */
  inspect<Value>(nowMs: number, read: (store: PagedStore) => Value): Value {
    return read(new PagedStore(this.#records, { ...UNLIMITED, valueBytesMax: Infinity, nowMs }));
  }

  /** It includes expired keys that are still stored. */
  keyNames(): string[] {
    return Array.from(this.#begin().keys.list('k', 0), ([, key]) => key);
  }

  /** The keys that have changed since the last call. */
  takeChanged(): readonly string[] {
    const keys = [...this.#changed];
    this.#changed.clear();
    return keys;
  }

  /** Runs the commands as one transaction. */
  run(given: readonly Command[]): readonly Reply[] {
    const [services, plain] = [this.#services, given.map((each) => withBody(each).map((word) => Buffer.from(word)))];
    const execution = { database: services.database, protocol: 2, isWrite: true, outputBytesMax: Infinity };
    ship({ services, session: new Session() }, { commands: plain, seed: 0 }, (shipped) => {
      execution.commands = [...shipped(true)];
    });
    return repliesIn(Buffer.concat([...this.#transact((store) => this.#commands.run(store, execution))])).replies;
  }

  /** How often the keys have changed so far. */
  changesOf(keys: readonly string[]): number {
    return keys.reduce((sum, key) => sum + (this.#changes.get(key) ?? 0), 0);
  }

  #begin(): PagedStore {
    const valueBytesMax = this.#services.config.maxValueBytes;
    const store = new PagedStore(this.#records, {
      ...UNLIMITED,
      valueBytesMax,
      nowMs: this.nowMs,
      history: this.#history,
    });
    // A standby expires nothing, and takes writes as it does after KVD.ADVANCE.
    store.role = 'primary';
    return store;
  }

  #transact<Value>(work: (store: PagedStore) => Value): Value {
    const store = this.#begin();
    store.keys.changed = new Set();
    const value = work(store);
    const flushed = store.keys.isCleared ? this.#begin().keys.list('k', 0) : [];
    for (const [, key] of [...flushed, ...Array.from(store.keys.changed, splitAddress)]) {
      this.#changes.set(key, this.changesOf([key]) + 1);
      this.#changed.add(key);
    }
    this.#records.add(store.keys.changes);
    return value;
  }
}

/** Every stored script and function does what RUN_ALL does. */
function withBody(command: Command): Command {
  const match = /^(?:EVALSHA|FCALL)(_RO)?$/.exec(String(command[0]));
  if (match === null) return command;
  return [`EVAL${match[1] ?? ''}`, RUN_ALL, ...command.slice(2, command[1] === 'once' ? -1 : undefined)];
}
