/**
 * The deciders of one slot on the real machines, with a disk that loses what is not synced and links that lose notes. Each
 * decision reads the whole slot and writes a record of its own, so no record stands in for an earlier one. The checks:
 *
 * - A decision takes effect only if it has seen all that have, and never after its proposer has given it up.
 * - A confirmation has seen all decisions that were acknowledged before it began.
 * - Every decision that has taken effect is on some disk.
 */
import { expect } from 'vitest';
import * as machines from '../../src/decisions/index.ts';

const SLOT = 7;
const idOf = (decision) => Buffer.from(decision.bundle).toString();
const emptyDisk = () => ({ records: new Set(), logged: new Map(), chain: undefined, unenrolled: 0 });

class Node {
  isSwitched = false;
  disk = emptyDisk();
  /** The disk with its unsynced writes. */
  state = emptyDisk();
  /** What waits for the next sync, and other callbacks that are due. */
  syncing = [];
  due = [];

  constructor(world, name) {
    this.world = world;
    this.name = name;
  }

  get deciders() {
    return this.isSwitched ? this.world.next : this.world.first;
  }

  get partners() {
    return this.deciders.includes(this.name) ? this.deciders.filter((name) => name !== this.name) : undefined;
  }

  start() {
    const { world, name: self } = this;
    this.state = structuredClone(this.disk);
    [this.syncing, this.due, this.running] = [[], [], undefined];
    const unenrolled = (this.unenrolled = new Uint8Array(SLOT + 1).with(SLOT, this.state.unenrolled));
    const chains = (this.chains = new machines.Chains(() => {}));
    if (this.state.chain) Object.assign(chains.of(SLOT), machines.decodeChain(this.state.chain));
    const keyOf = ({ decision, partners }) => `${idOf(decision)} ${partners ?? ''}`;
    const conclude = (entry, chain) => {
      this.state.logged.delete(keyOf(entry));
      this.state.chain = machines.encodeChain(chain);
    };
    const context = {
      ...{ self, chains, recent: new machines.RecentDecisions(world.keepsDecisions ? 1e6 : 0), wakeAt: () => {} },
      disk: {
        log: (entry, _, durable) => {
          this.state.logged.set(keyOf(entry), { encoded: entry.encoded, partners: entry.partners });
          return this.syncing.push(durable) > 0;
        },
        apply: (entry, chain, visible) => {
          const apply = () => {
            world.takesEffect(idOf(entry.decision));
            this.state.records.add(idOf(entry.decision));
            conclude(entry, chain);
            visible();
          };
          if (world.chance(0.2)) this.due.push(apply);
          else apply();
        },
        discard: (entry, chain, durable) => {
          conclude(entry, chain);
          this.syncing.push(durable);
        },
        save: (_, chain) => void (this.state.chain = machines.encodeChain(chain)),
      },
      send: (to, note) => world.send(self, to, note),
      nextId: () => ++world.lastId,
      reachable: (node) => world.links.has(`${self}${node}`),
      partnersOf: () => this.partners,
      isEnrolled: () => unenrolled[SLOT] === 0,
    };
    this.decider = new machines.Decider({
      ...context,
      mayAgree: () => !world.isFaulty || world.chance(0.9),
      hasLostVotes: () => unenrolled[SLOT] === machines.UNENROLLED.lostVotes,
      isGone: () => false,
      onEnd: (_, outcome) => this.#ended(outcome),
      onLateVote: () => {},
      onGap: () => {},
    });
    this.catchUp = new machines.CatchUp({
      ...context,
      leafOf: () => [
        [...this.state.records].reduce((sum, id) => (sum + Math.imul(id, 0x9e3779b1) ** 2) % 2 ** 32, 0),
        0,
        0,
        0,
      ],
      pull: (from, _, done) => {
        const records = new Set(world.nodes.get(from).state.records);
        this.due.push(() => {
          this.state.records = this.state.records.union(records);
          done(true);
        });
      },
      onProgress: () => {},
    });
    this.enrolment = new machines.Enrolment({
      ...{ ...context, catchUp: this.catchUp, unenrolled, isOld: () => false, isRebuilding: () => false },
      save: (table, durable) => {
        this.state.unenrolled = table[SLOT];
        this.syncing.push(durable);
      },
      ringEpoch: () => Number(this.isSwitched),
      sourcesOf: () =>
        this.partners && [...new Set([...this.partners, ...world.first])].filter((name) => name !== self),
    });
    const logged = [...this.state.logged.values()].map(({ encoded, partners }) => {
      return { slot: SLOT, encoded: Buffer.from(encoded), partners, decision: machines.decodeDecision(encoded) };
    });
    this.decider.recover(logged, world.now);
    this.enrolment.start(world.now);
  }

