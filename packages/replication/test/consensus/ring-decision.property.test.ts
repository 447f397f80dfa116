/**
 * Goal: whatever happens, no epoch gets two rings; and once nothing happens any more, a proposal is decided.
 *
 * Method: one to five nodes with seeded chance propose rings of their own, lose messages and links, crash, and lose disks. A ring is a
 * text that names its members with their directories: `a0 b2 c0 #17` has the members a, b and c; b is on its third disk.
 */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { type ProposalOutcome, RingDecision } from '../../src/consensus/ring-decision.ts';
import { decodeMessage, encodeMessage, messageType } from '../../src/wire/message-codec.ts';
import type { Sender } from '../../src/effects.ts';
import type { Message, NodeId } from '../../src/wire/messages.ts';
import { below, type Random } from '../../src/random.ts';
import { seededRandom } from '../support/seeded-random.ts';
import { World } from '../support/world.ts';
import { sized } from '../../../../test/size.ts';

/** Longer than any proposal lasts. */
const SETTLED_MS = 10_000;

interface TestRing {
  readonly epoch: number;
  readonly text: string;
}

/** What a crash leaves. */
interface Disk {
  readonly directory: string;
  ring: TestRing;
  votes: Uint8Array | undefined;
}

class Cluster {
  readonly world: World;
  readonly nodes: readonly TestNode[];
  readonly random: Random;
  readonly first: TestRing;
  /** By epoch. */
  readonly decided = new Map<number, string>();
  readonly cut = new Set<string>();
  disksFail = true;
  /** Of a hundred messages. */
  heldUp: number;
  /** What was put to the vote, by stream, and who has accepted it. */
  readonly #accepts = new Map<number, { epoch: number; text: string; by: Set<NodeId> }>();
  #proposals = 0;
  #streams = 0;

  constructor(random: Random) {
    this.random = random;
    const delayMsMax = 1 + below(random, 150);
    this.world = new World({ random, loss: below(random, 30) / 100, repetition: below(random, 30) / 100, delayMsMax });
    this.world.link = (from, to) => !this.cut.has(`${from}${to}`);
    this.heldUp = below(random, 30);
    const names = ['a', 'b', 'c', 'd', 'e'].slice(0, 1 + below(random, 5));
    this.first = { epoch: 1, text: `${names.map((name) => `${name}0`).join(' ')} #0` };
    this.nodes = names.map((name) => new TestNode(name, this));
  }

  nextStream(): number {
    return ++this.#streams;
  }

  any(): TestNode {
    return this.nodes[below(this.random, this.nodes.length)]!;
  }

  /** A text of its own for each proposal, mostly with all nodes as members. */
  nextRing(): string {
    const isMember = () => below(this.random, 8) > 0;
    const members = this.nodes.filter(isMember);
    const directories = (members.length > 0 ? members : this.nodes).map(({ disk }) => disk.directory);
    return `${directories.join(' ')} #${++this.#proposals}`;
  }

  noteDecision(epoch: number, text: string): void {
    const before = this.decided.get(epoch) ?? text;
    if (before !== text) throw new Error(`epoch ${epoch}: both '${before}' and '${text}' were decided`);
    this.decided.set(epoch, text);
  }

  /** Decided is what a majority says that it has accepted, whether or not anybody hears of it. */
  watch(from: NodeId, message: Message): void {
    if (message.kind === 'ring-vote' && message.value !== undefined && !this.#accepts.has(message.stream)) {
      this.#accepts.set(message.stream, { epoch: message.epoch, text: String(message.value), by: new Set() });
    }
    if (message.kind !== 'ring-vote-reply' || message.status !== 'granted') return;
    const accept = this.#accepts.get(message.stream);
    if (accept === undefined) return;
    const voters = membersOf(this.decided.get(accept.epoch - 1) ?? this.first.text);
    if (accept.by.add(from).size > voters.length / 2) this.noteDecision(accept.epoch, accept.text);
  }

  newestRing(): TestRing {
    return this.nodes.reduce((newest, { disk }) => (disk.ring.epoch > newest.epoch ? disk.ring : newest), this.first);
  }

  trouble(): void {
    const { random } = this;
    const node = this.any();
    const other = this.any();
    switch (below(random, 10)) {
      case 0:
        return below(random, 4) === 0 ? node.loseDisk() : node.crash();
      case 1:
        node.crash();
        node.propose();
        return;
      case 2:
        this.cut.add(`${node.name}${other.name}`);
        return node.machine.unreachable(other.name, this.world.now);
      case 3:
        return this.cut.clear();
      case 4:
      case 5:
        return node.adopt(other.disk.ring);
      default:
        node.propose();
    }
  }

  /** Ends all trouble, and waits until no proposal is under way. */
  calm(): void {
    this.cut.clear();
    this.disksFail = false;
    this.world.loss = 0;
    this.world.repetition = 0;
    this.world.run(this.world.now + SETTLED_MS);
  }

  /** Everybody learns of the newest ring. False: more than half of its members have lost their disks, and nothing can be decided any more. */
  catchUp(): boolean {
    const ring = this.newestRing();
    for (const node of this.nodes) node.adopt(ring);
    const voters = this.nodes.filter((node) => node.mayVote());
    return voters.length >= membersOf(ring.text).length / 2;
  }
}

class TestNode {
  readonly name: NodeId;
  readonly #cluster: Cluster;
  disk: Disk;
  machine: RingDecision;
  #run = 0;
  #saving: (() => void) | undefined;

