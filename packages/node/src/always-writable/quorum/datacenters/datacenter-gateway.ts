/** Serves other data centres: runs their records and their questions like requests of a local client. */
import {
  type Consistency,
  type ConsultMessage,
  decodeAddress,
  itemsOf,
  type ReplicaItem,
  type ReplicateMessage,
  slotOfAddress,
  type WriteOutcome,
} from '@kvd/replication';
import { inheritedBy } from '../../../cluster/keyspaces/consistency.ts';
import { isAddress, isCurrent } from '../../replica/records/known-address.ts';
import { NOT_UNDERSTOOD, OTHER_GENERATION } from '../../requests/refusals.ts';
import { Read, Routed } from '../../requests/request.ts';
import type { ReadRouter } from '../reads/read-router.ts';
import type { CoordinatorRouter } from '../routing/coordinator-router.ts';
import type { StageDependencies } from '../stage.ts';

export class DatacenterGateway {
  readonly #deps: StageDependencies;
  readonly #router: CoordinatorRouter;
  readonly #reads: ReadRouter;
  /** For each message whose records are being merged, those who wait for its end. */
  readonly #merging = new Set<(() => void)[]>();

  constructor(deps: StageDependencies, writes: CoordinatorRouter, reads: ReadRouter) {
    this.#deps = deps;
    this.#router = writes;
    this.#reads = reads;
  }

  /**
   * Takes states from another data centre. Each runs like a local client's write, except that nothing new is written.
   */
  replicate(from: string, { stream, items }: ReplicateMessage, mode: Consistency['mode']): void {
    const refused = new Map<number, string>();
    const answer = (): void => {
      const reasons = [...refused].map(([item, reason]) => ({ item, reason }));
      const reason = reasons.at(-1)?.reason ?? '';
      const status = reason === '' ? 'stored' : 'refused';
      this.#deps.reply(from, { kind: 'replicate-reply', stream, status, reason, refused: reasons });
    };
    let records: readonly (ReplicaItem & { readonly item: number })[];
    try {
      // A bundle from the other data centre is merged record by record here.
      records = items.flatMap((bundle, item) => itemsOf(bundle).map((each) => ({ ...each, item })));
    } catch {
      for (const item of items.keys()) refused.set(item, 'corrupt');
      return answer();
    }
    let open = records.length;
    if (open === 0) return answer();
    const { scheduler } = this.#deps;
    const waiting: (() => void)[] = [];
    this.#merging.add(waiting);
    let next = 0;
    const go = (): void => {
      while (next < records.length) {
        const record = records[next++] as (typeof records)[number];
        this.merge(record, mode, (outcome) => {
          if (outcome.status !== 'ok') refused.set(record.item, refusalOf(outcome));
          if (--open > 0) return;
          answer();
          this.#merging.delete(waiting);
          for (const resume of waiting) resume();
        });
        if (scheduler.isSpent && next < records.length) return scheduler.later(go);
      }
    };
    go();
  }

  /** Calls `done` once the messages that have arrived are merged. Until then, a collection's header may be ahead of its elements. */
  afterArrived(done: () => void): void {
    let open = this.#merging.size;
    if (open === 0) return done();
    for (const waiting of this.#merging) waiting.push(() => --open === 0 && done());
  }

  /**
   * Calls `done` once a quorum of this data centre's owners holds the whole state. In sloppy mode, fallbacks count too.
   */
  merge({ address, record }: ReplicaItem, mode: Consistency['mode'], done: (outcome: WriteOutcome) => void): void {
    const { keyspaces } = this.#deps;
    if (!isAddress(address)) return done(NOT_UNDERSTOOD);
    if (!isCurrent(address, keyspaces)) return done(OTHER_GENERATION);
    const id = this.#deps.ids.next();
    this.#router.route(new Routed(address, this.#quorumHere(address, mode), done, { type: 'merge', record }, id.n));
  }

  copiesOf(datacenter: string, address: Uint8Array): number {
    const { placement, keyspaces, config } = this.#deps;
    const { settings } = keyspaces.table.settingsOf(decodeAddress(address).key);
    const { n } = inheritedBy(config.consistency as Consistency, settings, datacenter);
    return Math.min(n, placement.ring.datacenters.get(datacenter)?.copies ?? 0);
  }

  /** A consistency that needs a majority of the key's owners in this data centre. */
  #quorumHere(address: Uint8Array, mode: Consistency['mode']): Consistency {
    const { placement, keyspaces, config } = this.#deps;
    const { settings } = keyspaces.table.settingsOf(decodeAddress(address).key);
    const inherited = inheritedBy(config.consistency as Consistency, settings, placement.datacenter);
    const n = Math.min(inherited.n, placement.near.row(slotOfAddress(address)).length);
    const quorum = Math.floor(n / 2) + 1;
    const { timeoutMs } = config.consistency as Consistency;
    return { ...inherited, n, r: quorum, w: quorum, pr: 0, pw: 0, dw: 0, mode, timeoutMs, datacenters: 'local' };
  }

  /** Another data centre asks what the owners here hold. */
  consult(from: string, { stream, header, address, mode }: ConsultMessage): void {
    const { keyspaces } = this.#deps;
    const refuse = (reason: string): void =>
      this.#deps.reply(from, { kind: 'consult-reply', stream, status: 'refused', reason, record: undefined });
    if (!isAddress(address)) return refuse('corrupt');
    if (!isCurrent(address, keyspaces)) return refuse('generation');
    const quorum = this.#quorumHere(address, mode);
    const timeoutMs = Math.min(quorum.timeoutMs, header.remainingMs);
    const read = new Read(address, { ...quorum, timeoutMs }, (outcome) => {
      if (outcome.status !== 'ok') return refuse(outcome.reason === 'outdated' ? 'generation' : outcome.reason);
      this.#deps.reply(from, { kind: 'consult-reply', stream, status: 'ok', reason: '', record: outcome.record });
    });
    read.rule = keyspaces.ruleOf(address);
    this.#reads.read(read);
  }
}

/** Translates the outcome into a replica's reason for refusing. */
function refusalOf(outcome: WriteOutcome & { readonly status: 'failed' | 'indeterminate' }): string {
  if (outcome === OTHER_GENERATION || outcome.reason === 'outdated') return 'generation';
  if (outcome === NOT_UNDERSTOOD) return 'corrupt';
  // This record alone may be at fault, so the others should be retried without it.
  return outcome.reason === 'engine' ? 'failed' : outcome.reason;
}