  sync() {
    this.disk = structuredClone(this.state);
    for (const durable of this.syncing.splice(0)) durable();
  }

  switchRing() {
    const staying = this.world.next.filter((name) => this.world.first.includes(name));
    const mustEnrol = this.world.next.includes(this.name) && !(staying.includes(this.name) && staying.length >= 2);
    this.enrolment.withdraw(mustEnrol ? [SLOT] : [], 'newDecider');
    this.state.unenrolled = this.unenrolled[SLOT];
    this.disk = structuredClone(this.state);
    this.isSwitched = true;
    this.enrolment.start(this.world.now);
  }

  /** A client's request, which writes or only reads. */
  request(writes) {
    const { world, decider } = this;
    const chain = this.chains.of(SLOT);
    if (this.partners === undefined || this.unenrolled[SLOT] !== 0 || decider.isBusy(SLOT)) return;
    if (chain.gap !== undefined) return this.catchUp.soon(SLOT, world.now);
    const [terms, saw] = [{ durability: 'sync', hasPreRead: false }, new Set(this.state.records)];
    this.running = { saw, missed: world.acknowledged.difference(saw) };
    if (!writes) return decider.confirm(SLOT, terms, world.now);
    const id = (this.running.id = `${++world.lastId}`);
    world.saw.set(id, saw);
    const head = machines.nextHead(chain.head, this.name, world.now);
    const decision = {
      head,
      previousTime: chain.head.time,
      receipts: machines.encodeReceipts([]),
      bundle: Buffer.from(id),
    };
    decider.propose(SLOT, { ...decision, isRemoval: false, hasOutlines: false }, terms, world.now);
  }

  #ended({ status }) {
    const { world, running } = this;
    this.running = undefined;
    world.outcomes[status] = (world.outcomes[status] ?? 0) + 1;
    world.isExcused ||= status === 'unknown';
    if (running === undefined) return;
    if (status === 'committed') world.acknowledged.add(running.id);
    else if (status === 'confirmed' && !world.isExcused)
      expect([...running.missed], 'a confirmation has missed a decision').toEqual([]);
    else if (running.id !== undefined && !world.isExcused) {
      expect(world.ever.has(running.id), 'a decision is given up after it has taken effect').toBe(false);
      world.givenUp.add(running.id);
    }
  }

  receive(from, note) {
    const { decider, catchUp, enrolment, world } = this;
    const handlers = {
      propose: () => decider.proposed(from, note),
      confirm: () => decider.askedToConfirm(from, note),
      vote: () => decider.voted(from, note, world.now),
      'catch-up': () => catchUp.asked(from, note),
      'catch-up-reply': () => catchUp.answered(from, note, world.now),
      survey: () => enrolment.asked(from, note),
      'survey-reply': () => enrolment.answered(from, note, world.now),
    };
    handlers[note.type]();
  }
}

export class World {
  now = 0;
  lastId = 0;
  first = ['A', 'B', 'C'];
  nodes = new Map();
  /** The notes on each open link, by sender and receiver. */
  links = new Map();
  saw = new Map();
  ever = new Set();
  acknowledged = new Set();
  givenUp = new Set();
  outcomes = {};
  isFaulty = true;
  /** A disk was lost during a duel, so a decision's fate is unknown. */
  isExcused = false;
  #random;

  /** `next` are the deciders after a change of the ring. */
  constructor(seed, { next = undefined, wipes = 0 } = {}) {
    this.#random = seed * 7919 + 1;
    this.next = next ?? this.first;
    this.wipes = wipes;
    this.keepsDecisions = this.chance(0.5);
    // Some nodes and links are much slower than others, so that answers are old and rings differ for long.
    this.switchesAt = new Map([...'ABCDE'].map((name) => [name, this.pick([0, 0, 3000, 30_000])]));
    this.crashes = this.pick([0.001, 0.012]);
    this.slowNode = this.pick([...'ABCD']);
    for (const name of new Set([...this.first, ...this.next])) this.nodes.set(name, new Node(this, name));
    for (const node of this.nodes.values()) node.start();
    this.#connectAll();
  }