  constructor(name: NodeId, cluster: Cluster) {
    this.name = name;
    this.#cluster = cluster;
    this.disk = { directory: `${name}0`, ring: cluster.first, votes: undefined };
    this.machine = this.#start();
  }

  mayVote(): boolean {
    return this.disk.ring.text.includes(this.disk.directory);
  }

  #start(): RingDecision {
    const { world, random, cut } = this.#cluster;
    const out = world.outOf(this.name);
    const machine = new RingDecision({
      self: this.name,
      random,
      nextStream: () => this.#cluster.nextStream(),
      out: {
        wakeAt: out.wakeAt,
        send: (to, message) => this.#send(out, to, message),
      },
      epoch: () => this.disk.ring.epoch,
      voters: () => membersOf(this.disk.ring.text),
      mayVote: () => this.mayVote(),
      hasForgotten: () => !this.mayVote(),
      isCalm: () => false,
      reachable: (node) => !cut.has(`${this.name}${node}`),
      votes: { load: () => this.disk.votes, save: (state, done) => this.#save(state, done) },
      decided: (epoch, value) => {
        const text = String(value);
        this.#cluster.noteDecision(epoch, text);
        this.#later(below(random, 300), () => this.adopt({ epoch, text }));
      },
    });
    world.machines.set(this.name, {
      tick: (now) => machine.tick(now),
      receive: (from, message) => this.#receive(from, message),
    });
    return machine;
  }

  /** Some messages are held up: they may come when their sender has crashed and begun anew. */
  #send(out: Sender, to: NodeId, message: Message): void {
    const { world, random, heldUp } = this.#cluster;
    this.#cluster.watch(this.name, message);
    if (to === this.name) this.#later(0, () => this.#receive(to, message));
    else if (below(random, 100) >= heldUp) out.send(to, message);
    else world.at(world.now + below(random, 1000), () => out.send(to, message));
  }

  /** As from a socket: the bytes are used again for what comes next. */
  #receive(from: NodeId, sent: Message): void {
    const payload = encodeMessage(sent, 1);
    const { message } = decodeMessage(messageType(sent), payload);
    if (message.kind !== 'ring-vote' && message.kind !== 'ring-vote-reply') throw new Error(message.kind);
    this.machine.receive(from, message, this.#cluster.world.now);
    payload.fill(0);
  }

  #save(state: Uint8Array, done: (error?: Error) => void): void {
    if (this.#saving !== undefined) throw new Error('two saves at a time');
    const write = () => {
      this.disk.votes = state;
    };
    this.#saving = write;
    const fails = this.#cluster.disksFail && below(this.#cluster.random, 20) === 0;
    this.#later(below(this.#cluster.random, 60), () => {
      this.#saving = undefined;
      if (!fails) write();
      done(fails ? new Error('the disk does not answer') : undefined);
    });
  }

  /** Does not happen if the node crashes before. */
  #later(ms: number, action: () => void): void {
    const run = this.#run;
    this.#cluster.world.at(this.#cluster.world.now + ms, () => {
      if (run === this.#run) action();
    });
  }

  /** What was being written may have come to the disk. */
  crash(): void {
    if (below(this.#cluster.random, 2) === 0) this.#saving?.();
    this.#saving = undefined;
    this.#run++;
    this.machine = this.#start();
  }

  loseDisk(): void {
    this.crash();
    const { directory } = this.disk;
    this.disk = {
      directory: `${this.name}${Number(directory.slice(1)) + 1}`,
      ring: this.#cluster.first,
      votes: undefined,
    };
    this.machine = this.#start();
  }

  adopt(ring: TestRing): void {
    if (ring.epoch <= this.disk.ring.epoch) return;
    this.disk.ring = ring;
    this.#later(below(this.#cluster.random, 20), () => this.machine.ringChanged());
  }

  /** How it ended, once it has. */
  propose(): readonly ProposalOutcome['status'][] {
    const outcomes: ProposalOutcome['status'][] = [];
    const epoch = this.disk.ring.epoch + 1;
    const text = this.#cluster.nextRing();
    this.machine.propose(Buffer.from(text), this.#cluster.world.now, ({ status }) => {
      if (outcomes.push(status) > 1) throw new Error(`a proposal ended twice: ${outcomes}`);
      if (status === 'decided') this.#cluster.noteDecision(epoch, text);
    });
    return outcomes;
  }
}

function membersOf(text: string): readonly NodeId[] {
  return text
    .split(' ')
    .slice(0, -1)
    .map((directory) => directory.slice(0, 1));
}

test('no epoch gets two rings, and in calm each proposal is decided', async () => {
  let alive = 0;
  const schedule = (seed: number): void => {
    const cluster = new Cluster(seededRandom(seed));
    const paceMs = 1 + below(cluster.random, 1000);
    for (let step = 0; step < 25; step++) {
      cluster.trouble();
      cluster.world.run(cluster.world.now + below(cluster.random, paceMs));
    }
    cluster.calm();
    // The first proposals may have to complete what was left half done: one in each of the last two epochs.
    for (let others = 0; cluster.catchUp(); others++) {
      const outcomes = cluster.any().propose();
      cluster.calm();
      if (others < 2 && outcomes[0] === 'other') continue;
      expect(outcomes).toEqual(['decided']);
      alive++;
      break;
    }
  };
  const numRuns = sized({ full: 2000, short: 600 });
  await fc.assert(fc.property(fc.noShrink(fc.nat()), schedule), { numRuns });
  expect(alive).toBeGreaterThan(numRuns / 2);
});
