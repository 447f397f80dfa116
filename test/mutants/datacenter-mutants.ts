/** Bugs between data centres. A test that says itself what happens finds each of them. */
import type { TestMutant } from './ring-mutants.ts';

export const DATACENTER_MUTANTS: readonly TestMutant[] = [
  {
    name: 'quorum-counts-remote',
    bug: 'DC: a write that needs a quorum here counts what another data centre has answered',
    edits: [
      {
        file: 'packages/node/src/always-writable/quorum/writes/local-commits.ts',
        find: '      if (hasOthers) across.spread(received.remoteStream, address, effect.state, this.absent);\n',
        replace: `      const { near } = this.#context.placement;
      const another = near.row(slot).find((id) => id !== self) as string;
      const reply = { kind: 'replicate-reply', stream: this.request.stream, status: 'stored', reason: '', refused: [] } as const;
      const told = (_: string, isHeld: boolean): void =>
        void (isHeld && this.#context.run(() => batches.receive(another, reply, this.#context.now())));
      if (operation.type !== 'merge')
        for (const name of across.others) across.writes.spread(name, address, effect.state, now, { mode: 'sloppy', told });
`,
      },
    ],
    test: 'test/simulation/scenarios/cluster/datacenters.slow.test.ts',
    only: 'a quorum here',
  },
  {
    name: 'remote-told-too-early',
    bug: 'DC: a node that gets a write from remote acknowledges it before the others there hold it, and dies',
    edits: [
      {
        file: 'packages/node/src/always-writable/quorum/datacenters/datacenter-gateway.ts',
        find: '    if (open === 0) return answer();\n    const { scheduler }',
        replace: '    answer();\n    const { scheduler }',
      },
    ],
    test: 'test/simulation/scenarios/cluster/datacenters.slow.test.ts',
    only: 'each is to hold',
  },
  {
    name: 'hints-for-remote-dropped',
    bug: 'DC: of the writes that a whole data centre has missed, only so many are kept for it',
    edits: [
      {
        file: 'packages/node/src/always-writable/replica/records/record-store.ts',
        find: '    this.counters.hintsStored++;\n',
        replace:
          "    if (target.startsWith('@') && this.#deps.hints.slotsOf(target) >= 2) return;\n    this.counters.hintsStored++;\n",
      },
    ],
    test: 'test/simulation/scenarios/cluster/datacenters.slow.test.ts',
    only: 'by hints',
  },
  {
    name: 'decision-overtakes-writes',
    bug: 'DC: the home decides without the earlier writes of the client',
    edits: [
      {
        file: 'packages/node/src/always-writable/quorum/datacenters/remote-requests.ts',
        find: '(held) => !this.#has(held)',
        replace: '() => false',
      },
    ],
    test: 'test/simulation/scenarios/cluster/home.medium.test.ts',
    only: 'as hints',
  },
  {
    name: 'decision-answered-too-early',
    bug: 'DC: the home replies before the data centre of the client has the decision',
    edits: [
      {
        file: 'packages/node/src/always-writable/quorum/datacenters/remote-requests.ts',
        find: 'across.writes.afterWrites(datacenter, received.address, once);',
        replace: 'once();',
      },
    ],
    test: 'test/simulation/scenarios/cluster/home.medium.test.ts',
    only: 'reads its own writes',
  },
  {
    name: 'former-home-not-merged',
    bug: 'DC: a new home decides without the last decisions of the former one',
    edits: [{ file: 'packages/node/src/cluster/decider-sets.ts', find: ', ...former]);', replace: ']);' }],
    test: 'test/simulation/scenarios/cluster/home.medium.test.ts',
    only: 'a new home fetches',
  },
];