  chance(probability) {
    this.#random = (Math.imul(this.#random, 1664525) + 1013904223) >>> 0;
    return this.#random / 2 ** 32 < probability;
  }

  pick(items) {
    this.chance(0);
    return items[Math.floor((this.#random / 2 ** 32) * items.length)];
  }

  send(from, to, note) {
    this.links.get(`${from}${to}`)?.push(machines.encodeNotes([note], 64));
  }

  takesEffect(id) {
    if (this.ever.has(id) || this.isExcused) return;
    expect(this.givenUp.has(id), 'a decision takes effect after it was given up').toBe(false);
    expect([...this.ever.difference(this.saw.get(id))], 'a decision has not seen all earlier ones').toEqual([]);
    this.ever.add(id);
  }

  #connect(from, to) {
    if (from === to || this.links.has(`${from.name}${to.name}`)) return;
    this.links.set(`${from.name}${to.name}`, []);
    for (const [node, peer] of [
      [from, to],
      [to, from],
    ])
      node.decider.connected(peer.name, this.now);
  }

  #connectAll() {
    for (const from of this.nodes.values()) for (const to of this.nodes.values()) this.#connect(from, to);
  }

  #cut(from, to) {
    if (!this.links.delete(`${from.name}${to.name}`)) return;
    from.decider.reconsider(this.now);
    from.catchUp.unreachable(to.name, this.now);
  }

  #crash(node) {
    for (const peer of this.nodes.values()) {
      this.links.delete(`${node.name}${peer.name}`);
      this.#cut(peer, node);
    }
    node.start();
    const onDisks = [...this.nodes.values()].flatMap(({ disk }) => [
      ...disk.records,
      ...[...disk.logged.keys()].map((key) => key.split(' ')[0]),
    ]);
    if (!this.isExcused) expect([...this.ever.difference(new Set(onDisks))], 'a decision is on no disk').toEqual([]);
  }

  /** Disks are lost one at a time. */
  #wipe(node) {
    if (
      this.wipes === 0 ||
      [...this.nodes.values()].some(({ disk, unenrolled }) => disk.unenrolled + unenrolled[SLOT] > 0)
    )
      return;
    this.wipes--;
    node.disk = { ...emptyDisk(), unenrolled: machines.UNENROLLED.lostVotes };
    this.#crash(node);
  }

  #deliver([[from, to], notes] = ['', []]) {
    if (notes.length > 0 && this.chance(to === this.slowNode ? 0.1 : 0.5))
      this.nodes.get(to).receive(from, machines.decodeNotes(notes.shift())[0]);
  }

  #tick(node, ms) {
    this.now += ms;
    for (const machine of [node.decider, node.catchUp, node.enrolment]) machine.tick(this.now);
  }

  /** One random event. */
  step() {
    const nodes = [...this.nodes.values()];
    const [node, peer] = [this.pick(nodes), this.pick(nodes)];
    const faults = [
      [this.crashes, () => this.#crash(node)],
      [this.ever.size === 1 ? 0.1 : 0.004, () => this.#wipe(node)],
      [0.02, () => this.#cut(node, peer)],
      [0.01, () => this.links.get(`${node.name}${peer.name}`)?.shift()],
    ];
    const events = [
      ...(this.isFaulty ? faults : []),
      [
        0.01,
        () =>
          this.next !== this.first &&
          !node.isSwitched &&
          this.now > this.switchesAt.get(node.name) &&
          node.switchRing(),
      ],
      [0.01, () => void (node.state.records = node.state.records.union(peer.state.records))],
      [0.12, () => this.#connect(node, peer)],
      [0.05, () => this.#tick(node, this.pick([30, 30, 100, 1000]))],
      [0.08, () => node.request(this.chance(0.8))],
      [0.2, () => node.sync()],
      [0.1, () => (node.name !== this.slowNode || this.chance(0.1)) && node.due.shift()?.()],
      [1, () => this.#deliver(this.pick([...this.links].filter(([, notes]) => notes.length > 0)))],
    ];
    events.find(([probability]) => this.chance(probability))[1]();
  }

  /** Ends the faults, and returns whether another decision is acknowledged. */
  decidesAgain() {
    this.isFaulty = false;
    const before = this.acknowledged.size;
    for (let i = 0; i < 20_000 && this.acknowledged.size < before + 2; i++) this.step();
    return this.acknowledged.size >= before + 2;
  }
}
