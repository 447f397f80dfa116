/** A scenario with a consistent database. Its requests form one history, which `verify` checks as in a seed. */
import { expect, onTestFinished } from 'vitest';
import type { Body } from '../../../../packages/node/src/consistent/protocol.ts';
import type { DatabaseStatus } from '../../../../packages/node/src/database/node-stats.ts';
import { installMessageTap, Leaders } from '../../consistent/message-tap.ts';
import { describeReplicas, groupOf, unsettled } from '../../consistent/replicas.ts';
import { withLink } from '../../consistent/simulated-link.ts';
import { FORMS, type Link, Workload } from '../../consistent/workload.ts';
import type { Settings } from '../../swarm.ts';
import { isOk, type Reply } from '../../workloads/kind.ts';
import type { Machine } from '../../world/cluster.ts';
import { RandomStream } from '../../world/random.ts';
import type { DiskImage } from '../../world/simulated-disk.ts';
import { Scenario } from '../scenario.ts';

const SETTINGS = { nodes: 3, n: 3, r: 2, w: 2, timeoutMs: 5000, gossipIntervalMs: 1000, antiEntropyIntervalMs: 60_000 };
const LIMIT_MS = 60_000;

export interface Delivery {
  readonly from: Machine;
  readonly to: Machine;
  readonly shard: number;
  /** For a Raft message, the type of its own body. */
  readonly type: string;
  readonly body: Body;
  /** Delivers it again, to the process that runs then. */
  readonly repeat: () => void;
}

export class DatabaseScenario extends Scenario {
  readonly workload = new Workload();
  /** Chooses the messages that are lost. */
  drops: (delivery: Delivery) => boolean = () => false;

  static async start(settings: Partial<Settings> = {}, seed = 1): Promise<DatabaseScenario> {
    const scenario = new DatabaseScenario(settings, seed);
    await scenario.boot();
    await scenario.settle();
    return scenario;
  }

