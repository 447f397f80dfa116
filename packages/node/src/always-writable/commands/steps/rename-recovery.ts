/**
 * Finishes the staged renames whose entry node has died or given up (staged-renames.ts). The first reachable owner of a
 * database's intents looks for them in its own replica, and resumes the renames whose progress has stopped. Each step
 * reads and writes the progress atomically, so it is safe for two nodes to resume the same rename.
 */
import { Buffer } from 'node:buffer';
import type { Engine } from '@kvd/lsm';
import { type Command, errorOf, type RespValue } from '@kvd/redis';
import { isConsistent, slotIn } from '../../../cluster/databases/database-layout.ts';
import { loadingMarkerOf } from '../../../key-formats/loading-markers.ts';
import type { DatabaseServices } from '../../../database/database.ts';
import { bulkStrings, bytesOfReply } from '../../../database/encoded-replies.ts';
import { detachedCall } from '../../../database/scripts/node-commands.ts';
import { NextStep } from '../../../runtime/next-step.ts';
import { ClientRegistry } from '../../../sessions/client-registry.ts';
import { RESUME_COPY } from '../../replica/commands/record-commands.ts';
import { localStrings } from '../../replica/records/local-strings.ts';
import type { CopyState } from '../../replica/store/staged-copy.ts';
import { runOneThere } from '../at-coordinator.ts';
import { clusterOf } from '../cluster-access.ts';
import { INTENT_PREFIX, StagedRename } from './staged-rename.ts';
import { DROPPED_KEPT_MS } from './staged-renames.ts';

const LOOK_EVERY_MS = 10_000;
const [GET, DEL] = [Buffer.from('GET'), Buffer.from('DEL')];

export class RenameRecovery {
  readonly #services: DatabaseServices;
  readonly #engine: Engine;
  readonly #timer: NextStep;
  /** The progress of each rename at the last check, by database and intent. */
  #seen = new Map<string, string>();

  constructor(services: DatabaseServices, engine: Engine) {
    this.#services = services;
    this.#engine = engine;
    this.#timer = new NextStep(services.runtime.timers, () => this.#look());
    this.#timer.after(LOOK_EVERY_MS);
  }

  stop(): void {
    this.#timer.stop();
  }

  #look(): void {
    const before = this.#seen;
    this.#seen = new Map();
    const databases = this.#services.databases().map((database) => this.#services.inDatabase(database));
    const found = databases
      .filter(isResponsible)
      .flatMap((services) => this.#renamesIn(services).map((rename) => ({ services, rename })));
    const next = (): void => {
      const { services, rename } = found.pop() ?? {};
      if (services === undefined || rename === undefined) return this.#timer.after(LOOK_EVERY_MS);
      const id = `${services.database} ${rename.intent}`;
      this.#run(services, [GET, rename.progress], [rename.progress], (progress) => {
        if (progress === undefined) return next();
        this.#seen.set(id, progress);
        if (before.get(id) === progress) this.#resume(services, rename, next);
        else next();
      });
    };
    next();
  }

  #renamesIn(services: DatabaseServices): readonly StagedRename[] {
    return localStrings(this.#engine, services, INTENT_PREFIX).flatMap((entry) => StagedRename.decode(...entry) ?? []);
  }

  /** Runs the remaining steps of a staged rename. If a step fails, a later periodic check resumes the rename. */
  #resume(services: DatabaseServices, rename: StagedRename, done: () => void): void {
    const keptUntil = Buffer.from(`${Math.floor(services.nowMs() + DROPPED_KEPT_MS)}`);
    this.#run(services, [RESUME_COPY, ...rename.keys, keptUntil], rename.keys, (reply) => {
      const state = reply as CopyState | undefined;
      if (state === undefined) return done();
      if (state === 'copying') return services.scheduler.later(() => this.#resume(services, rename, done));
      const marker = loadingMarkerOf(rename.target);
      services.runtime.log('warn', 'replacement-resumed', { database: services.database, marker, outcome: state });
      const isMarkerShared = this.#renamesIn(services).filter(({ target }) => target.equals(rename.target)).length > 1;
      const keys = isMarkerShared ? [rename.intent] : [rename.intent, Buffer.from(marker)];
      this.#run(services, [DEL, ...keys], keys, done);
    });
  }

  /**
   * Runs one command at the coordinator of `keys`. `done` gets the string in the reply, '' if the reply has no string,
   * or undefined after an error.
   */
  #run(
    services: DatabaseServices,
    args: Command,
    keys: readonly Buffer[],
    done: (text: string | undefined) => void,
  ): void {
    if (this.#timer.isStopped) return;
    const reply = (value: RespValue): void =>
      done(errorOf(value) === undefined ? String(bulkStrings(bytesOfReply(value))[0] ?? '') : undefined);
    const call = detachedCall(services, new ClientRegistry(), { args, reply });
    runOneThere(call, { commands: [args], keys, isReadOnly: args[0] === GET }, reply);
  }
}

function isResponsible(services: DatabaseServices): boolean {
  const { id } = services.config;
  const owners = isConsistent(services) ? [] : services.ring().row(slotIn(services, INTENT_PREFIX));
  return owners.find((owner) => clusterOf(services).reachable(owner)) === id;
}
