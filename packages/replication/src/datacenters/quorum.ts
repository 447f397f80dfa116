/**
 * Tallies of a request that more than one data centre must answer. Each of them answers once more than half of its own owners have.
 *
 *   each   all data centres
 *   all    data centres that have more than half of all copies
 *
 * Any two quorums of `all` have a data centre in common, and in it an owner: weighted votes (Gifford 1979) in two levels (Kumar 1991). So with three equal data centres
 * one may be lost, and where one has most of the copies, it is enough alone.
 */
import type { Verdict } from '../quorum.ts';

export class DatacenterTally {
  readonly #copies: ReadonlyMap<string, number>;
  readonly #lists: readonly { readonly names: readonly string[]; readonly needed: number }[];
  readonly #answered = new Set<string>();
  readonly #lost = new Set<string>();

  /**
   * `copies`: of the key, by data centre. `lists`: a quorum of each is needed, as while a data centre comes or goes.
   * @default lists one list of all of them
   */
  constructor(
    scope: 'each' | 'all',
    copies: ReadonlyMap<string, number>,
    lists: readonly (readonly string[])[] = [[...copies.keys()]],
  ) {
    this.#copies = copies;
    this.#lists = lists.map((names) => {
      const all = this.#copiesOf(names, () => true);
      return { names, needed: scope === 'each' ? all : Math.floor(all / 2) + 1 };
    });
  }

  answer(datacenter: string): void {
    this.#answered.add(datacenter);
  }

  /** The data centre will not answer. An answer that it has already given still counts. */
  lose(datacenter: string): void {
    this.#lost.add(datacenter);
  }

  verdict(): Verdict {
    if (this.#isInEach((name) => this.#answered.has(name))) return 'met';
    return this.#isInEach((name) => this.#answered.has(name) || !this.#lost.has(name)) ? 'pending' : 'impossible';
  }

  /** Data centres that are to blame: those that will not answer, or, where all still may, those that have not yet. */
  get missing(): readonly string[] {
    const silent = [...this.#copies.keys()].filter((name) => !this.#answered.has(name));
    const lost = silent.filter((name) => this.#lost.has(name));
    return lost.length > 0 ? lost : silent;
  }

  #isInEach(isCounted: (datacenter: string) => boolean): boolean {
    return this.#lists.every(({ names, needed }) => this.#copiesOf(names, isCounted) >= needed);
  }

  #copiesOf(names: readonly string[], isCounted: (datacenter: string) => boolean): number {
    return names.filter(isCounted).reduce((sum, name) => sum + (this.#copies.get(name) ?? 0), 0);
  }
}
