/** Runs optimistic reads on one leader's records. It changes nothing, and lives as long as that leadership. */
import type { Buffer } from 'node:buffer';
import type { Engine } from '@kvd/lsm';
import { ColdRead, DiskWait } from '@kvd/lsm/internal';
import type { Command, RespProtocol } from '@kvd/redis';
import type { MemberId } from '@kvd/replication/internal';
import { TAKES_LONG } from '../../resources/request-budget.ts';
import type { Execution } from '../commands/leader-commands.ts';
import type { GroupContext } from '../context.ts';
import type { TransactionRunner } from '../leader/transaction-runner.ts';
import { PagedStore } from '../store/paged-store.ts';
import { ELSEWHERE, type Guard, type TransactionOptions } from '../store/scope.ts';
import { bucketOf } from './key-versions.ts';
import type { Support } from './messages.ts';

/** What a reader needs from its leader. */
export interface ReadLeader {
  readonly runner: TransactionRunner;
  readonly engine: Engine;
  /** Whether it still leads, and runs requests. */
  isReady(): boolean;
  otherVoters(): readonly MemberId[];
  /** Whether it is for this leadership, from a replica that has lost nothing. */
  accepts(support: Support): boolean;
  /** Loads the records of the keys that the commands name. */
  prefetch(commands: readonly Command[], done: () => void): void;
  /** Calls back once all changes so far to keys in these buckets are committed, and never if the leadership ends before. */
  whenCommitted(buckets: readonly number[], done: () => void): void;
}

/** What the reads of one request have depended on. */
export interface Dependencies {
  readonly buckets: number[];
  validUntilMs: number;
}

export class ShardReader implements Guard {
  readonly shard: number;
  readonly leader: ReadLeader;
  readonly #context: GroupContext;
  readonly #options: TransactionOptions & { nowMs: number };
  /** The keys of the present read. */
  #keys: Buffer[] = [];

  constructor(context: GroupContext, leader: ReadLeader) {
    this.shard = context.shard;
    this.leader = leader;
    this.#context = context;
    const onLarge = (): never => {
      throw TAKES_LONG;
    };
    this.#options = { ...leader.runner.options, guard: this, onLarge, keepAlive: undefined };
  }

  /** `cold` if the command would wait for the disk. Undefined if it meets a lock, an expired key or an error, or takes long. */
  read(command: Command, protocol: RespProtocol, dependencies: Dependencies): Buffer | 'cold' | undefined {
    const { database, caches, commands } = this.#context;
    const { runner, engine } = this.leader;
    // Blocked clients are served within the write that wakes them, but a full log can delay that.
    if (runner.waiters.hasWoken) return undefined;
    const execution: Execution = {
      database,
      protocol,
      commands: [command],
      isWrite: false,
      outputBytesMax: Infinity,
      isDiskFull: false,
      addsData: false,
      messages: undefined,
      counts: undefined,
    };
    this.#options.nowMs = runner.nowMs;
    this.#keys = [];
    try {
      const store = new PagedStore(runner.cache, this.#options);
      store.access = 'read';
      store.onLongWork = 'throw';
      store.cache = caches[database];
      const replies = new DiskWait(engine).run(() => commands.run(store, execution));
      if (execution.messages !== undefined || store.keys.changes.changes.size > 0) return undefined;
      this.#note(store, dependencies);
      execution.counts?.commit();
      return replies.at(0);
    } catch (error) {
      if (error instanceof ColdRead) return 'cold';
      // The ordinary request that follows meets the same obstacle, and handles it.
      return undefined;
    }
  }

  /** Whether this leader and that voter are a majority. */
  isConfirmedBy(support: Support): boolean {
    const others = this.leader.otherVoters();
    return others.length <= 2 && others.includes(support.voter) && this.leader.accepts(support);
  }

  admit(key: Buffer, access: Parameters<Guard['admit']>[1]): void {
    if (access === 'write') throw ELSEWHERE;
    this.leader.runner.options.guard?.admit(key, access);
    if (this.#keys.at(-1) !== key) this.#keys.push(key);
  }

  admitAll(): void {
    throw ELSEWHERE;
  }

  isLocked(): boolean {
    return true;
  }

  #note({ keys }: PagedStore, dependencies: Dependencies): void {
    for (const key of this.#keys) {
      const address = keys.addressOf(key);
      dependencies.buckets.push(bucketOf(address));
      dependencies.validUntilMs = Math.min(dependencies.validUntilMs, keys.dueMs(address));
    }
  }
}
