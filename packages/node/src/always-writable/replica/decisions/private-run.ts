/**
 * Runs the requests of one decision, one after the other, on changes that no other request can see. Each request sees
 * the changes of the earlier requests, so a hot key is read and written once for all of them. A request that cannot
 * finish leaves nothing behind.
 */
import { WriteBatch } from '@kvd/lsm';
import { ColdRead } from '@kvd/lsm/internal';
import { Refused, TooMuch } from '@kvd/redis';
import { databaseOfAddress, decodeAddress, type SequenceOperation, type SingleOperation } from '@kvd/replication';
import { addsData } from '../../requests/command-classes.ts';
import type { Effect, Planned } from '../../requests/stages.ts';
import { STILL_COMPARING, StillCounting } from '../transactions/transaction-limits.ts';
import { declined, type CommandRunner, type NotRun, UNCOMPARED } from '../commands/command-runner.ts';
import type { ReplicaDependencies } from '../dependencies.ts';
import type { LongRun } from '../long-writes/long-run.ts';
import type { Changed, SharedRecords } from '../transactions/working-set.ts';
import type { OwnChanges } from './open-intents.ts';
import { causeOfError } from '../../../database/failure-causes.ts';

/** Receives the changes to a slot's tenure. This batch is never committed, because the intent saves those changes. */
const SCRATCH = new WriteBatch();

/** An error that depends on the key's value, such as an increment of a value that is not a number. */
export interface Rejection {
  readonly rejected: string;
}

export class PrivateRun {
  readonly #deps: ReplicaDependencies;
  readonly #commands: CommandRunner;
  readonly #slot: number;
  readonly #shared: SharedRecords;
  readonly #fromCounter: number;
  #longItems: readonly Changed[] | undefined;

  /** Starts a run for a slot, which must have no open intent. Construct it in the callback of `DotIssuer.whenReady`. */
  constructor(dependencies: ReplicaDependencies, commands: CommandRunner, slot: number) {
    this.#deps = dependencies;
    this.#commands = commands;
    this.#slot = slot;
    this.#shared = { keys: new Map(), nowMs: dependencies.clock.wallMs(), hasChanges: false, last: undefined };
    this.#fromCounter = dependencies.dots.nextCounter;
  }

  /**
   * Runs one request. `long` is given if the decision has a single request, which has already run in steps. Throws
   * LeaseUsedUp, TAKES_LONG, and what the engine throws.
   */
  add(request: Planned, long?: LongRun): Effect | Rejection | NotRun {
    const { operation } = request;
    const shared = this.#shared;
    const batch = SCRATCH;
    let isKept = false;
    try {
      const notRun = this.#commands.refusalOf(request) ?? this.#commands.observeSeen(request, batch, long);
      if (notRun !== undefined) return notRun;
      if (operation.type === 'merge') throw new TypeError('a record from another data centre is no decision');
      if (operation.type !== 'commands') {
        const ran = this.#operate(request, operation);
        isKept = 'result' in ran;
        return ran;
      }
      const ran = this.#commands.run(request, operation, batch, long, long ? undefined : shared);
      if (!('items' in ran)) return ran;
      if (long !== undefined) this.#longItems = ran.items;
      isKept = true;
      return { state: undefined, context: ran.context, result: ran.result };
    } finally {
      shared.last?.endRequest(isKept);
      if (batch.count > 0) this.#deps.dots.unsaved(this.#slot);
      batch.clear();
    }
  }

  #operate(request: Planned, operation: SingleOperation | SequenceOperation): Effect | Rejection | NotRun {
    const { address } = request;
    const { key } = decodeAddress(address);
    const cache = this.#deps.caches[databaseOfAddress(address)];
    const full = cache?.refusal();
    if (full !== undefined && addsData(this.#deps.commandTable, operation)) return declined('rejected', full);
    cache?.noteUse(key);
    const transaction = this.#commands.transactionOf(request, SCRATCH, this.#shared.nowMs, this.#shared);
    try {
      const { result, keyExisted } = transaction.diskWait.run(() => transaction.operate(key, operation));
      return {
        state: undefined,
        context: transaction.contextOf(address),
        result,
        keyExisted,
        ranAtMs: transaction.nowMs,
      };
    } catch (error) {
      if (error instanceof StillCounting || error instanceof ColdRead)
        return this.#commands.toRunAgain(request, transaction.diskWait);
      if (error === STILL_COMPARING) return UNCOMPARED;
      if (error instanceof TooMuch) return declined('rejected', error.message, causeOfError(error));
      if (error instanceof Refused) return { rejected: error.message };
      throw error;
    }
  }

  /** Returns the combined changes of all requests. Throws what the engine throws. */
  changes(): OwnChanges {
    const items = this.#longItems ?? this.#shared.last?.changes() ?? [];
    return { items, version: this.#deps.keeper.versionOf(this.#slot), fromCounter: this.#fromCounter };
  }
}