  /** It ends with the test. */
  constructor(settings: Partial<Settings> = {}, seed = 1) {
    super(seed, { ...SETTINGS, peerSecret: false, deleteGraceMs: undefined, consistent: true, ...settings });
    this.workload.shards = settings.shards ?? 1;
    const leaders = new Leaders();
    const uninstall = installMessageTap((sender, envelope, receiver) => {
      const violation = leaders.see(envelope, receiver.shard);
      if (violation !== undefined) this.later(0, () => expect.fail(violation.message));
      const [{ body }, to] = [
        envelope,
        this.cluster.machines.find((machine) => groupOf(machine, receiver.shard) === receiver),
      ];
      const { type } = body.type === 'raft' ? body.message.body : body;
      const repeat = (): void => groupOf(to, receiver.shard).receive(sender, envelope);
      return !this.drops({ from: this.#named(sender), to, shard: receiver.shard, type, body, repeat });
    });
    onTestFinished(() => {
      uninstall();
      this.end();
    });
  }

  /** From the node that knows the latest term. */
  get status(): DatabaseStatus {
    return this.cluster.up.flatMap((machine) => groupOf(machine)?.status ?? []).sort((a, b) => b.term - a.term)[0];
  }

  /** The leader is first. */
  get voters(): Machine[] {
    return this.status.replicas.flatMap(({ node, isVoter }) => (isVoter ? this.#named(node) : []));
  }

  async eventually(condition: () => boolean): Promise<void> {
    const endMs = this.nowMs + LIMIT_MS;
    await this.until(() => condition() || this.nowMs > endMs);
    expect(this.nowMs, `${condition}${describeReplicas(this.cluster.machines)}`).toBeLessThanOrEqual(endMs);
  }

  async settle(): Promise<void> {
    for (const endMs = this.nowMs + LIMIT_MS; this.nowMs < endMs && unsettled(this.cluster);) await this.wait(100);
    expect(unsettled(this.cluster)).toBeUndefined();
  }

  untilLeads(machine: Machine): Promise<void> {
    return this.eventually(() => groupOf(machine)?.status.leader === machine.id);
  }

  /** Starts a client. It goes on whenever time does. */
  client<T>(machine: Machine, use: (link: Link) => Promise<T>): Promise<T> {
    return withLink({ socket: this.open(machine), machine, later: (...args) => this.later(...args) }, use);
  }

  /** Lets time pass until the work has ended. */
  async finish<T>(work: Promise<T>): Promise<T> {
    let hasEnded = false;
    void Promise.allSettled([work]).then(() => (hasEnded = true));
    await this.eventually(() => hasEnded);
    return work;
  }

  /** Runs a command in the database, outside the history. */
  async command(machine: Machine, ...args: string[]): Promise<Reply> {
    return (await this.finish(this.client(machine, (link) => link.send([args]))))[0];
  }

  beginAppend(machine: Machine, key: string, sizeBytes = 0): Promise<Reply> {
    return this.client(machine, (link) => this.workload.append(link, [key], sizeBytes));
  }

  append(machine: Machine, key: string, sizeBytes = 0): Promise<Reply> {
    return this.finish(this.beginAppend(machine, key, sizeBytes));
  }

  read(machine: Machine, key: string): Promise<Reply> {
    return this.finish(this.client(machine, (link) => this.workload.read(link, [key])));
  }

  /** Writes so many entries that the log is cut, and a new replica needs a snapshot. */
  async fill(sizeBytes = 0): Promise<void> {
    for (let i = 0; i < 40; i++)
      expect(await this.append(this.voters[0], `filler${i}`, sizeBytes)).toBeTypeOf('number');
  }

  /** Runs a client at each machine during `events`. None may get an error. Returns the longest time for an operation. */
  async withoutErrors(machines: readonly Machine[], events: () => Promise<unknown>): Promise<number> {
    let [isOver, longestMs] = [false, 0];
    const failures: Reply[] = [];
    const forms = FORMS.filter((form) => form !== 'pop');
    const clients = machines.map((machine) =>
      this.client(machine, async (link) => {
        for (const random = new RandomStream(machine.index, this.nowMs, 0); !isOver;) {
          const startMs = this.nowMs;
          const reply = await this.workload.run(link, random.pick(forms), random);
          if (!isOk(reply)) failures.push(reply);
          longestMs = Math.max(longestMs, this.nowMs - startMs);
          await new Promise<void>((resolve) => this.later(random.below(300), resolve));
        }
      }),
    );
    const errorsBefore = this.workload.errors.length;
    await this.wait(0.5);
    await events();
    isOver = true;
    await this.finish(Promise.all(clients));
    expect([...failures, ...this.workload.errors.slice(errorsBefore)]).toEqual([]);
    return longestMs;
  }

  isolate(machine: Machine): void {
    this.cut(
      [machine],
      this.cluster.machines.filter((other) => other !== machine),
    );
  }

  kill(...machines: readonly Machine[]): void {
    for (const machine of machines) this.cluster.crash(machine, 'drop-all', false);
  }

  async restart(machine: Machine, disk?: 'empty' | DiskImage): Promise<void> {
    this.kill(machine);
    if (disk !== undefined) this.cluster.replaceDisk(machine, disk === 'empty' ? undefined : disk);
    this.cluster.start(machine);
    await this.eventually(() => machine.isUp);
  }

  /** Ends all faults, and checks the replicas and the history. */
  async verify(): Promise<void> {
    this.drops = () => false;
    this.network.mendAll();
    for (const { process, disk } of this.cluster.machines) {
      process?.heal();
      disk.heal();
    }
    await this.boot();
    await this.settle();
    expect(await this.finish(this.client(this.machine(0), (link) => this.workload.readAll(link)))).toBe(true);
    expect(() => this.workload.check()).not.toThrow();
  }

  #named(node: string): Machine {
    return this.cluster.machines.find(({ id }) => id === node);
  }
}

/** The Raft member that runs on the machine. */
export function memberOf(machine: Machine) {
  return groupOf(machine)?.replica.member;
}

export function errorLike(pattern: RegExp): unknown {
  return { kind: 'error', text: expect.stringMatching(pattern) };
}
